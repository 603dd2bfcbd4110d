//! A swarm of [`Machine`]s.

use alloc::{collections::VecDeque, vec::Vec};

use bytes::Bytes;

use super::network::{Due, End, Form, Network, Packet};
use crate::{
    PeerId,
    machine::{Arrival, Machine, Out, Peer},
    yamux::INITIAL_WINDOW,
};

pub(super) struct Messages {
    /// By node and peer.
    flows: Vec<Vec<Flow>>,
    /// By node: the peers that take turns on its uplink. While there are any, a `Deadline` is on the agenda.
    turns: Vec<VecDeque<Peer>>,
    out: Out,
}

/// The messages from and to one end of a link.
#[derive(Default)]
struct Flow {
    /// Bytes that the peer has yet to read, plus 1 for each message. This end stops at one window.
    unread: usize,
    is_blocked: bool,
    /// Messages for which the machine had no room.
    waiting: VecDeque<Bytes>,
}

impl Messages {
    pub(super) fn new(nodes: usize) -> Self {
        let (flows, turns) = (0..nodes).map(|_| Default::default()).unzip();
        Self { flows, turns, out: Out::unframed() }
    }

    /// Sends one message for each peer in turn, while the uplink has room.
    fn upload<M: Machine>(&mut self, net: &mut Network, machines: &mut [M], node: usize) {
        while let Some(&peer) = self.turns[node].front() {
            let wait = net.nodes[node].uplink.as_ref().expect("only an uplink has turns").wait(net.now);
            if !wait.is_zero() {
                return net.schedule(wait, Due::Deadline(node as u64));
            }
            self.turns[node].pop_front();
            if self.pull(net, machines, (node, peer), 1) {
                self.turns[node].push_back(peer);
            }
        }
    }

    /// Sends about `len` bytes at most. True if the window has room left and the machine may have more.
    fn pull<M: Machine>(&mut self, net: &mut Network, machines: &mut [M], from: End, len: usize) -> bool {
        if net.link(from).is_none() || !net.nodes[from.0].condition.runs() {
            return false;
        }
        let flow = flow(&mut self.flows, from);
        let room = (INITIAL_WINDOW as usize).saturating_sub(flow.unread);
        let has_more = self.out.fill(net.now, &mut machines[from.0], from.1, room.min(len));
        for message in self.out.drain() {
            flow.unread += message.len() + 1;
            net.send(from, Packet { exchange: 0, message });
        }
        flow.is_blocked = has_more && flow.unread >= INITIAL_WINDOW as usize;
        has_more && !flow.is_blocked
    }

    fn read<M: Machine>(&mut self, net: &mut Network, machines: &mut [M], (node, peer): End, message: Bytes) {
        let len = message.len();
        net.delivered += 1;
        assert!(len <= machines[node].limits().max_message_len, "node {node} got a message that is too long");
        assert!(machines[node].handle_message(net.now, peer, message).is_ok(), "node {node} reports a violation");
        let Some(sender) = net.opposite((node, peer)) else { return };
        let flow = flow(&mut self.flows, sender);
        flow.unread -= len + 1;
        if flow.is_blocked {
            self.write(net, machines, sender);
            net.touched.push(sender.0);
        }
    }
}

fn flow(flows: &mut [Vec<Flow>], (node, peer): End) -> &mut Flow {
    if flows[node].len() <= peer.index() {
        flows[node].resize_with(peer.index() + 1, Flow::default);
    }
    &mut flows[node][peer.index()]
}

impl<M: Machine> Form<M> for Messages {
    fn connected(&mut self, net: &mut Network, machines: &mut [M], end: End, connection_info: &Arrival) {
        let served = machines[net.link(end).expect("a new link").other.0].served();
        let protocol = machines[end.0].protocols().iter().find(|protocol| served.contains(protocol));
        let protocol = protocol.expect("linked machines have a protocol in common").clone();
        machines[end.0].handle_peer(net.now, end.1, &protocol, connection_info);
        self.write(net, machines, end);
    }

    fn disconnected(&mut self, net: &mut Network, machines: &mut [M], end: End, _: PeerId) {
        *flow(&mut self.flows, end) = Flow::default();
        machines[end.0].handle_gone(net.now, end.1);
    }

    fn add_node(&mut self) {
        self.flows.push(Vec::new());
        self.turns.push(VecDeque::new());
    }

    fn write(&mut self, net: &mut Network, machines: &mut [M], (node, peer): End) {
        if net.nodes[node].uplink.is_none() {
            self.pull(net, machines, (node, peer), usize::MAX);
        } else if !self.turns[node].contains(&peer) {
            self.turns[node].push_back(peer);
            if self.turns[node].len() == 1 {
                self.upload(net, machines, node);
            }
        }
    }

    fn deliver(&mut self, net: &mut Network, machines: &mut [M], to: End, packet: Packet) {
        let waiting = &mut flow(&mut self.flows, to).waiting;
        if waiting.is_empty() && machines[to.0].has_room(to.1) {
            self.read(net, machines, to, packet.message);
        } else {
            waiting.push_back(packet.message);
        }
    }

    fn expire(&mut self, net: &mut Network, machines: &mut [M], node: u64) {
        self.upload(net, machines, node as usize);
        net.touched.push(node as usize);
    }

    fn transmit(&mut self, net: &mut Network, machines: &mut [M], node: usize) {
        while let Some(peer) = machines[node].poll_peer() {
            self.write(net, machines, (node, peer));
            while !flow(&mut self.flows, (node, peer)).waiting.is_empty() && machines[node].has_room(peer) {
                let message = flow(&mut self.flows, (node, peer)).waiting.pop_front().expect("it is not empty");
                self.read(net, machines, (node, peer), message);
            }
        }
    }
}
