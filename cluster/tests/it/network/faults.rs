//! The faults of processes, hosts, links and clocks.

use std::time::Duration;

use septa_core::yamux::KeepAlive;

use super::{Due, Life, MS, Network};

impl Network {
    /// Ends a process. Its host closes the connections.
    pub(crate) fn kill(&mut self, node: usize) {
        self.trace(node, format_args!("ENDS"));
        self.processes[node].life = Life::Killed;
        for id in self.processes[node].ends.clone().into_keys() {
            self.close(node, id);
        }
    }

    /// Turns a host off. Its messages in transit are lost, and only the peers' keep-alive ends the connections.
    pub(crate) fn crash(&mut self, node: usize) {
        self.trace(node, format_args!("CRASHES"));
        self.processes[node].life = Life::Crashed;
        let keep_alive = KeepAlive::default();
        for end in self.processes[node].ends.clone().into_values() {
            self.ends[end].peer = None;
            self.ends[end ^ 1].inbox.clear();
            self.send(end ^ 1, None, keep_alive.interval + keep_alive.timeout);
        }
    }

    /// Stops a process, as SIGSTOP does. Its clocks run on.
    pub(crate) fn pause(&mut self, node: usize) {
        self.trace(node, format_args!("PAUSES"));
        self.processes[node].life = Life::Paused;
    }

    /// Continues a process if it is paused. It meets its timer and its connections in a random order.
    pub(crate) fn resume(&mut self, node: usize) {
        if self.processes[node].life != Life::Paused {
            return;
        }
        self.trace(node, format_args!("RESUMES"));
        self.processes[node].life = Life::Running;
        let ends = self.processes[node].ends.clone();
        for due in ends.values().map(|&end| Due::Delivery(end)).chain([Due::Timer(node)]) {
            let after = self.rng.time(MS);
            self.schedule(after, due);
        }
        ends.into_values().for_each(|end| self.write(end));
    }

    /// Drops the packets from some hosts to others. Open connections keep working in the other direction.
    pub(crate) fn cut(&mut self, from: &[usize], to: &[usize]) {
        for &sender in from {
            self.trace(sender, format_args!("IS CUT towards {to:?}"));
            self.cuts.extend(to.iter().map(|&receiver| (self.processes[sender].host, self.processes[receiver].host)));
        }
    }

    pub(crate) fn partition(&mut self, one: &[usize], other: &[usize]) {
        self.cut(one, other);
        self.cut(other, one);
    }

    /// Ends all cuts.
    pub(crate) fn heal(&mut self) {
        self.trace(0, format_args!("ALL CUTS HEAL"));
        self.cuts.clear();
        for end in 0..self.ends.len() {
            if !self.ends[end].inbox.is_empty() {
                let retransmission = self.rng.time(200 * MS);
                self.schedule(retransmission, Due::Delivery(end));
            }
        }
    }

    /// Resets the connection between two nodes, if there is one. Messages in transit are lost.
    pub(crate) fn reset(&mut self, one: usize, other: usize) {
        let Some(&end) = self.processes[one].ends.get(&self.processes[other].id) else { return };
        self.trace(one, format_args!("IS RESET towards {other}"));
        for end in [end, end ^ 1] {
            self.ends[end].inbox.clear();
            self.send(end, None, Duration::ZERO);
        }
    }

    /// Steps a wall clock to this many seconds after the true time.
    pub(crate) fn set_clock(&mut self, node: usize, offset: i64) {
        self.trace(node, format_args!("HAS ITS CLOCK AT {offset:+} s"));
        let wall = self.wall_clock(offset);
        self.call(node, |instance, now| instance.set_wall_clock(now, wall));
    }
}
