//! A swarm of [`Machine`]s.

use alloc::{collections::VecDeque, vec::Vec};

use bytes::Bytes;

use super::network::{End, Form, Network, Packet};
use crate::{
    PeerId,
    machine::{Arrival, Machine, Out},
    yamux::INITIAL_WINDOW,
};

pub(super) struct Messages {
    /// By node and peer.
    flows: Vec<Vec<Flow>>,
    out: Out,
}

/// The messages towards one end of a link.
#[derive(Default)]
struct Flow {
    /// Bytes in transit or waiting, plus 1 for each message. The sender stops at one window.
    unread: usize,
    is_sender_blocked: bool,
    /// Messages for which the machine had no room.
    waiting: VecDeque<Bytes>,
}

impl Messages {
    pub(super) fn new(nodes: usize) -> Self {
        Self { flows: (0..nodes).map(|_| Vec::new()).collect(), out: Out::unframed() }
    }

    fn write<M: Machine>(&mut self, net: &mut Network, machines: &mut [M], from: End) {
        let Some(to) = net.link(from).map(|link| link.other) else { return };
        let flow = flow(&mut self.flows, to);
        let room = (INITIAL_WINDOW as usize).saturating_sub(flow.unread);
        flow.is_sender_blocked = self.out.fill(net.now, &mut machines[from.0], from.1, room);
        for message in self.out.drain() {
            flow.unread += message.len() + 1;
            net.send(from, Packet { exchange: 0, message });
        }
    }

    fn read<M: Machine>(&mut self, net: &mut Network, machines: &mut [M], (node, peer): End, message: Bytes) {
        let flow = flow(&mut self.flows, (node, peer));
        flow.unread -= message.len() + 1;
        net.delivered += 1;
        assert!(message.len() <= machines[node].limits().max_message_len, "node {node} got a message that is too long");
        assert!(machines[node].handle_message(net.now, peer, message).is_ok(), "node {node} reports a violation");
        if flow.is_sender_blocked {
            let sender = net.link((node, peer)).expect("the link has delivered").other;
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
    fn connected(&mut self, net: &mut Network, machines: &mut [M], end: End, arrival: &Arrival) {
        let served = machines[net.link(end).expect("a new link").other.0].served();
        let protocol = machines[end.0].protocols().iter().find(|protocol| served.contains(protocol));
        let protocol = protocol.expect("linked machines have a protocol in common").clone();
        machines[end.0].handle_peer(net.now, end.1, &protocol, arrival);
        self.write(net, machines, end);
    }

    fn disconnected(&mut self, net: &mut Network, machines: &mut [M], end: End, _: PeerId) {
        *flow(&mut self.flows, end) = Flow::default();
        machines[end.0].handle_gone(net.now, end.1);
    }

    fn deliver(&mut self, net: &mut Network, machines: &mut [M], to: End, packet: Packet) {
        let waiting = &mut flow(&mut self.flows, to).waiting;
        if waiting.is_empty() && machines[to.0].has_room(to.1) {
            self.read(net, machines, to, packet.message);
        } else {
            waiting.push_back(packet.message);
        }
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
