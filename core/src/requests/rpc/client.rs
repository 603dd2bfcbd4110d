//! The requesting end of a stream of requests.

use alloc::boxed::Box;
use core::time::Duration;

use bytes::Bytes;

use super::{
    Config, Error, RequestId,
    frame::{Frame, FrameReader, GO_AWAY, Head, Kind, SHED},
    parts::{Arriving, PART_LEN},
    pending::{Match, Pending},
};
use crate::{
    Instant,
    channel::{
        Payload, Ticket,
        encoded_queue::EncodedQueue,
        gate::{Gate, WaitQueue},
        message::TooLong,
    },
    trace::TraceContext,
};

/// The reason of a refusal for a response that exceeds the limit of its server or its client.
pub(crate) const TOO_LONG_REASON: &str = "the response is too long";

/// Why a request was not sent. The state is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The request is longer than [`Config::max_message_len`].
    #[error(transparent)]
    TooLong(#[from] TooLong),
    /// There is no room now, or other callers are waiting.
    #[error("the limit of requests in flight is reached; {}", self.advice())]
    Full,
    /// There is no room, and [`Config::max_waiting`] callers are waiting already.
    #[error("too many callers are waiting for their turn to send a request")]
    TooManyWaiting,
    /// The stream takes no more requests.
    #[error("no more requests can be sent on this stream")]
    Closed,
}

crate::error_hints!(RequestError {
    Self::Full => "wait for an answer",
});

/// The result of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias = "Response")]
pub struct Answer {
    /// The request.
    pub id: RequestId,
    /// The outcome.
    pub outcome: Outcome,
}

/// How a request has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Outcome {
    /// The peer has answered.
    Response(Bytes),
    /// The peer has refused to answer. Untrusted text of at most [`MAX_REASON_LEN`](super::MAX_REASON_LEN) bytes:
    /// quote it.
    Refused(Box<str>),
    /// The deadline passed without a response. The peer is told that the response is no longer wanted.
    TimedOut,
    /// The stream ended, was lost or failed before a response. Whether the peer has processed the request is unknown.
    Lost,
}

/// Requests in progress, and counters of their results.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct ClientStats {
    /// Requests without a response so far.
    pub pending: usize,
    /// Callers that wait to send a request.
    pub waiting: usize,
    /// Requests and cancellations that were not completely handed out.
    pub queued_messages: usize,
    /// Bytes of those messages.
    pub queued_bytes: usize,
    /// Responses received, including refusals.
    #[doc(alias = "responses")]
    pub answers: u64,
    /// Requests that timed out.
    pub timed_out: u64,
    /// Requests cancelled by the caller.
    pub cancelled: u64,
    /// Responses dropped because their request had timed out or was cancelled.
    pub late: u64,
    /// Responses dropped because their request was already answered.
    pub duplicate: u64,
    /// Responses dropped because no request had their number.
    pub unknown: u64,
}

/// The requesting end of one stream of requests.
///
/// | state | asking | responses | deadlines |
/// |---|---|---|---|
/// | open | by the limits | matched | time out |
/// | finishing: [`finish`](Self::finish) | `Closed` | matched | time out |
/// | ended, lost ([`handle_lost`](Self::handle_lost)) or failed | `Closed` | those received before; the rest lost | - |
///
/// [`poll_answer`](Self::poll_answer) returns each accepted request exactly once, unless it was
/// [cancelled](Self::cancel). Input is processed only there. If a peer answers faster than responses are taken, the
/// client therefore holds at most one chunk and one incomplete message. Callers wait in order, as with an
/// [`Outbox`](crate::channel::Outbox).
///
/// The output queue never exceeds the high watermarks by more than one request and the cancellations of pending
/// requests.
#[derive(Debug)]
#[doc(alias = "request-response")]
pub struct Client {
    state: State,
    max_message_len: usize,
    queue: EncodedQueue,
    gate: Gate,
    waiting: WaitQueue,
    pending: Pending,
    reader: FrameReader,
    /// `None` unless responses can come in parts.
    arriving: Option<Arriving>,
    /// The peer handles no request from this one on.
    first_unhandled: Option<RequestId>,
    /// The latest request that an overloaded peer has refused without handling it.
    last_shed: Option<RequestId>,
    now: Instant,
    stats: ClientStats,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Open,
    Finishing,
    /// No more responses will come.
    Over,
    Failed(Error),
}

impl Client {
    /// Creates a client for a stream on which nothing was sent. `config` should be [valid](Config::validate).
    pub fn new(config: &Config) -> Self {
        Self {
            state: State::Open,
            max_message_len: config.max_message_len,
            queue: config.queue(),
            gate: Gate::new(config.watermarks),
            waiting: WaitQueue::new(config.max_waiting),
            pending: Pending::new(config.max_pending),
            reader: FrameReader::new(config.max_message_len),
            arriving: None,
            first_unhandled: None,
            last_shed: None,
            now: Instant::EPOCH,
            stats: ClientStats::default(),
        }
    }

    /// Takes responses of up to `max_len` bytes in parts.
    pub(crate) fn with_parts(self, max_len: usize) -> Self {
        Self { arriving: Some(Arriving::new(max_len)), reader: FrameReader::new(PART_LEN), ..self }
    }

    /// Counts the responses of which a part has arrived.
    pub(crate) fn long_responses(&self) -> usize {
        self.arriving.as_ref().map_or(0, Arriving::len)
    }

    /// Sends a request if there is room and no caller is waiting. [`poll_answer`](Self::poll_answer) returns its
    /// outcome after `timeout` at the latest.
    ///
    /// # Errors
    /// See [`RequestError`].
    pub fn request<'m>(
        &mut self,
        now: Instant,
        body: impl Into<Payload<'m>>,
        timeout: Duration,
    ) -> Result<RequestId, RequestError> {
        self.try_request(None, now, body.into(), timeout, None)
    }

    /// Works like [`request`](Self::request). A context is only for a stream of version 1.1.0.
    pub(crate) fn request_in(
        &mut self,
        context: Option<TraceContext>,
        now: Instant,
        body: &Bytes,
        timeout: Duration,
    ) -> Result<RequestId, RequestError> {
        self.try_request(None, now, body.into(), timeout, context)
    }

    /// The first request that the peer will not handle, once it has stopped taking them.
    pub(crate) fn first_unhandled(&self) -> Option<RequestId> {
        self.first_unhandled
    }

    /// Whether the refusal that [`poll_answer`](Self::poll_answer) has just returned is for an overload of the peer.
    pub(crate) fn is_shed(&self, id: RequestId) -> bool {
        self.last_shed == Some(id)
    }

    /// Whether [`request`](Self::request) would accept a request now, provided that it is not too long.
    pub fn is_ready(&self) -> bool {
        self.state == State::Open && self.has_room() && self.waiting.is_first(None)
    }

    /// Sends a request if there is room and the caller is first in the wait queue; otherwise makes the caller wait.
    ///
    /// Works like [`Outbox::enter`](crate::channel::Outbox::enter). `timeout` starts when the request is accepted.
    ///
    /// # Errors
    /// See [`RequestError`]. `Full` means that the caller waits.
    pub fn enter<'m>(
        &mut self,
        ticket: &mut Option<Ticket>,
        now: Instant,
        body: impl Into<Payload<'m>>,
        timeout: Duration,
    ) -> Result<RequestId, RequestError> {
        let outcome = self.try_request(*ticket, now, body.into(), timeout, None);
        if outcome == Err(RequestError::Full) {
            return self.waiting.wait(ticket).map_or(Err(RequestError::TooManyWaiting), |()| outcome);
        }
        if let Some(ticket) = ticket.take() {
            self.waiting.leave(ticket);
        }
        outcome
    }

    /// Removes a caller that gives up from the wait queue. The others keep their places.
    pub fn leave(&mut self, ticket: Ticket) {
        self.waiting.leave(ticket);
    }

    /// Returns a waiting caller that should call [`enter`](Self::enter) again; see
    /// [`Outbox::next_to_wake`](crate::channel::Outbox::next_to_wake).
    pub fn next_to_wake(&mut self) -> Option<Ticket> {
        match self.state {
            State::Open if self.has_room() => self.waiting.wake_first(),
            State::Open => None,
            State::Finishing | State::Over | State::Failed(_) => self.waiting.dismiss_first(),
        }
    }

    /// Cancels a request, and tells the peer. Does nothing if the request has ended.
    pub fn cancel(&mut self, id: RequestId) {
        if self.pending.give_up(id) {
            self.stats.cancelled = self.stats.cancelled.saturating_add(1);
            self.send_cancel(id);
        }
    }

    /// Works like [`cancel`](Self::cancel), but counts a timeout, for an owner that keeps the deadlines.
    pub(crate) fn time_out(&mut self, id: RequestId) {
        if self.pending.give_up(id) {
            self.stats.timed_out = self.stats.timed_out.saturating_add(1);
            self.send_cancel(id);
        }
    }

    /// Whether [`handle_chunk`](Self::handle_chunk) would take a chunk.
    pub fn wants_input(&self) -> bool {
        matches!(self.state, State::Open | State::Finishing) && self.reader.wants_input()
    }

    /// Takes a received chunk, or leaves it if no input is [wanted](Self::wants_input).
    pub fn handle_chunk(&mut self, chunk: &mut Bytes) {
        if self.wants_input() {
            self.reader.handle_chunk(chunk);
        }
    }

    /// Handles the end of the peer's half of the stream.
    pub fn handle_eof(&mut self) {
        self.reader.handle_eof();
    }

    /// Handles the loss of the stream. Drops queued output; responses that were received before can still be taken.
    pub fn handle_lost(&mut self) {
        self.reader.handle_eof();
        self.end(State::Over);
    }

    /// Returns a request that has ended, and its outcome. `None` if there is none: more input or time is needed.
    #[must_use]
    #[doc(alias = "poll_response")]
    pub fn poll_answer(&mut self) -> Option<Answer> {
        let response = self.next_response();
        if response.is_some() {
            return response;
        }
        if matches!(self.state, State::Over | State::Failed(_)) {
            let id = self.pending.lose_first()?;
            return Some(Answer { id, outcome: Outcome::Lost });
        }
        let id = self.pending.expire(self.now)?;
        self.stats.timed_out = self.stats.timed_out.saturating_add(1);
        self.send_cancel(id);
        Some(Answer { id, outcome: Outcome::TimedOut })
    }

    /// Returns the rule that the peer broke, if any. The stream must then be reset.
    pub fn failure(&self) -> Option<Error> {
        if let State::Failed(error) = self.state { Some(error) } else { None }
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.pending.next_deadline()
    }

    /// Updates the time. [`poll_answer`](Self::poll_answer) then returns the requests that have timed out.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.now = self.now.max(now);
    }

    /// Returns the next contiguous bytes to write; empty if there are none.
    pub fn peek_transmit(&self) -> &[u8] {
        self.queue.peek()
    }

    /// Returns the same bytes without copying, if they belong to a long, shared body.
    pub fn peek_shared(&self) -> Option<Bytes> {
        self.queue.peek_shared()
    }

    /// Reports that the stream has taken `len` bytes of [`peek_transmit`](Self::peek_transmit).
    pub fn transmitted(&mut self, len: usize) {
        self.queue.transmitted(len);
        self.update_gate();
    }

    /// Whether [`peek_transmit`](Self::peek_transmit) returns any bytes.
    pub fn wants_transmit(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Accepts no more requests. Earlier ones are still sent and answered, but the peer is no longer told about
    /// cancellations.
    pub fn finish(&mut self) {
        if self.state == State::Open {
            self.state = State::Finishing;
        }
    }

    /// Whether nothing is left to send, so that this end's half of the stream can be finished.
    pub fn is_finished(&self) -> bool {
        self.state != State::Open && self.queue.is_empty()
    }

    /// Returns the requests in progress, and the counters of their results.
    pub fn stats(&self) -> ClientStats {
        let level = self.queue.level();
        ClientStats {
            pending: self.pending.len(),
            waiting: self.waiting.len(),
            queued_messages: level.messages,
            queued_bytes: level.bytes,
            ..self.stats
        }
    }

    /// Bytes of memory that messages occupy.
    pub fn memory_used(&self) -> usize {
        self.queue.memory_used().saturating_add(self.reader.memory_used())
    }

    fn try_request(
        &mut self,
        ticket: Option<Ticket>,
        now: Instant,
        body: Payload<'_>,
        timeout: Duration,
        context: Option<TraceContext>,
    ) -> Result<RequestId, RequestError> {
        if self.state != State::Open {
            return Err(RequestError::Closed);
        }

        let len = body.as_bytes().len();
        let max = self.max_message_len;
        if len > max {
            return Err(RequestError::TooLong(TooLong { len, max }));
        }
        if !self.has_room() || !self.waiting.is_first(ticket) {
            return Err(RequestError::Full);
        }

        self.now = self.now.max(now);
        let id = self.pending.add(self.now.saturating_add(timeout));
        if let Some(context) = context {
            self.queue.push(Head::new(Kind::Context, id).as_bytes(), Payload::Copied(&context.to_bytes()));
        }
        self.queue.push(Head::new(Kind::Request, id).as_bytes(), body);
        self.update_gate();
        Ok(id)
    }

    fn has_room(&self) -> bool {
        self.gate.is_open() && self.pending.has_room()
    }

    /// Returns the next response to a pending request from the input.
    fn next_response(&mut self) -> Option<Answer> {
        while !matches!(self.state, State::Failed(_)) {
            let frame = match self.reader.next() {
                Ok(Some(frame)) => frame,
                Ok(None) => {
                    if self.reader.is_ended() {
                        self.end(State::Over);
                    }
                    return None;
                }
                Err(error) => {
                    self.fail(error);
                    return None;
                }
            };
            let (id, outcome) = match frame {
                Frame::Part(id, part) if self.arriving.is_some() => match self.append(id, &part) {
                    Ok(()) => continue,
                    Err(refused) => (id, refused),
                },
                Frame::Response(id, body) => (id, self.complete(id, body)),
                Frame::Error(id, _) if (SHED..GO_AWAY).contains(&id.0) => {
                    self.last_shed = Some(RequestId(id.0.saturating_sub(SHED)));
                    continue;
                }
                Frame::Error(id, reason) => {
                    self.take_parts(id);
                    self.first_unhandled = self.first_unhandled.or(id.0.checked_sub(GO_AWAY).map(RequestId));
                    (id, Outcome::Refused(reason))
                }
                Frame::Request(..) | Frame::Cancel(_) | Frame::Context(..) | Frame::Part(..) => {
                    self.fail(Error::UnexpectedKind(frame.kind()));
                    return None;
                }
            };
            let count = match self.pending.answer(id) {
                Match::Pending => {
                    self.stats.answers = self.stats.answers.saturating_add(1);
                    return Some(Answer { id, outcome });
                }
                Match::Late => &mut self.stats.late,
                Match::Duplicate => &mut self.stats.duplicate,
                Match::Unknown => &mut self.stats.unknown,
            };
            *count = count.saturating_add(1);
        }
        None
    }

    /// Keeps a part of an awaited response. Fails with the request's outcome if that becomes too long.
    fn append(&mut self, id: RequestId, part: &[u8]) -> Result<(), Outcome> {
        if let Some(arriving) = &mut self.arriving
            && self.pending.contains(id)
            && !arriving.append(id, part)
        {
            self.send_cancel(id);
            return Err(Outcome::Refused(TOO_LONG_REASON.into()));
        }
        Ok(())
    }

    /// Joins the body of a response to the parts before it.
    fn complete(&mut self, id: RequestId, last: Bytes) -> Outcome {
        if !self.arriving.as_ref().is_some_and(|arriving| arriving.contains(id)) {
            return Outcome::Response(last);
        }
        match self.append(id, &last) {
            Ok(()) => Outcome::Response(self.take_parts(id).unwrap_or_default()),
            Err(refused) => refused,
        }
    }

    fn take_parts(&mut self, id: RequestId) -> Option<Bytes> {
        self.arriving.as_mut()?.take(id)
    }

    fn send_cancel(&mut self, id: RequestId) {
        self.take_parts(id);
        if self.state == State::Open {
            self.queue.push(Head::new(Kind::Cancel, id).as_bytes(), Payload::Copied(&[]));
            self.update_gate();
        }
    }

    /// A stream that was lost inside a response is no violation.
    fn fail(&mut self, error: Error) {
        let state = if self.state == State::Over { State::Over } else { State::Failed(error) };
        self.end(state);
        self.reader.discard();
    }

    fn end(&mut self, state: State) {
        self.state = state;
        self.queue.clear();
        self.update_gate();
    }

    fn update_gate(&mut self) {
        let level = self.queue.level();
        self.gate.update(level.messages, level.bytes);
    }
}
