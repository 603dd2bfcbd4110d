//! The counters of a run.

use std::{
    ops::AddAssign,
    sync::atomic::{AtomicU64, Ordering},
};

use serde::{Deserialize, Serialize};

/// The counters of a simulation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Stats {
    /// Polls of tasks, plus alarms that fired.
    pub steps: u64,
    /// Socket reads that returned at least one byte.
    pub deliveries: u64,
    /// Bytes read from sockets.
    pub bytes: u64,
    /// Timers of hosts that fired.
    pub timers: u64,
    /// Connections that were made, including those that faults affected.
    pub connections: u64,
    /// Connections that were reset, closed during a partition or stall, or ended by a crash.
    pub lost_connections: u64,
    /// Hosts that were created.
    pub(crate) hosts: u64,
}

impl Stats {
    /// Returns the sum of deliveries and timers: the events that a protocol reacts to.
    pub fn events(&self) -> u64 {
        self.deliveries.saturating_add(self.timers)
    }
}

impl AddAssign for Stats {
    fn add_assign(&mut self, more: Self) {
        self.steps += more.steps;
        self.deliveries += more.deliveries;
        self.bytes += more.bytes;
        self.timers += more.timers;
        self.connections += more.connections;
        self.lost_connections += more.lost_connections;
        self.hosts += more.hosts;
    }
}

/// The live form of [`Stats`]. Only one thread at a time adds to it.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    steps: AtomicU64,
    deliveries: AtomicU64,
    bytes: AtomicU64,
    timers: AtomicU64,
    connections: AtomicU64,
    lost_connections: AtomicU64,
    hosts: AtomicU64,
}

impl Counters {
    pub(crate) fn add_step(&self) -> u64 {
        add(&self.steps, 1)
    }

    pub(crate) fn add_host(&self) {
        add(&self.hosts, 1);
    }

    pub(crate) fn add_delivery(&self, bytes: usize) {
        add(&self.deliveries, 1);
        add(&self.bytes, bytes as u64);
    }

    pub(crate) fn add_timer(&self) {
        add(&self.timers, 1);
    }

    pub(crate) fn add_connection(&self) {
        add(&self.connections, 1);
    }

    pub(crate) fn add_lost_connection(&self) {
        add(&self.lost_connections, 1);
    }

    pub(crate) fn stats(&self) -> Stats {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Stats {
            steps: read(&self.steps),
            deliveries: read(&self.deliveries),
            bytes: read(&self.bytes),
            timers: read(&self.timers),
            connections: read(&self.connections),
            lost_connections: read(&self.lost_connections),
            hosts: read(&self.hosts),
        }
    }
}

/// Returns the new value.
fn add(counter: &AtomicU64, count: u64) -> u64 {
    counter.fetch_add(count, Ordering::Relaxed).wrapping_add(count)
}
