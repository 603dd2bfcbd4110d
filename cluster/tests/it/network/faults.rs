//! The faults of processes, hosts, links and clocks, each with a line in the trace.

use super::{Condition, Network};

impl Network {
    pub(crate) fn set(&mut self, node: usize, condition: Condition) {
        self.trace(node, format_args!("IS {condition:?}"));
        self.swarm.set_condition(node, condition);
    }

    pub(crate) fn kill(&mut self, node: usize) {
        self.set(node, Condition::Killed);
    }

    pub(crate) fn crash(&mut self, node: usize) {
        self.set(node, Condition::Crashed);
    }

    pub(crate) fn pause(&mut self, node: usize) {
        self.set(node, Condition::Paused);
    }

    /// Continues a process if it is paused.
    pub(crate) fn resume(&mut self, node: usize) {
        if self.swarm.condition(node) == Condition::Paused {
            self.set(node, Condition::Running);
        }
    }

    pub(crate) fn cut(&mut self, from: &[usize], to: &[usize]) {
        for &sender in from {
            self.trace(sender, format_args!("IS CUT towards {to:?}"));
            to.iter().for_each(|&receiver| self.swarm.cut(sender, receiver));
        }
    }

    pub(crate) fn partition(&mut self, one: &[usize], other: &[usize]) {
        self.cut(one, other);
        self.cut(other, one);
    }

    pub(crate) fn heal(&mut self) {
        self.trace(0, format_args!("ALL CUTS HEAL"));
        self.swarm.heal();
    }

    pub(crate) fn reset(&mut self, one: usize, other: usize) {
        self.trace(one, format_args!("IS RESET towards {other}"));
        self.swarm.reset(one, other);
    }

    /// Steps a wall clock to this many seconds after the true time.
    pub(crate) fn set_clock(&mut self, node: usize, offset: i64) {
        self.trace(node, format_args!("HAS ITS CLOCK AT {offset:+} s"));
        let wall = self.wall_clock(offset);
        self.call(node, |instance, now| instance.set_wall_clock(now, wall));
    }
}
