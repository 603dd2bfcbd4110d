//! A swarm of [`Dialogue`]s.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::{mem, task::Poll};

use bytes::Bytes;

use super::{
    network::{Due, End, Form, Network, Packet},
    side::{Frame, Side},
};
use crate::{
    PeerId,
    machine::{Arrival, Dialogue, DialogueId, Failure},
};

pub(super) struct Dialogues {
    /// By [`DialogueId`]. The dialer's is even, and the listener's is the next.
    sides: BTreeMap<u64, Side>,
    by_peer: BTreeSet<(usize, PeerId, u64)>,
    /// Number of running dialogues that each node began.
    outbound: Vec<usize>,
    ready: VecDeque<u64>,
    next_key: u64,
}

fn is_dialer(key: u64) -> bool {
    key.is_multiple_of(2)
}

fn opposite(key: u64) -> u64 {
    key ^ 1
}

impl Dialogues {
    pub(super) fn new(nodes: usize) -> Self {
        let outbound = alloc::vec![0; nodes];
        Self { sides: BTreeMap::new(), by_peer: BTreeSet::new(), outbound, ready: VecDeque::new(), next_key: 0 }
    }

    fn between(&self, node: usize, peer: PeerId) -> Vec<u64> {
        self.by_peer.range((node, peer, 0)..=(node, peer, u64::MAX)).map(|(.., key)| *key).collect()
    }

    fn insert(&mut self, key: u64, side: Side) {
        self.by_peer.insert((side.node, side.peer, key));
        self.sides.insert(key, side);
    }

    /// Opens the stream of a dialogue whose peer is connected.
    fn open<M: Dialogue>(&mut self, net: &mut Network, machines: &[M], from: End, key: u64) {
        let listener = net.link(from).expect("the peer is connected").other.0;
        self.insert(opposite(key), Side::new(listener, net.ids[from.0], machines[listener].limits().max_message_len));
        let proposal = Frame::Propose(machines[from.0].protocols().to_vec());
        self.sides.get_mut(&key).expect("a running dialogue").unsent.push(proposal);
        self.ready.push_back(key);
    }

    /// Gives a side its turn, if its stream is open.
    fn advance<M: Dialogue>(&mut self, net: &mut Network, machines: &mut [M], key: u64) {
        let Some(side) = self.sides.get_mut(&key) else { return };
        if !net.nodes[side.node].peers.contains_key(&side.peer) {
            return;
        }
        net.touched.push(side.node);
        match side.advance(net, &mut machines[side.node], DialogueId(key)) {
            Poll::Ready(outcome) => self.end(net, machines, key, outcome),
            Poll::Pending => self.flush(net, key),
        }
    }

    /// Sends the frames of one turn. They arrive together, as they do on a connection.
    fn flush(&mut self, net: &mut Network, key: u64) {
        let Some(side) = self.sides.get_mut(&key).filter(|side| !side.unsent.is_empty()) else { return };
        let (node, frames) = (side.node, mem::take(&mut side.unsent));
        if let Some(peer) = net.nodes[node].peers.get(&side.peer).copied()
            && let Some(other) = self.sides.get_mut(&opposite(key))
        {
            other.in_transit.push_back(frames);
            net.send((node, peer), Packet { exchange: opposite(key), message: Bytes::new() });
        }
    }

    fn end<M: Dialogue>(&mut self, net: &mut Network, machines: &mut [M], key: u64, outcome: Result<(), Failure>) {
        self.flush(net, key);
        let Some(Side { node, peer, is_negotiated, .. }) = self.sides.remove(&key) else { return };
        self.by_peer.remove(&(node, peer, key));
        self.outbound[node] -= usize::from(is_dialer(key));
        if is_dialer(key) || is_negotiated {
            machines[node].handle_ended(net.now, DialogueId(key), outcome);
            net.touched.push(node);
        }
    }
}

impl<M: Dialogue> Form<M> for Dialogues {
    fn connected(&mut self, net: &mut Network, machines: &mut [M], end: End, connection_info: &Arrival) {
        let waiting = self.between(end.0, connection_info.id).into_iter().filter(|key| is_dialer(*key));
        waiting.for_each(|key| self.open(net, machines, end, key));
    }

    fn disconnected(&mut self, net: &mut Network, machines: &mut [M], end: End, id: PeerId) {
        self.between(end.0, id).into_iter().for_each(|key| self.end(net, machines, key, Err(Failure::Disconnected)));
    }

    fn unreachable(&mut self, net: &mut Network, machines: &mut [M], node: usize, id: PeerId) {
        self.between(node, id).into_iter().for_each(|key| self.end(net, machines, key, Err(Failure::Unreachable)));
    }

    fn deliver(&mut self, net: &mut Network, machines: &mut [M], (node, _): End, Packet { exchange: key, .. }: Packet) {
        let Some(side) = self.sides.get_mut(&key) else { return };
        for frame in side.in_transit.pop_front().expect("each packet has its frames") {
            side.handle_frame(net, &mut machines[node], DialogueId(key), frame);
        }
        self.advance(net, machines, key);
    }

    fn expire(&mut self, net: &mut Network, machines: &mut [M], key: u64) {
        self.sides.entry(key).and_modify(Side::reset);
        self.end(net, machines, key, Err(Failure::TimedOut));
    }

    fn transmit(&mut self, net: &mut Network, machines: &mut [M], node: usize) {
        let limits = machines[node].limits();
        while self.outbound[node] < limits.max_outbound
            && let Some(opening) = machines[node].poll_open(net.now, DialogueId(self.next_key))
        {
            let key = self.next_key;
            self.next_key += 2;
            self.outbound[node] += 1;
            self.insert(key, Side::new(node, opening.to, limits.max_answer_len));
            net.schedule(opening.timeout, Due::Deadline(key));
            match net.nodes[node].peers.get(&opening.to).copied() {
                Some(peer) => self.open(net, machines, (node, peer), key),
                None => net.dial(node, opening.to, false),
            }
        }
        while let Some(key) = self.ready.pop_front().or_else(|| machines[node].poll_dialogue().map(|id| id.0)) {
            self.advance(net, machines, key);
        }
    }
}
