//! The sending half of a channel, for one peer.

mod resending;

use alloc::boxed::Box;

use bytes::Bytes;

use self::resending::Unacknowledged;
use super::{
    Config, DropCounts, DropReason, Epoch, Payload, Ticket, WhenFull,
    encoded_queue::{Amount, EncodedQueue},
    gate::{Admission, Gate, WaitQueue},
    message::TooLong,
};

/// Why a message was not queued. Apart from the count of messages that are too long, the state is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PushError {
    /// The message is longer than [`Config::max_message_len`]. Retrying is pointless.
    #[error(transparent)]
    TooLong(#[from] TooLong),
    /// The queue has no room now, or other senders are waiting.
    #[error("the queue is full; {}", self.advice())]
    Full,
    /// The queue has no room, and [`Config::max_waiting`] senders are waiting already.
    #[error("too many senders are waiting for room in the queue")]
    TooManyWaiting,
    /// The channel is closed for sending.
    #[error("the channel is closed")]
    Closed,
}

crate::error_hints!(PushError {
    Self::Full => "wait, or raise the high watermark",
});

/// What happened to a message that was accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Pushed {
    /// It is queued for the stream.
    Queued,
    /// The queue was full and the message was dropped, as [`WhenFull::DropNewest`] requires.
    Dropped,
}

/// Reports a message that was lost with its stream, because it was begun but not completely sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lost {
    /// The connection on which the message was begun.
    pub epoch: Epoch,
}

/// Current size of the queue, and counters of sent and dropped messages.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct OutboxStats {
    /// Messages that were not completely handed out.
    pub messages: usize,
    /// Bytes of those messages, including their length prefixes.
    pub bytes: usize,
    /// Senders that are waiting.
    pub waiting: usize,
    /// Messages that were completely handed out.
    pub sent_messages: u64,
    /// Bytes of those messages, including their length prefixes.
    pub sent_bytes: u64,
    /// How often the queue has reached a high watermark.
    pub times_blocked: u64,
    /// Messages that will not arrive.
    pub dropped: DropCounts,
    /// Sent messages that the peer's application has taken.
    pub acknowledged: u64,
    /// Sent messages that are kept until the peer acknowledges them.
    pub unacknowledged: u64,
    /// Bytes that are kept for those messages.
    pub unacknowledged_bytes: usize,
    /// Sent messages that were reported because they may not have arrived, or were rejected.
    pub in_doubt: u64,
    /// Messages that were put back into the queue after a break. They count as sent only once they are sent again.
    pub requeued_messages: u64,
    /// Bytes of those messages, including their length prefixes.
    pub requeued_bytes: u64,
}

impl OutboxStats {
    /// Adds two sets of statistics.
    #[must_use]
    pub fn plus(mut self, other: &Self) -> Self {
        self.messages = self.messages.saturating_add(other.messages);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.waiting = self.waiting.saturating_add(other.waiting);
        self.sent_messages = self.sent_messages.saturating_add(other.sent_messages);
        self.sent_bytes = self.sent_bytes.saturating_add(other.sent_bytes);
        self.times_blocked = self.times_blocked.saturating_add(other.times_blocked);
        self.dropped.merge(&other.dropped);
        self.acknowledged = self.acknowledged.saturating_add(other.acknowledged);
        self.unacknowledged = self.unacknowledged.saturating_add(other.unacknowledged);
        self.unacknowledged_bytes = self.unacknowledged_bytes.saturating_add(other.unacknowledged_bytes);
        self.in_doubt = self.in_doubt.saturating_add(other.in_doubt);
        self.requeued_messages = self.requeued_messages.saturating_add(other.requeued_messages);
        self.requeued_bytes = self.requeued_bytes.saturating_add(other.requeued_bytes);
        self
    }
}

/// Queues the messages of one channel for one peer until a stream takes them. Outlives connections.
///
/// Delivery is at most once and in order. A message is *begun* once any of its bytes was handed out
/// ([`transmitted`](Self::transmitted)). When the stream is lost, a message that was begun but not completely handed
/// out is lost and reported. Messages that were completely handed out may or may not have arrived, and are not sent
/// again. Messages that were not begun wait for the next stream.
///
/// | state | `push`, `enter` | `stream_opened` | `stream_lost` | `finish` | `close` |
/// |---|---|---|---|---|---|
/// | accepting | by the watermarks | hands out | begun message lost | finishing | finishing, all dropped |
/// | finishing | `Closed` | hands out | begun message lost | - | all dropped |
///
/// Senders that wait hold a [`Ticket`]. It is a place in the wait queue, not a permit: only the first can continue,
/// once the queue has fallen to the low watermarks and as long as it stays below the high ones. After every call that
/// takes `&mut self`, wake the senders that [`next_to_wake`](Self::next_to_wake) returns, until it returns `None`.
///
/// The queue never exceeds the high watermarks by more than one message. (With [`WhenFull::DropOldest`], a message
/// that was begun cannot be dropped. If it alone reaches a high watermark, the queue holds at most that message and
/// one more.)
#[derive(Debug)]
pub struct Outbox {
    state: State,
    /// The connection of the current stream, if there is one.
    stream: Option<Epoch>,
    queue: EncodedQueue,
    gate: Gate,
    waiting: WaitQueue,
    max_message_len: usize,
    when_full: WhenFull,
    /// Only the counters are current.
    counts: OutboxStats,
    /// `None` unless the peer acknowledges messages.
    kept: Option<Box<Unacknowledged>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Accepting,
    Finishing,
}

impl Outbox {
    /// Creates an empty outbox without a stream. `config` should be [valid](Config::validate).
    pub fn new(config: &Config) -> Self {
        Self {
            state: State::Accepting,
            stream: None,
            queue: EncodedQueue::new(),
            gate: Gate::new(config.watermarks),
            waiting: WaitQueue::new(config.max_waiting),
            max_message_len: config.max_message_len,
            when_full: config.when_full,
            counts: OutboxStats::default(),
            kept: None,
        }
    }

    /// Queues a message if there is room and no sender is waiting.
    ///
    /// # Errors
    /// See [`PushError`].
    #[inline]
    pub fn push<'m>(&mut self, message: impl Into<Payload<'m>>) -> Result<Pushed, PushError> {
        self.try_push(None, message.into())
    }

    /// Queues a message if there is room and the caller is first in the wait queue; otherwise makes the caller wait.
    ///
    /// Start with a `ticket` of `None`. After [`PushError::Full`] it holds a ticket: call again with the same ticket
    /// and message once [`next_to_wake`](Self::next_to_wake) has returned it. Earlier calls do no harm. After any
    /// other outcome, `ticket` is `None`. A sender that gives up calls [`leave`](Self::leave).
    ///
    /// # Errors
    /// See [`PushError`]. `Full` means that the sender waits.
    pub fn enter<'m>(
        &mut self,
        ticket: &mut Option<Ticket>,
        message: impl Into<Payload<'m>>,
    ) -> Result<Pushed, PushError> {
        let outcome = self.try_push(*ticket, message.into());
        if outcome == Err(PushError::Full) {
            self.queue.keep_spares();
            return self.waiting.wait(ticket).map_or(Err(PushError::TooManyWaiting), |()| outcome);
        }
        match ticket.take() {
            // The drained blocks stay for the messages that follow this one.
            Some(ticket) if outcome.is_ok() => self.waiting.leave(ticket),
            Some(ticket) => self.leave(ticket),
            None => {}
        }
        outcome
    }

    /// Removes a sender that gives up from the wait queue. The others keep their places.
    pub fn leave(&mut self, ticket: Ticket) {
        self.waiting.leave(ticket);
        self.drop_unneeded_spares();
    }

    /// Returns a waiting sender that should call [`enter`](Self::enter) again.
    ///
    /// That is the first in the wait queue once it can continue or, if the channel is closed, each of them. No sender
    /// is returned twice for the same reason.
    pub fn next_to_wake(&mut self) -> Option<Ticket> {
        match self.state {
            State::Accepting if self.gate.is_open() => self.waiting.wake_first(),
            State::Accepting => None,
            State::Finishing => self.waiting.dismiss_first(),
        }
    }

    /// Whether [`push`](Self::push) would accept a message now.
    pub fn is_ready(&self) -> bool {
        self.state == State::Accepting && self.admit(None) != Admission::Wait
    }

    /// Whether messages are queued and there is no stream to send them.
    pub fn wants_stream(&self) -> bool {
        self.stream.is_none() && !self.queue.is_empty()
    }

    /// Sets the stream that takes messages, on the connection `epoch`. An earlier stream counts as lost.
    pub fn stream_opened(&mut self, epoch: Epoch) -> Option<Lost> {
        let lost = self.stream_lost();
        self.stream = Some(epoch);
        lost
    }

    /// Handles the loss of the stream, alone or with its connection. Returns the message that is certainly lost; see
    /// [`Outbox`]. Does nothing if there is no stream.
    pub fn stream_lost(&mut self) -> Option<Lost> {
        let epoch = self.stream.take()?;
        let is_lost = self.queue.drop_begun();
        if is_lost {
            self.counts.dropped.add(DropReason::StreamLost, 1);
            self.update_gate();
        }
        is_lost.then_some(Lost { epoch })
    }

    /// Returns the next contiguous bytes to write; empty if there are none or there is no stream.
    ///
    /// Write them, then call [`transmitted`](Self::transmitted) with the number of bytes that the stream has taken.
    pub fn peek_transmit(&self) -> &[u8] {
        if self.stream.is_some() { self.queue.peek() } else { &[] }
    }

    /// Returns the same bytes without copying, if they belong to a long, shared message.
    pub fn peek_shared(&self) -> Option<Bytes> {
        self.stream.and_then(|_| self.queue.peek_shared())
    }

    /// Reports that the stream has taken `len` bytes of [`peek_transmit`](Self::peek_transmit). A larger number counts
    /// as all bytes. Does nothing without a stream.
    pub fn transmitted(&mut self, len: usize) {
        if self.stream.is_none() {
            return;
        }
        let whole = match &mut self.kept {
            Some(kept) => kept.take_from(&mut self.queue, len),
            None => self.queue.transmitted(len),
        };
        if whole.messages > 0 {
            self.counts.sent_messages = self.counts.sent_messages.saturating_add(as_u64(whole.messages));
            self.counts.sent_bytes = self.counts.sent_bytes.saturating_add(as_u64(whole.bytes));
            self.update_gate();
        }
        self.drop_unneeded_spares();
    }

    /// Whether [`peek_transmit`](Self::peek_transmit) returns any bytes.
    #[inline]
    pub fn wants_transmit(&self) -> bool {
        self.stream.is_some() && !self.queue.is_empty()
    }

    /// Bytes left of the message that was begun; 0 between two messages. At 0, the stream can be replaced without
    /// losing a message.
    pub fn begun_left(&self) -> usize {
        self.queue.begun_left()
    }

    /// Bytes that are left to hand out.
    pub(super) fn unsent_bytes(&self) -> usize {
        self.queue.unsent_bytes()
    }

    /// Closes the channel for sending. Queued messages are still handed out; waiting senders are refused.
    pub fn finish(&mut self) {
        self.state = State::Finishing;
    }

    /// Whether nothing is left to hand out after [`finish`](Self::finish), so that the stream can be finished.
    pub fn is_finished(&self) -> bool {
        self.state == State::Finishing && self.queue.is_empty()
    }

    /// Drops all queued messages, counts them under `reason` and refuses waiting senders. Returns the message that was
    /// begun, if any: then the stream must be reset, not finished.
    pub fn close(&mut self, reason: DropReason) -> Option<Lost> {
        self.finish();
        let stream = self.stream.take().filter(|_| self.queue.is_begun());
        let dropped = self.queue.clear();
        self.counts.dropped.add(reason, as_u64(dropped.messages));
        self.update_gate();
        stream.map(|epoch| Lost { epoch })
    }

    /// Returns the current size of the queue, and the counters of sent and dropped messages.
    pub fn stats(&self) -> OutboxStats {
        let level = self.queue.level();
        OutboxStats {
            messages: level.messages,
            bytes: level.bytes,
            waiting: self.waiting.len(),
            times_blocked: self.gate.times_blocked(),
            unacknowledged: self.unacknowledged(),
            unacknowledged_bytes: self.kept_bytes(),
            ..self.counts
        }
    }

    /// Bytes of memory that the messages occupy.
    pub fn memory_used(&self) -> usize {
        self.queue.memory_used()
    }

    #[inline]
    fn try_push(&mut self, ticket: Option<Ticket>, message: Payload<'_>) -> Result<Pushed, PushError> {
        if self.state == State::Finishing {
            return Err(PushError::Closed);
        }

        let len = message.as_bytes().len();
        let max = self.max_message_len;
        if len > max {
            self.counts.dropped.add(DropReason::TooLong, 1);
            return Err(PushError::TooLong(TooLong { len, max }));
        }

        match self.admit(ticket) {
            Admission::Queue => {}
            Admission::Wait => return Err(PushError::Full),
            Admission::Drop => {
                self.counts.dropped.add(DropReason::BufferFull, 1);
                return Ok(Pushed::Dropped);
            }
            Admission::Evict => {
                while self.admit(ticket) == Admission::Evict && self.queue.drop_oldest() {
                    self.counts.dropped.add(DropReason::BufferFull, 1);
                }
                // Messages that were sent cannot make way.
                if self.queue.is_small() && self.admit(ticket) == Admission::Evict {
                    self.counts.dropped.add(DropReason::BufferFull, 1);
                    return Ok(Pushed::Dropped);
                }
            }
        }

        self.queue.push(&[], message);
        self.update_gate();
        Ok(Pushed::Queued)
    }

    /// Only a sender that waits is sure to fill drained blocks again.
    fn drop_unneeded_spares(&mut self) {
        if self.waiting.len() == 0 {
            self.queue.drop_spares();
        }
    }

    #[inline]
    fn admit(&self, ticket: Option<Ticket>) -> Admission {
        self.gate.admit(self.when_full, self.level(), self.waiting.is_first(ticket))
    }

    #[inline]
    fn update_gate(&mut self) {
        let level = self.level();
        self.gate.update(level.messages, level.bytes);
    }

    /// The messages that count for the watermarks.
    #[inline]
    fn level(&self) -> Amount {
        if self.queue.is_small() { self.level_with_kept() } else { self.queue.level() }
    }

    /// Applies the limits of a bounded heap, under which messages count for the watermarks until they are acknowledged.
    pub(super) fn bound(&mut self, config: &Config) {
        self.queue.make_small();
        self.max_message_len = config.max_message_len;
        self.gate = Gate::new(config.watermarks);
        self.update_gate();
    }
}

fn as_u64(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
