//! Faults that the other end of a link notices late, or never.

use alloc::vec::Vec;
use core::{mem, time::Duration};

use super::{
    Swarm,
    network::{Due, End, Packet},
};
use crate::{
    machine::{Machine, Protocol},
    yamux::KeepAlive,
};

/// Maximum time until TCP sends a lost packet again.
const RETRANSMISSION: Duration = Duration::from_millis(200);
/// Maximum time until a resumed node has met its timer and each of its links.
const WAKE_UP: Duration = Duration::from_millis(1);

/// The state of a node's process and host, for [`Swarm::set_condition`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum Condition {
    /// Works as usual.
    #[default]
    Running,
    /// Runs, but denies new links in both directions, as a node at its limit does.
    Full,
    /// Stopped as by SIGSTOP. Messages wait, and dials of it time out.
    Paused,
    /// The process has ended. Its links close after the messages in transit, and its host refuses dials.
    Killed,
    /// The host is off. Its messages in transit are lost, and only the peers' keep-alive ends the links.
    Crashed,
}

impl Condition {
    /// Whether the process exists, running or paused.
    pub fn is_alive(self) -> bool {
        !matches!(self, Self::Killed | Self::Crashed)
    }

    /// Whether the machine is called.
    pub fn runs(self) -> bool {
        matches!(self, Self::Running | Self::Full)
    }
}

impl<M: Machine> Swarm<M> {
    /// The condition of a node.
    pub fn condition(&self, node: usize) -> Condition {
        self.net.nodes[node].condition
    }

    /// Pauses, resumes or ends a node. After a pause, it meets its timer and its links in an arbitrary order.
    ///
    /// # Panics
    /// A node that has ended is to live again. Use [`restart`](Self::restart) or [`add`](Self::add).
    pub fn set_condition(&mut self, node: usize, condition: Condition) {
        let old = mem::replace(&mut self.net.nodes[node].condition, condition);
        assert!(old.is_alive() || !condition.is_alive(), "node {node} has ended");
        let ends: Vec<End> = self.net.nodes[node].peers.values().map(|peer| (node, *peer)).collect();
        match condition {
            Condition::Killed => self.kill(node),
            Condition::Crashed => {
                let keep_alive = KeepAlive::default();
                for end in ends {
                    if let Some(other) = self.net.opposite(end) {
                        self.net.abort(other, keep_alive.interval + keep_alive.timeout);
                    }
                    self.close(end);
                }
            }
            _ if condition.runs() && !old.runs() => {
                self.net.schedule_within(WAKE_UP, Due::Timer(node));
                for end in ends {
                    self.net.schedule_within(WAKE_UP, Due::Held(end));
                    self.form.write(&mut self.net, &mut self.machines, end);
                }
            }
            _ => {}
        }
    }

    /// Drops the packets from the host of one node to that of another, until [`heal`](Self::heal).
    ///
    /// As with TCP, messages are only delayed, and the other direction keeps working. No keep-alive ends the link.
    /// Dials fail in both directions.
    #[doc(alias = "partition")]
    pub fn cut(&mut self, from: usize, to: usize) {
        self.net.cuts.insert((self.net.nodes[from].host, self.net.nodes[to].host));
    }

    /// Ends every [`cut`](Self::cut). The delayed messages arrive within 200 ms.
    pub fn heal(&mut self) {
        self.net.cuts.clear();
        for node in 0..self.machines.len() {
            for peer in Vec::from_iter(self.net.nodes[node].peers.values().copied()) {
                self.net.schedule_within(RETRANSMISSION, Due::Held((node, peer)));
            }
        }
    }

    /// Like [`disconnect`](Self::disconnect), but each end learns of it only when a packet would reach it.
    pub fn reset(&mut self, one: usize, other: usize) {
        for (node, sender) in [(one, other), (other, one)] {
            if let Some(end) = self.net.end_towards(node, sender) {
                self.net.abort(end, (self.net.latency)(sender, node));
            }
        }
    }
}

impl<M: Protocol> Swarm<M> {
    pub(super) fn kill(&mut self, node: usize) {
        self.net.nodes[node].condition = Condition::Killed;
        while let Some(&peer) = self.net.nodes[node].peers.values().next() {
            self.hang_up((node, peer));
        }
    }

    /// Closes one end of a link. The other end learns of it after the messages in transit.
    pub(super) fn hang_up(&mut self, end: End) {
        self.net.send(end, Packet::CLOSE);
        self.close(end);
    }

    /// Delivers the packets that have arrived at an end, unless a cut or a pause holds them.
    pub(super) fn deliver(&mut self, to: End) {
        let now = self.net.now;
        while let Some(sender) = self.net.link(to).map(|link| link.other.0)
            && self.net.nodes[to.0].condition.runs()
            && !self.net.is_cut(sender, to.0)
            && let Some(link) = self.net.link(to)
            && let Some(packet) = link.held.pop_front()
        {
            if packet.is_close() {
                return self.close(to);
            }
            link.last_heard = now;
            self.form.deliver(&mut self.net, &mut self.machines, to, packet);
            self.net.touched.push(to.0);
        }
    }
}
