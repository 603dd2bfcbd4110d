//! The queue of events, and the numbers that a node keeps about itself.

use alloc::{boxed::Box, collections::VecDeque};
use core::time::Duration;

use super::{merged::MergedLosses, stats, traffic::Traffic};
use crate::{
    Instant, PeerId,
    collections::OrdSet,
    connection::CloseReason,
    metrics::{Histogram, Tally},
    node::{Counters, Event, LimitName, Misbehaviour, connections::entry::Entry, logging},
    room::GiveBack,
};

/// Maximum number of events queued for the application.
///
/// At the limit, the oldest event is dropped and [counted](crate::node::Node::lost_events). The latest state of each peer is kept
/// separately and is never lost. Reports of losses are [merged](MergedLosses) instead of dropped.
pub const MAX_EVENTS: usize = 4096;

/// Everything that a node records for the application. No decision of the node depends on it.
#[derive(Default, Debug)]
pub(crate) struct Reports {
    events: VecDeque<Event>,
    displaced: MergedLosses,
    /// Peers whose state has changed since it was last reported.
    changed: OrdSet<PeerId>,
    /// Whether a failed handshake is an event.
    pub(crate) includes_handshakes: bool,
    pub(crate) counters: Counters,
    pub(super) dial_times: Histogram,
    pub(super) handshake_times: Histogram,
    pub(super) offences: Tally,
    /// Set once a connection has closed, or metrics were collected.
    pub(super) traffic: Option<Box<Traffic>>,
    pub(super) limits_reached: OrdSet<LimitName>,
}

impl Reports {
    /// Counts, logs and queues an event.
    pub(crate) fn push_event(&mut self, event: Event) {
        self.counters.count(&event);
        logging::log_event(&event);
        if self.events.len() >= MAX_EVENTS
            && let Some(oldest) = self.events.pop_front()
            && self.displaced.push(oldest).is_some()
        {
            stats::increase(&mut self.counters.lost_events);
        }
        self.events.push_back(event);
    }

    pub(crate) fn pop_event(&mut self) -> Option<Event> {
        self.displaced.pop().or_else(|| self.events.pop_front())
    }

    pub(crate) fn queued_events(&self) -> usize {
        self.events.len()
    }

    pub(crate) fn state_changed(&mut self, peer: PeerId) {
        self.changed.insert(peer);
    }

    /// Returns a peer whose state has changed. Frees the empty queues if there is none.
    pub(crate) fn pop_changed(&mut self) -> Option<PeerId> {
        let peer = self.changed.pop_first();
        if peer.is_none() {
            self.events.give_back_if_empty();
            self.changed.give_back_if_empty();
        }
        peer
    }

    pub(crate) fn dial_succeeded(&mut self, took: Duration) {
        self.dial_times.observe(took);
    }

    pub(crate) fn handshake_succeeded(&mut self, took: Duration) {
        self.handshake_times.observe(took);
    }

    pub(crate) fn peer_misbehaved(&mut self, misbehaviour: Misbehaviour) {
        self.offences.count(misbehaviour.label());
    }

    /// Adds the traffic of a closed connection, and remembers it for at most `max_peers` peers.
    pub(crate) fn connection_closed(&mut self, now: Instant, entry: &Entry, reason: &CloseReason, max_peers: usize) {
        self.traffic.get_or_insert_default().handle_closed(now, entry, reason, max_peers);
        if let Some(last) = &entry.report {
            self.counters.count_traffic(last);
        }
    }

    #[cfg(test)]
    pub(crate) fn changed(&self) -> &OrdSet<PeerId> {
        &self.changed
    }
}
