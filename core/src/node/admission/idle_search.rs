//! Finds the idle connections of a full node.
//!
//! Those that have long been unused go in the first round. If that makes no room, the second round finds the ones that have
//! not been used since the first.
//!
//! Connections report only when they are asked, so a node that has room pays nothing for this.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{ConnectionId, Instant, collections::OrdMap, link::Report};

/// One search, with at most one entry for each connection.
#[derive(Debug)]
pub(crate) struct IdleSearch {
    /// The end of the current round.
    deadline: Instant,
    is_second_round: bool,
    /// The connections that had no busy stream in the first round, with the streams and bytes that they had carried.
    unused: OrdMap<ConnectionId, (u64, u32)>,
    /// Number of connections that are still to be found.
    wanted: usize,
    /// Whether a newcomer has been refused since the last one was found.
    is_needed: bool,
}

impl IdleSearch {
    pub(in crate::node) fn new(deadline: Instant, wanted: usize) -> Self {
        Self { deadline, is_second_round: false, unused: OrdMap::new(), wanted, is_needed: true }
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(super) fn handle_refusal(&mut self) {
        self.is_needed = true;
    }

    /// Ends a round. Returns the connections to ask again; none if the search is over.
    pub(super) fn next_round(&mut self, deadline: Instant) -> Vec<ConnectionId> {
        if self.is_second_round || !self.is_needed {
            return Vec::new();
        }
        self.is_second_round = true;
        self.deadline = deadline;
        self.unused.keys().copied().collect()
    }

    /// Whether it can find no more.
    pub(super) fn is_done(&self) -> bool {
        self.is_second_round && (self.wanted == 0 || self.unused.is_empty())
    }

    /// Returns true if the connection is to be closed: it has not been used for `long`, or since the first round.
    pub(super) fn handle_report(&mut self, id: ConnectionId, report: &Report, long: Duration) -> bool {
        let stats = &report.stats;
        let carried = (stats.streams_opened.saturating_add(stats.streams_accepted), report.moved);
        if stats.streams > 0 && !report.are_streams_idle {
            self.unused.remove(&id);
            return false;
        }
        let is_long_unused = report.unused_for >= long;
        if !self.is_second_round && !is_long_unused {
            self.unused.entry(id).or_insert(carried);
            return false;
        }

        let is_found = (self.unused.remove(&id) == Some(carried) || is_long_unused) && self.wanted > 0;
        if is_found {
            self.wanted = self.wanted.saturating_sub(1);
            self.is_needed = false;
        }
        is_found
    }
}
