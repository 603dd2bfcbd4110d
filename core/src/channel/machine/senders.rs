//! The queues of a channel, one for each peer: admits messages, and schedules the queues.

use alloc::{boxed::Box, vec::Vec};
use core::{mem, task::Poll};

use super::{
    codec::Encoded,
    error::{SendError, TrySendError},
    event::{Event, Place},
    reports::Reports,
    sender::{Gone, Sender, Turn},
    setup::Setup,
};
use crate::{
    Instant, PeerId,
    channel::{DropReason, OutboxStats, PushError, Pushed, message::TooLong},
    collections::{Entry, OrdMap, OrdSet},
    machine::{Deadlines, UniqueQueue},
    metrics::Stopwatch,
    node::{Undelivered, UndeliveredCause},
    time::earlier,
};

/// The peers with queued messages or an open stream to them. Bounded by `max_peers`.
#[derive(Default)]
pub(super) struct Senders {
    /// Boxed, because a leaf of the tree has room for eleven.
    of: OrdMap<PeerId, Box<Sender>>,
    last_number: u64,
    /// Counts of the peers that were removed.
    past: OutboxStats,
    due: UniqueQueue<PeerId>,
    deadlines: Deadlines<PeerId>,
    /// The queues that give way to a new one, by the time since which they do.
    evictable: Deadlines<PeerId>,
    /// Peers whose queues have given way since the last round.
    evicted: Vec<PeerId>,
    /// At most three for each peer that the application has sent to, and one for each waiting sender.
    pub(super) events: OrdSet<Event>,
    /// The number of queues whose stream takes no more, and the time for which there has been any.
    stalled: usize,
    pub(super) backpressure: Stopwatch,
    is_closed: bool,
}

impl Senders {
    /// Queues a message in the usual case: the peer has a queue with room. `None` changes nothing.
    #[inline(always)]
    pub(super) fn push_now(&mut self, setup: &Setup, peer: &PeerId, message: &Encoded<'_>) -> Option<Pushed> {
        let sender = self.of.get_mut(peer).filter(|_| message.len <= setup.options.config.max_message_len)?;
        let pushed = sender.outbox.push(message.payload()).ok()?;
        if mem::take(&mut sender.is_idle) {
            self.due.push(*peer);
        }
        Some(pushed)
    }

    #[inline]
    pub(super) fn push_many<M: AsRef<[u8]>>(
        &mut self,
        setup: &Setup,
        peer: PeerId,
        messages: &[M],
        mut accepted: impl FnMut(Pushed),
    ) {
        let Some(sender) = self.of.get_mut(&peer) else { return };
        // `push` reports and counts a message that is too long.
        let messages = messages.iter().map(M::as_ref).take_while(|message| message.len() <= setup.wire.max_message_len);
        for message in messages {
            let Ok(pushed) = sender.outbox.push(message) else { break };
            accepted(pushed);
        }

        if mem::take(&mut sender.is_idle) {
            self.due.push(peer);
        }
    }

    /// Queues a message in any case. With `place`, the caller joins the line if it cannot.
    #[inline(never)]
    pub(super) fn push(
        &mut self,
        setup: &Setup,
        reports: &mut Reports,
        peer: PeerId,
        message: &Encoded<'_>,
        mut place: Option<&mut Option<Place>>,
    ) -> Result<Pushed, TrySendError> {
        let channel = || setup.protocol.clone();
        let len = message.len;
        let max = setup.options.config.max_message_len;
        if len > max {
            self.past.dropped.add(DropReason::TooLong, 1);
            return Err(SendError::TooLong { peer, channel: channel(), error: TooLong { len, max } }.into());
        }

        let held = place.as_mut().and_then(|place| place.take());
        if !self.is_closed && held.is_some_and(|held| self.of.get(&peer).is_none_or(|to| to.number != held.queue)) {
            return Err(SendError::PeerGone { peer, channel: channel(), kept: setup.options.keep }.into());
        }

        self.admit(setup, reports, peer)?;
        let sender = match self.of.entry(peer) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                self.last_number = self.last_number.saturating_add(1);
                let mut sender = Box::new(Sender::new(peer, self.last_number, &setup.wire));
                if setup.is_bounded {
                    sender.outbox.bound(&setup.wire);
                }
                entry.insert(sender)
            }
        };

        let outcome = match place {
            Some(place) => {
                let mut ticket = held.map(|held| held.ticket);
                let outcome = sender.outbox.enter(&mut ticket, message.payload());
                *place = ticket.map(|ticket| Place { queue: sender.number, ticket });
                outcome
            }
            None => {
                let pushed = sender.outbox.push(message.payload());
                if pushed.is_err() {
                    sender.is_watched = true;
                }
                pushed
            }
        };
        if outcome.is_ok() && mem::take(&mut sender.is_idle) {
            self.due.push(peer);
        }

        report_room(sender, &mut self.events);
        outcome.map_err(|error| match error {
            PushError::Full => TrySendError::Full { peer, channel: channel() },
            PushError::TooLong(error) => SendError::TooLong { peer, channel: channel(), error }.into(),
            PushError::TooManyWaiting => SendError::TooManyWaiting { peer, channel: channel() }.into(),
            PushError::Closed => SendError::Closed { channel: channel() }.into(),
        })
    }

    /// Applies the limits of a bounded heap to the queues that exist.
    pub(super) fn bound(&mut self, setup: &Setup) {
        for sender in self.of.values_mut() {
            sender.outbox.bound(&setup.wire);
        }
    }

    pub(super) fn leave(&mut self, peer: PeerId, place: Place) {
        if let Some(sender) = self.of.get_mut(&peer).filter(|sender| sender.number == place.queue) {
            sender.outbox.leave(place.ticket);
            report_room(sender, &mut self.events);
        }
    }

    pub(super) fn check_ready(
        &mut self,
        setup: &Setup,
        reports: &mut Reports,
        peer: PeerId,
    ) -> Result<(), TrySendError> {
        self.admit(setup, reports, peer)?;
        let Some(sender) = self.of.get_mut(&peer).filter(|sender| !sender.outbox.is_ready()) else { return Ok(()) };
        sender.is_watched = true;
        Err(TrySendError::Full { peer, channel: setup.protocol.clone() })
    }

    /// Makes sure that the peer has a queue or can get one.
    fn admit(&mut self, setup: &Setup, reports: &mut Reports, peer: PeerId) -> Result<(), SendError> {
        let channel = || setup.protocol.clone();
        if self.is_closed {
            return Err(SendError::Closed { channel: channel() });
        }
        if peer == setup.local {
            return Err(SendError::ToSelf { channel: channel() });
        }
        while !setup.options.limits().admits_peer(self.of.len()) && !self.of.contains_key(&peer) {
            let Some(absent) = self.evictable.pop_due(Instant::NEVER) else {
                return Err(SendError::TooManyPeers { channel: channel(), max: setup.options.max_peers });
            };
            self.evict(setup, reports, absent);
        }
        Ok(())
    }

    /// Gives up the queue of an absent peer early, unless the application waits for it.
    fn evict(&mut self, setup: &Setup, reports: &mut Reports, peer: PeerId) {
        let Some(sender) = self.of.get_mut(&peer).filter(|sender| !sender.is_awaited()) else { return };
        sender.give_up(setup, reports, DropReason::PeerGone, UndeliveredCause::NotConnected);
        self.events.insert(Event::PeerGone(peer));
        self.evicted.push(peer);
        self.remove(peer);
        // The report needs a round.
        self.due.push(peer);
    }

    /// Schedules a turn for the queue of a peer, and returns it.
    pub(super) fn wake(&mut self, peer: PeerId) -> Option<&mut Sender> {
        let sender = self.of.get_mut(&peer)?;
        self.due.push(peer);
        Some(sender)
    }

    pub(super) fn wake_all(&mut self, mut change: impl FnMut(&mut Sender)) {
        for (peer, sender) in &mut self.of {
            change(sender);
            report_room(sender, &mut self.events);
            self.due.push(*peer);
        }
    }

    /// Gives each queue that is due one turn.
    pub(super) fn drive(&mut self, turn: &mut Turn<'_, '_>) {
        while let Some(peer) = self.evicted.pop() {
            turn.io.transport.leave_line(peer);
        }
        while let Some(peer) = self.deadlines.pop_due(turn.io.now) {
            self.due.push(peer);
        }
        while let Some(peer) = self.due.pop() {
            let Some(sender) = self.of.get_mut(&peer) else { continue };
            let gone = sender.drive(turn);
            report_room(sender, &mut self.events);
            if sender.is_stalled != sender.is_pushed_back() {
                sender.is_stalled = !sender.is_stalled;
                self.stalled = self.stalled.saturating_add_signed(if sender.is_stalled { 1 } else { -1 });
                self.backpressure.set(turn.io.now, self.stalled > 0);
            }
            if sender.flush_target.is_some_and(|target| {
                sender.poll_flushed(turn.setup, target).is_ready() || turn.reports.has_untold_loss(&peer)
            }) {
                sender.flush_target = None;
                self.events.insert(Event::Flushed(peer));
            }

            match gone {
                None => {
                    let now = turn.io.now;
                    let evictable_from =
                        sender.evictable_from().filter(|_| !turn.io.transport.standing(&peer).resists_eviction);
                    self.evictable.update(peer, evictable_from.filter(|from| *from <= now));
                    self.deadlines.update(peer, earlier(sender.deadline(), evictable_from.filter(|from| *from > now)));
                    continue;
                }
                Some(Gone::Done) => {}
                Some(Gone::Closed(cause)) => sender.give_up(turn.setup, turn.reports, DropReason::Closed, cause),
                Some(Gone::GivenUp) => {
                    sender.give_up(turn.setup, turn.reports, DropReason::PeerGone, UndeliveredCause::NotConnected);
                    self.events.insert(Event::PeerGone(peer));
                }
            }
            turn.io.transport.leave_line(peer);
            self.remove(peer);
        }
    }

    /// Returns the number of a peer's queue, and how many of its messages are acknowledged once its backlog is.
    pub(super) fn flush_target(&mut self, peer: PeerId) -> Option<(u64, u64)> {
        let sender = self.wake(peer)?;
        sender.try_again();
        Some((sender.number, sender.outbox.stats().acknowledged.saturating_add(sender.backlog())))
    }

    /// After `Pending`, [`Event::Flushed`] follows.
    pub(super) fn poll_flushed(
        &mut self,
        setup: &Setup,
        peer: PeerId,
        (queue, target): (u64, u64),
    ) -> Poll<Result<(), Undelivered>> {
        let Some(sender) = self.of.get_mut(&peer).filter(|sender| sender.number == queue) else {
            return Poll::Ready(Ok(()));
        };
        let outcome = sender.poll_flushed(setup, target);
        if outcome.is_pending() {
            sender.flush_target = Some(sender.flush_target.unwrap_or(target).min(target));
        }
        outcome
    }

    #[inline]
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        if self.due.len() > 0 { Some(Instant::EPOCH) } else { self.deadlines.next() }
    }

    pub(super) fn close(&mut self) {
        self.is_closed = true;
        self.wake_all(Sender::close);
    }

    /// Gives up every queue.
    pub(super) fn clear(&mut self, setup: &Setup, reports: &mut Reports) {
        while let Some((&peer, sender)) = self.of.iter_mut().next() {
            sender.give_up(setup, reports, DropReason::Closed, sender.cause_of_stop());
            self.remove(peer);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.of.is_empty()
    }

    /// Counts the messages that are queued or unacknowledged, and the queues, each of which has a stream to end.
    pub(super) fn backlog(&self) -> usize {
        let messages = self.of.values().map(|sender| sender.backlog()).fold(0, u64::saturating_add);
        usize::try_from(messages).unwrap_or(usize::MAX).saturating_add(self.of.len())
    }

    /// Whether a message is queued or unacknowledged.
    pub(super) fn has_messages(&self) -> bool {
        self.of.values().any(|sender| sender.backlog() > 0)
    }

    pub(super) fn stats(&self, peer: &PeerId) -> Option<OutboxStats> {
        self.of.get(peer).map(|sender| sender.outbox.stats())
    }

    pub(super) fn totals(&self) -> OutboxStats {
        self.of.values().fold(self.past, |sum, sender| sum.plus(&sender.outbox.stats()))
    }

    fn remove(&mut self, peer: PeerId) {
        let Some(mut sender) = self.of.remove(&peer) else { return };
        self.deadlines.stop(peer);
        self.evictable.stop(peer);
        report_room(&mut sender, &mut self.events);
        self.events.extend(sender.is_watched.then_some(Event::Ready(peer)));
        self.events.extend(sender.flush_target.map(|_| Event::Flushed(peer)));
        self.past = self.past.plus(&sender.outbox.stats());
    }
}

/// Tells the senders that can go on.
fn report_room(sender: &mut Sender, events: &mut OrdSet<Event>) {
    while let Some(ticket) = sender.outbox.next_to_wake() {
        events.insert(Event::Turn(Place { queue: sender.number, ticket }));
    }
    if sender.is_watched && sender.outbox.is_ready() {
        sender.is_watched = false;
        events.insert(Event::Ready(sender.peer));
    }
}
