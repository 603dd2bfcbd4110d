//! Inbound QUIC streams that wait until their protocol has room.
//!
//! The peer was granted them, so a reset would lose a request that broke no rule. They keep their credit, which bounds
//! their number and makes the peer wait. Yamux has no credit for streams, so there a reset is the only signal.

use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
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
/// Maximum number of streams of a protocol in one retry. Stops waiting streams from using up the CPU.
const RETRY_BATCH: usize = 32;

pub(super) struct Deferred {
    /// The streams of each protocol, oldest first.
    queues: Vec<(ProtocolId, VecDeque<StreamId>)>,
    delay: Duration,
    last_tried: Instant,
}

impl Deferred {
    pub(super) fn retry_at(&self) -> Instant {
        self.last_tried.saturating_add(self.delay)
    }

    fn queue(&mut self, protocol: &ProtocolId) -> Option<&mut VecDeque<StreamId>> {
        self.queues.iter_mut().find(|(other, _)| other == protocol).map(|(_, queue)| queue)
    }
}

impl Streams {
    /// Undoes the acceptance of a stream. False if it cannot wait.
    pub(in crate::connection) fn defer(&mut self, id: StreamId, now: Instant, events: &mut Events) -> bool {
        let Some(protocol) = self.protocol(id).cloned() else { return false };
        if !self.can_wait(id, self.is_deadlocked(&protocol)) {
            return false;
        }

        let Some((_, entry)) = self.held(id) else { return false };
        entry.unaccepted = true;
        entry.readable = Wake::Armed;
        entry.writable = Wake::Idle;
        events.remove_stream(id);

        let new = || Box::new(Deferred { queues: Vec::new(), delay: MIN_DELAY, last_tried: now });
        let deferred = self.deferred.get_or_insert_with(new);
        match deferred.queue(&protocol) {
            Some(queue) => insert_sorted(queue, id),
            None => deferred.queues.push((protocol, VecDeque::from([id]))),
        }
        true
    }

    fn can_wait(&self, id: StreamId, is_deadlock: bool) -> bool {
        matches!(&self.session, Mux::Quic(session) if session.can_wait(id, is_deadlock))
    }

    /// Whether a running stream of `protocol` cannot end and make room, because unread data holds all credit.
    fn is_deadlocked(&self, protocol: &ProtocolId) -> bool {
        let Mux::Quic(session) = &self.session else { return false };
        session.is_stalled() && session.awaiting_input().any(|id| self.protocol(id) == Some(protocol))
    }

    /// Retries soon if a stream waits for `protocol`, because another one of it has ended.
    pub(super) fn hasten_deferred(&mut self, protocol: &ProtocolId) {
        if let Some(deferred) = &mut self.deferred
            && deferred.queue(protocol).is_some()
        {
            deferred.delay = MIN_DELAY;
        }
    }

    pub(super) fn retry_deferred(&mut self, now: Instant, events: &mut Events) {
        let Some(deferred) = self.deferred.as_mut().filter(|it| it.retry_at() <= now) else { return };
        deferred.queues.retain(|(_, queue)| !queue.is_empty());
        if deferred.queues.is_empty() {
            self.deferred = None;
            return;
        }

        deferred.delay = deferred.delay.saturating_mul(2).min(MAX_DELAY);
        deferred.last_tried = now;
        self.resume(RETRY_BATCH, events);
    }

    /// Offers the oldest `max` streams of each protocol again, and those that can wait no longer.
    pub(super) fn resume(&mut self, max: usize, events: &mut Events) {
        let Some(mut deferred) = self.deferred.take() else { return };
        for (protocol, queue) in &mut deferred.queues {
            let is_deadlock = self.is_deadlocked(protocol);
            for place in 0..queue.len() {
                let Some(id) = queue.pop_front() else { break };
                if place >= max && self.can_wait(id, is_deadlock) {
                    queue.push_back(id);
                } else {
                    self.offer(id, events);
                }
            }
        }
        self.deferred = Some(deferred);
    }

    /// Offers a new stream. If older ones of its protocol wait, it joins them and the oldest is offered.
    pub(super) fn offer_in_order(&mut self, mut id: StreamId, events: &mut Events) {
        if let Some(deferred) = &mut self.deferred
            && let Some(EntryState::Agreed(protocol)) = self.entries.get(&id).map(|entry| &entry.state)
            && let Some(queue) = deferred.queue(protocol)
        {
            insert_sorted(queue, id);
            id = queue.pop_front().unwrap_or(id);
        }
        self.offer(id, events);
    }

    /// Queues an inbound stream for [`accept`](Self::accept).
    fn offer(&mut self, id: StreamId, events: &mut Events) {
        self.incoming.push_back(id);
        if self.accepting.wake() {
            events.push(Event::Incoming);
        }
    }
}

fn insert_sorted(queue: &mut VecDeque<StreamId>, id: StreamId) {
    let place = queue.partition_point(|other| *other < id);
    queue.insert(place, id);
}
