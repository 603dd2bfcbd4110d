//! Connections. As with TCP, a cut delays messages, and only the end of a connection loses them.

use std::{collections::VecDeque, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, Role,
    machine::{Machine, Peer, Protocol},
    testing::swarm::arrival,
    yamux::INITIAL_WINDOW,
};

use super::{Due, Life, Network};

/// One end of a connection, with the messages towards it. The other end has the number `end ^ 1`.
pub(super) struct End {
    pub(super) node: usize,
    /// `None` once this end has closed.
    pub(super) peer: Option<Peer>,
    /// Messages with their times of arrival. `None` ends the connection.
    pub(super) inbox: VecDeque<(Instant, Option<Bytes>)>,
    unread: usize,
    latency: Duration,
    last_heard: Instant,
}

impl Network {
    /// Opens a connection, which replaces the listener's older one to the same identity.
    pub(super) fn connect(&mut self, dialer: usize, listener: usize) {
        self.close(listener, self.processes[dialer].id);
        let (first, now) = (self.ends.len(), self.now);
        for (node, other, role) in [(dialer, listener, Role::Dialer), (listener, dialer, Role::Listener)] {
            let host = self.processes[other].host;
            let mut arrival = arrival(host, role, first as u64);
            arrival.id = self.processes[other].id;
            let process = &mut self.processes[node];
            let slot = process.slots.iter().position(Option::is_none).unwrap_or(process.slots.len());
            process.slots.resize(process.slots.len().max(slot + 1), None);
            process.slots[slot] = Some(self.ends.len());
            process.ends.insert(arrival.id, self.ends.len());
            process.book.insert(arrival.id, [host].into());
            let (peer, protocol) = (Peer::new(slot), process.gate.protocols()[0].clone());
            process.gate.handle_connected(now, &arrival);
            process.gate.handle_peer(now, peer, &protocol, &arrival);
            let latency = self.rng.time(self.max_latency);
            self.ends.push(End { node, peer: Some(peer), inbox: VecDeque::new(), unread: 0, latency, last_heard: now });
            self.touched.push(node);
        }
        self.trace(dialer, format_args!("connects to node {listener}"));
        self.write(first);
        self.write(first + 1);
    }

    /// Closes a node's end. The other end learns of it after the messages in transit.
    pub(super) fn close(&mut self, node: usize, id: PeerId) {
        let process = &mut self.processes[node];
        let Some(end) = process.ends.remove(&id) else { return };
        let peer = self.ends[end].peer.take().unwrap();
        self.ends[end].inbox = VecDeque::new();
        process.slots[peer.index()] = None;
        if process.life == Life::Running {
            process.gate.handle_gone(self.now, peer);
            process.gate.handle_disconnected(self.now, &id);
            self.touched.push(node);
            self.trace(node, format_args!("is disconnected from {id}"));
        }
        self.send(end ^ 1, None, Duration::ZERO);
    }

    /// Takes messages from the machine while the window has room.
    pub(super) fn write(&mut self, end: usize) {
        let End { node, peer: Some(peer), .. } = self.ends[end] else { return };
        while self.processes[node].life == Life::Running && self.has_room(end ^ 1) {
            self.processes[node].gate.poll_message(self.now, peer, &mut self.out);
            let messages = Vec::from_iter(self.out.drain());
            if messages.is_empty() {
                return;
            }
            for message in messages {
                self.ends[end ^ 1].unread += message.len();
                let time = self.byte_time * message.len() as u32;
                self.send(end ^ 1, Some(message), time);
            }
        }
    }

    pub(super) fn send(&mut self, to: usize, message: Option<Bytes>, time: Duration) {
        let End { peer: Some(_), inbox, latency, .. } = &mut self.ends[to] else { return };
        let queued = inbox.back().map_or(Duration::ZERO, |(at, _)| at.saturating_duration_since(self.now));
        let after = queued.max(*latency) + time;
        inbox.push_back((self.now.saturating_add(after), message));
        self.schedule(after, Due::Delivery(to));
    }

    pub(super) fn deliver(&mut self, end: usize) {
        let (node, sender, had_room) = (self.ends[end].node, self.ends[end ^ 1].node, self.has_room(end));
        if self.processes[node].life != Life::Running || self.is_cut(sender, node) {
            return;
        }
        while let End { peer: Some(peer), inbox, unread, last_heard, .. } = &mut self.ends[end]
            && inbox.front().is_some_and(|(at, _)| *at <= self.now)
        {
            let Some((_, Some(message))) = inbox.pop_front() else {
                return self.close(node, self.processes[sender].id);
            };
            (*unread, *last_heard) = (*unread - message.len(), self.now);
            let result = self.processes[node].gate.handle_message(self.now, *peer, message);
            assert!(result.is_ok(), "node {node} accuses node {sender} of a violation");
        }
        self.touched.push(node);
        if !had_room {
            self.write(end ^ 1);
            self.touched.push(sender);
        }
    }

    /// When bytes last arrived, which can be the first part of a long message.
    pub(super) fn last_heard(&self, end: usize) -> Instant {
        let End { node, inbox, last_heard, .. } = &self.ends[end];
        let is_arriving = matches!(inbox.front(), Some((at, Some(message)))
            if at.saturating_duration_since(self.now) < self.byte_time * message.len() as u32);
        if is_arriving && !self.is_cut(self.ends[end ^ 1].node, *node) { self.now } else { *last_heard }
    }

    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts.contains(&(self.processes[from].host, self.processes[to].host))
    }

    fn has_room(&self, end: usize) -> bool {
        self.ends[end].unread < INITIAL_WINDOW as usize
    }
}
