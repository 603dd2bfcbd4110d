//! Whole instances whose messages the caller moves one at a time.

use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::{iter, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, Role, Seed,
    machine::{Arrival, Machine, Out, Peer, Protocol, Wish},
    testing::{
        hosts::addr,
        swarm::{node_of, peer_id},
    },
};

use super::replicas::DATE;
use crate::{Config, Instance, PROTOCOL, store::MIN_BYTES};

pub(super) const NODES: usize = 5;

/// Creates an instance with the smallest cache. Wall clocks differ by a second from node to node.
pub(super) fn instance(node: usize, has_seed: bool, now: Instant) -> Instance {
    let mut config = Config { seeds: Vec::from_iter(has_seed.then(|| addr(0))), ..Config::default() };
    // No dial is ever answered here. The first instance is ready at once, and one with a seed does not wait for ever.
    config.join_timeout = Duration::from_secs(if has_seed { 9 } else { 0 });
    config.cache.max_bytes = MIN_BYTES;
    config.meta.insert("role".into(), "test".into());
    let wall = DATE + Duration::from_secs(node as u64) + Duration::from_nanos(now.as_nanos());
    Instance::new("fuzz", peer_id(node), config, Seed::from_bytes([1; 32]), now, wall).unwrap()
}

/// One direction of a connection.
#[derive(Default)]
pub(super) struct Pipe {
    pub(super) messages: VecDeque<Bytes>,
    /// Whether the sender has run out of messages, and has not named the receiver since.
    pub(super) is_idle: bool,
}

/// Node `n` is `Peer::new(n)` to all others.
pub(super) struct Instances {
    pub(super) now: Instant,
    pub(super) running: BTreeMap<usize, Instance>,
    /// By sender and receiver.
    pub(super) pipes: BTreeMap<(usize, usize), Pipe>,
    pub(super) violations: usize,
    max_mesh: usize,
}

impl Instances {
    /// Starts `size` instances. More than `max_mesh` form a sparse cluster.
    pub(super) fn new(size: usize, max_mesh: usize) -> Self {
        let mut net =
            Self { now: Instant::EPOCH, running: BTreeMap::new(), pipes: BTreeMap::new(), violations: 0, max_mesh };
        (0..size).for_each(|node| net.start(node));
        net.settle();
        net
    }

    /// Starts the node unless it is running, and connects it to all others.
    pub(super) fn start(&mut self, node: usize) {
        let has_seed = !self.running.is_empty();
        self.running.entry(node).or_insert_with(|| instance(node, has_seed, self.now).with_max_mesh(self.max_mesh));
        (0..NODES).for_each(|other| self.connect(node, other));
    }

    /// Stops the node. The messages that it has sent still arrive.
    pub(super) fn stop(&mut self, node: usize) {
        for other in 0..NODES {
            while self.deliver(node, other) {}
            self.cut(node, other);
        }
        self.running.remove(&node);
    }

    pub(super) fn connect(&mut self, one: usize, other: usize) {
        let both_run = self.running.contains_key(&one) && self.running.contains_key(&other);
        if one != other && both_run && !self.pipes.contains_key(&(one, other)) {
            for (at, to, role) in [(one, other, Role::Dialer), (other, one, Role::Listener)] {
                let connection_info = Arrival::new(peer_id(to), role, addr(to), [0; 32], None);
                self.running.get_mut(&at).unwrap().handle_peer(self.now, Peer::new(to), &PROTOCOL, &connection_info);
                self.pipes.insert((at, to), Pipe::default());
            }
        }
    }

    pub(super) fn cut(&mut self, one: usize, other: usize) {
        for (at, to) in [(one, other), (other, one)] {
            if self.pipes.remove(&(at, to)).is_some() {
                self.running.get_mut(&at).unwrap().handle_gone(self.now, Peer::new(to));
            }
        }
    }

    /// Moves the sender's next message into the pipe. False if it has none.
    pub(super) fn send(&mut self, from: usize, to: usize) -> bool {
        let Some(sender) = self.running.get_mut(&from) else { return false };
        while let Some(peer) = sender.poll_peer() {
            self.pipes.entry((from, peer.index())).and_modify(|pipe| pipe.is_idle = false);
        }
        let Some(pipe) = self.pipes.get_mut(&(from, to)).filter(|pipe| !pipe.is_idle) else { return false };
        let (mut out, before) = (Out::unframed(), pipe.messages.len());
        sender.poll_message(self.now, Peer::new(to), &mut out);
        pipe.messages.extend(out.drain());
        pipe.is_idle = pipe.messages.len() == before;
        !pipe.is_idle
    }

    /// Delivers the pipe's oldest message. False if it has none.
    pub(super) fn deliver(&mut self, from: usize, to: usize) -> bool {
        let Some(message) = self.pipes.get_mut(&(from, to)).and_then(|pipe| pipe.messages.pop_front()) else {
            return false;
        };
        if self.running.get_mut(&to).unwrap().handle_message(self.now, Peer::new(from), message).is_err() {
            self.violations += 1;
            self.cut(from, to);
        }
        self.run_commands(to);
        true
    }

    pub(super) fn settle(&mut self) {
        self.settle_where(|_, _| true);
    }

    /// Carries messages until none are left between the senders and receivers that `flows` selects.
    pub(super) fn settle_where(&mut self, flows: impl Fn(usize, usize) -> bool) {
        let pipes: Vec<_> = self.pipes.keys().copied().filter(|&(from, to)| flows(from, to)).collect();
        let mut turn = || pipes.iter().filter(|&&(from, to)| self.send(from, to) | self.deliver(from, to)).count();
        assert!((0..10_000).any(|_| turn() == 0), "the instances never rest");
    }

    pub(super) fn advance(&mut self, by: Duration) {
        self.now = self.now.saturating_add(by);
        for node in 0..NODES {
            let is_due = |instance: &Instance| instance.poll_timeout().is_some_and(|due| due <= self.now);
            let Some(instance) = self.running.get_mut(&node).filter(|instance| is_due(instance)) else { continue };
            instance.handle_timeout(self.now);
            assert!(!is_due(instance), "a deadline stays in the past");
            while instance.poll_event().is_some() {}
            self.run_commands(node);
        }
    }

    /// Keeps everything connected until the leavers have left and the others agree.
    pub(super) fn heal(&mut self) {
        for _ in 0..60 {
            for node in Vec::from_iter(self.running.keys().copied()) {
                if self.running[&node].has_left() { self.stop(node) } else { self.start(node) }
            }
            self.settle();
            let Some(first) = self.running.values().next() else { return };
            let agrees = |it: &Instance| it.view() == first.view() && it.state().digest() == first.state().digest();
            if first.members().len() == self.running.len()
                && self.running.values().all(|it| it.is_ready() && it.stats().cache.is_settled && agrees(it))
            {
                return;
            }
            self.advance(Duration::from_secs(1));
        }
        let views = self.running.iter().map(|(node, it)| (node, it.view(), it.problems(), it.stats()));
        panic!("the cluster does not heal: {:?}", Vec::from_iter(views));
    }

    /// Ends connections as wished. Only the caller makes new ones.
    fn run_commands(&mut self, node: usize) {
        let instance = self.running.get_mut(&node).unwrap();
        for command in Vec::from_iter(iter::from_fn(|| instance.poll_wish())) {
            if let Wish::Disconnect(id) | Wish::Reconnect(id) = command {
                self.cut(node, node_of(&id).unwrap_or(node));
            }
        }
    }
}
