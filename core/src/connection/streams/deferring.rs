//! Inbound QUIC streams that wait until their protocol has room.
//!
//! The peer was granted them, so a reset would lose a request that broke no rule. They keep their credit, which bounds
//! their number and makes the peer wait. Yamux has no credit for streams, so there a reset is the only signal.

use alloc::{boxed::Box, collections::VecDeque};
use core::time::Duration;

use super::{EntryState, Mux, Streams};
use crate::{
    Instant, ProtocolId,
    connection::{
        Event,
        event::{Events, Wake},
    },
    yamux::StreamId,
};

/// Room is found by retrying, since any connection can free it. The delay doubles between these bounds.
const MIN_DELAY: Duration = Duration::from_millis(1);
const MAX_DELAY: Duration = Duration::from_millis(100);
/// Maximum number of streams in one retry. Stops waiting streams from using up the CPU.
const RETRY_BATCH: usize = 32;

pub(super) struct Deferred {
    waiting: VecDeque<StreamId>,
    delay: Duration,
    last_tried: Instant,
}

impl Deferred {
    pub(super) fn retry_at(&self) -> Instant {
        self.last_tried.saturating_add(self.delay)
    }
}

impl Streams {
    /// Undoes the acceptance of a stream. False if it cannot wait.
    pub(in crate::connection) fn defer(&mut self, id: StreamId, now: Instant, events: &mut Events) -> bool {
        let Some((Mux::Quic(session), entry)) = self.held(id) else { return false };
        if !session.can_wait(id) {
            return false;
        }

        entry.unaccepted = true;
        entry.readable = Wake::Armed;
        entry.writable = Wake::Idle;
        events.remove_stream(id);

        let new = || Box::new(Deferred { waiting: VecDeque::new(), delay: MIN_DELAY, last_tried: now });
        self.deferred.get_or_insert_with(new).waiting.push_back(id);
        true
    }

    /// Retries soon if a stream waits for `protocol`, because another one of it has ended.
    pub(super) fn hasten_deferred(&mut self, protocol: &ProtocolId) {
        let Some(deferred) = self.deferred.as_mut().filter(|deferred| deferred.delay > MIN_DELAY) else { return };
        let mut waiting = deferred.waiting.iter().filter_map(|id| self.entries.get(id));
        if waiting.any(|entry| matches!(&entry.state, EntryState::Agreed(other) if other == protocol)) {
            deferred.delay = MIN_DELAY;
        }
    }

    pub(super) fn retry_deferred(&mut self, now: Instant, events: &mut Events) {
        let Some(deferred) = self.deferred.as_mut().filter(|it| it.retry_at() <= now) else { return };
        if deferred.waiting.is_empty() {
            self.deferred = None;
            return;
        }

        deferred.delay = deferred.delay.saturating_mul(2).min(MAX_DELAY);
        deferred.last_tried = now;
        self.resume(RETRY_BATCH, events);
    }

    /// Offers at most `max` waiting streams again.
    pub(super) fn resume(&mut self, max: usize, events: &mut Events) {
        for _ in 0..max {
            let Some(id) = self.deferred.as_mut().and_then(|deferred| deferred.waiting.pop_front()) else { return };
            self.offer(id, events);
        }
    }

    /// Queues an inbound stream for [`accept`](Self::accept).
    pub(super) fn offer(&mut self, id: StreamId, events: &mut Events) {
        self.incoming.push_back(id);
        if self.accepting.wake() {
            events.push(Event::Incoming);
        }
    }
}
