//! Usage of the node's limits.

use alloc::vec::Vec;

use crate::node::{BookError, Event, LimitName, LimitNear, Node};

impl Node {
    /// Limits of which 80 % or more is used. A limit of zero counts as disabled and is not included.
    pub fn limits_near(&self) -> Vec<LimitNear> {
        let usages = LimitName::ALL.into_iter().map(|name| self.usage(name));
        usages.filter(|usage| usage.limit > 0 && usage.is_near()).collect()
    }

    /// Reports that a limit has prevented something. Repeated only after usage was below 80 % in between, or a node at
    /// its limit would report every refusal.
    pub(in crate::node) fn limit_reached(&mut self, name: LimitName) {
        if self.reports.limits_reached.insert(name) {
            self.tell(Event::LimitReached { name });
        }
    }

    /// Allows a new report for each limit that is no longer near.
    pub(in crate::node) fn rearm_limits(&mut self) {
        for name in LimitName::ALL {
            if self.reports.limits_reached.contains(&name) && !self.usage(name).is_near() {
                self.reports.limits_reached.remove(&name);
            }
        }
    }

    /// Reports a limit if the book was full.
    pub(in crate::node) fn noted<T>(&mut self, outcome: Result<T, BookError>) -> Result<T, BookError> {
        if let Err(BookError::Full { peers }) = outcome {
            let is_crowded = peers >= self.config.book.max_peers;
            self.limit_reached(if is_crowded { LimitName::BookPeers } else { LimitName::BookBytes });
        }
        outcome
    }

    fn usage(&self, name: LimitName) -> LimitNear {
        let config = &self.config;
        let (used, limit) = match name {
            LimitName::Connections => (self.connections.len(), config.max_connections),
            LimitName::Inbound => (self.connections.inbound(), config.max_inbound),
            LimitName::PendingInbound => (self.connections.pending().len(), config.max_pending_inbound),
            LimitName::Dials => (self.dialer.attempts().len(), config.max_dials),
            LimitName::Cooling => (self.peers.cooling().len(), config.max_cooling),
            LimitName::BookPeers => (self.book.len(), config.book.max_peers),
            LimitName::BookBytes => (self.book.bytes(), config.book.max_bytes),
            LimitName::Bans => (self.bans.len(), config.bans.max_entries),
            // Only a connection knows its streams.
            LimitName::Streams => (0, 0),
        };
        LimitNear { name, used, limit }
    }
}
