//! The answering end of a stream of requests.

use bytes::Bytes;

use super::{
    Config, Error, MAX_REASON_LEN, RequestId,
    frame::{Frame, FrameReader, GO_AWAY, Head, Kind, SHED},
    parts::{PART_LEN, Unsent},
};
use crate::{
    Instant,
    channel::{Payload, encoded_queue::EncodedQueue, gate::Gate, message::TooLong},
    collections::{OrdMap, OrdSet},
    trace::TraceContext,
};

/// A request or cancellation of the peer.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[doc(alias = "InboundRequest")]
pub enum Asked {
    /// A request. Answer it with [`respond`](Server::respond) or [`refuse`](Server::refuse).
    Request {
        /// Its number.
        id: RequestId,
        /// The content of the request.
        body: Bytes,
    },
    /// The peer has cancelled a request, which can no longer be answered.
    Cancelled {
        /// The request.
        id: RequestId,
    },
}

/// Why a response was not sent. The state is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
#[doc(alias = "ResponseError")]
pub enum AnswerError {
    /// The response is longer than [`Config::max_message_len`], or the reason longer than [`MAX_REASON_LEN`]. Another
    /// response can still be given.
    #[error(transparent)]
    TooLong(#[from] TooLong),
    /// The request needs no response: it was answered or cancelled, or the stream was lost.
    #[error("the request was answered, cancelled or never made")]
    NotDue,
}

/// Requests in progress, and counters.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct ServerStats {
    /// Requests that the application is answering.
    #[doc(alias = "inbound_requests")]
    pub answering: usize,
    /// Responses that were not completely handed out.
    pub queued_messages: usize,
    /// Bytes of those responses.
    pub queued_bytes: usize,
    /// Requests that are held until others are answered.
    pub waiting: usize,
    /// Requests that the application has taken.
    pub requests: u64,
    /// Requests that the peer cancelled before they were taken or answered.
    pub cancelled: u64,
    /// Cancellations of requests that had been answered or never existed.
    pub unknown_cancels: u64,
}

impl ServerStats {
    /// Adds the counters of two streams.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            answering: self.answering.saturating_add(other.answering),
            queued_messages: self.queued_messages.saturating_add(other.queued_messages),
            queued_bytes: self.queued_bytes.saturating_add(other.queued_bytes),
            waiting: self.waiting.saturating_add(other.waiting),
            requests: self.requests.saturating_add(other.requests),
            cancelled: self.cancelled.saturating_add(other.cancelled),
            unknown_cancels: self.unknown_cancels.saturating_add(other.unknown_cancels),
        }
    }
}

/// The answering end of one stream of requests.
///
/// Input is processed only in [`poll_asked`](Self::poll_asked) and [`poll_cancelled`](Self::poll_cancelled).
///
/// There is no room for another request while [`Config::max_answering`] are being answered or the queue of responses is
/// at its high watermark. Further requests are then held, up to [`Config::max_held`] and [`Config::max_held_bytes`],
/// so that the peer can still cancel any of them and those before them. Beyond that no input is processed, and the
/// stream's window stops the peer.
///
/// A peer that sends requests and does not read the responses therefore costs at most the responses to the requests
/// being answered, beyond the high watermark, and the held requests, plus one request and one chunk beyond their limit.
#[derive(Debug)]
#[doc(alias = "request-response")]
pub struct Server {
    state: State,
    max_message_len: usize,
    max_answering: usize,
    queue: EncodedQueue,
    gate: Gate,
    answering: OrdSet<RequestId>,
    /// The expected number of the next request.
    next: RequestId,
    /// Requests that are held because there was no room, with the time of their arrival.
    held: OrdMap<RequestId, (Bytes, Instant)>,
    held_bytes: usize,
    max_held: usize,
    max_held_bytes: usize,
    /// The contexts of the requests that are held or being answered, and of the next. `None` if none is allowed.
    contexts: Option<OrdMap<RequestId, TraceContext>>,
    /// `None` unless long responses are sent in parts.
    unsent: Option<Unsent>,
    reader: FrameReader,
    stats: ServerStats,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Open,
    /// No more requests will come.
    Ended,
    Failed(Error),
}

/// The result of reading input.
enum Read {
    /// A request was received and is held.
    Held,
    /// A request that is being answered was cancelled.
    Cancelled(RequestId),
}

impl Server {
    /// Creates a server for a stream on which nothing was received. `config` should be [valid](Config::validate).
    pub fn new(config: &Config) -> Self {
        Self {
            state: State::Open,
            max_message_len: config.max_message_len,
            max_answering: config.max_answering,
            queue: config.queue(),
            gate: Gate::new(config.watermarks),
            answering: OrdSet::new(),
            next: RequestId(0),
            held: OrdMap::new(),
            held_bytes: 0,
            max_held: config.max_held,
            max_held_bytes: config.max_held_bytes,
            contexts: None,
            unsent: None,
            reader: FrameReader::new(config.max_message_len),
            stats: ServerStats::default(),
        }
    }

    /// Lets the peer send trace contexts, as version 1.1.0 does.
    pub(crate) fn accept_contexts(&mut self) {
        self.contexts.get_or_insert_default();
    }

    /// Takes only short requests, and sends responses of up to `max_len` bytes in parts. Call it first.
    pub(super) fn use_parts(&mut self, max_len: usize) {
        self.unsent = Some(Unsent::default());
        self.reader = FrameReader::new(PART_LEN);
        self.max_message_len = max_len;
    }

    /// Counts the responses that wait for [`queue_part`](Self::queue_part).
    pub(super) fn long_responses(&self) -> usize {
        self.unsent.as_ref().map_or(0, Unsent::len)
    }

    pub(super) fn queue_part(&mut self) {
        if let Some((kind, id, part)) = self.unsent.as_mut().and_then(Unsent::pop_part) {
            self.queue.push(Head::new(kind, id).as_bytes(), Payload::Shared(&part));
            self.update_gate();
        }
    }

    /// Ends the responses of which more than `len` bytes are left with an error. Returns their number.
    pub(super) fn drop_parts(&mut self, len: usize, reason: &str) -> usize {
        let before = self.long_responses();
        while let Some(id) = self.unsent.as_mut().and_then(|unsent| unsent.pop_longer(len)) {
            self.queue.push(Head::new(Kind::Error, id).as_bytes(), Payload::Copied(reason.as_bytes()));
        }
        self.update_gate();
        before.saturating_sub(self.long_responses())
    }

    /// Drops all responses, also one that was begun. The stream must be reset.
    pub(super) fn discard_output(&mut self) {
        self.queue.clear();
        self.unsent = None;
        self.update_gate();
    }

    /// Returns the bytes of the held requests, and those of the one that is arriving.
    #[inline]
    pub(super) fn received_bytes(&self) -> (usize, usize) {
        (self.held_bytes, self.reader.memory_used())
    }

    /// Returns the bytes of the responses that were not completely handed out.
    #[inline]
    pub(super) fn unsent_bytes(&self) -> usize {
        self.queue.level().bytes.saturating_add(self.unsent.as_ref().map_or(0, Unsent::bytes))
    }

    /// Promises the peer that no request from `first` on is handled. Each must still be refused.
    pub(crate) fn go_away(&mut self, first: RequestId) {
        if self.failure().is_none() {
            let head = Head::new(Kind::Error, RequestId(GO_AWAY.saturating_add(first.0)));
            self.queue.push(head.as_bytes(), Payload::Copied(&[]));
            self.update_gate();
        }
    }

    /// Promises the peer that a request was not handled. Its refusal must follow at once.
    pub(super) fn announce_shedding(&mut self, id: RequestId) {
        if self.failure().is_none() {
            let head = Head::new(Kind::Error, RequestId(SHED.saturating_add(id.0)));
            self.queue.push(head.as_bytes(), Payload::Copied(&[]));
        }
    }

    /// Returns the context of a request that has not ended.
    pub(crate) fn context(&self, id: RequestId) -> Option<TraceContext> {
        self.contexts.as_ref()?.get(&id).copied()
    }

    /// Whether [`handle_chunk`](Self::handle_chunk) would take a chunk.
    pub fn wants_input(&self) -> bool {
        self.state == State::Open && self.can_hold() && self.reader.wants_input()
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

    /// Returns the next request or cancellation. `None` if more input is needed, or a response must be given first.
    #[must_use]
    #[doc(alias = "poll_request")]
    pub fn poll_asked(&mut self) -> Option<Asked> {
        Some(self.poll_dated(Instant::EPOCH, true)?.0)
    }

    /// Returns the next cancelled request, for a caller that has no room for requests.
    ///
    /// Works like [`poll_asked`](Self::poll_asked), but requests stay held. `None` if more input is needed.
    #[must_use]
    pub fn poll_cancelled(&mut self) -> Option<RequestId> {
        let (Asked::Cancelled { id }, _) = self.poll_dated(Instant::EPOCH, false)? else { return None };
        Some(id)
    }

    /// Works like [`poll_asked`](Self::poll_asked), and adds the `now` of the call that has read the request.
    pub(super) fn poll_dated(&mut self, now: Instant, takes_requests: bool) -> Option<(Asked, Instant)> {
        loop {
            if takes_requests
                && self.has_room()
                && let Some((id, (body, arrived))) = self.held.pop_first()
            {
                self.held_bytes = self.held_bytes.saturating_sub(body.len());
                self.answering.insert(id);
                self.stats.requests = self.stats.requests.saturating_add(1);
                return Some((Asked::Request { id, body }, arrived));
            }
            if let Read::Cancelled(id) = self.read(now)? {
                return Some((Asked::Cancelled { id }, now));
            }
        }
    }

    /// Returns the rule that the peer broke, if any. The stream must then be reset.
    pub fn failure(&self) -> Option<Error> {
        if let State::Failed(error) = self.state { Some(error) } else { None }
    }

    /// Answers a request.
    ///
    /// # Errors
    /// The response is too long, or the request needs none.
    pub fn respond<'m>(&mut self, id: RequestId, body: impl Into<Payload<'m>>) -> Result<(), AnswerError> {
        self.answer(Kind::Response, id, body.into(), self.max_message_len)
    }

    /// Refuses to answer a request, with a reason of at most [`MAX_REASON_LEN`] bytes.
    ///
    /// # Errors
    /// The reason is too long, or the request needs no response.
    pub fn refuse(&mut self, id: RequestId, reason: &str) -> Result<(), AnswerError> {
        self.answer(Kind::Error, id, Payload::Copied(reason.as_bytes()), MAX_REASON_LEN)
    }

    /// Returns the next contiguous bytes to write; empty if there are none.
    pub fn peek_transmit(&self) -> &[u8] {
        self.queue.peek()
    }

    /// Returns the same bytes without copying, if they belong to a long, shared body.
    pub fn peek_shared(&self) -> Option<Bytes> {
        self.queue.peek_shared()
    }

    /// Reports that the stream has taken `len` bytes of [`peek_transmit`](Self::peek_transmit). That can make room for
    /// a request: see [`poll_asked`](Self::poll_asked).
    pub fn transmitted(&mut self, len: usize) {
        self.queue.transmitted(len);
        self.update_gate();
    }

    /// Whether [`peek_transmit`](Self::peek_transmit) returns any bytes.
    pub fn wants_transmit(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Whether all requests were answered and all responses handed out after the peer has finished, so that this end's
    /// half of the stream can be finished.
    pub fn is_finished(&self) -> bool {
        self.state == State::Ended && self.held.is_empty() && self.unfinished() == 0 && self.queue.is_empty()
    }

    /// Returns the requests in progress, and the counters.
    pub fn stats(&self) -> ServerStats {
        let level = self.queue.level();
        ServerStats {
            answering: self.answering.len(),
            waiting: self.held.len(),
            queued_messages: level.messages,
            queued_bytes: level.bytes,
            ..self.stats
        }
    }

    /// Bytes of memory that messages occupy.
    pub fn memory_used(&self) -> usize {
        self.queue.memory_used().saturating_add(self.reader.memory_used()).saturating_add(self.held_bytes)
    }

    fn answer(&mut self, kind: Kind, id: RequestId, body: Payload<'_>, max: usize) -> Result<(), AnswerError> {
        if !self.answering.contains(&id) {
            return Err(AnswerError::NotDue);
        }
        let len = body.as_bytes().len();
        if len > max {
            return Err(AnswerError::TooLong(TooLong { len, max }));
        }

        self.answering.remove(&id);
        if let Some(contexts) = &mut self.contexts {
            contexts.remove(&id);
        }
        match &mut self.unsent {
            Some(unsent) if len > PART_LEN => unsent.push(id, body.to_bytes()),
            unsent => {
                self.queue.push(Head::new(kind, id).as_bytes(), body);
                if unsent.as_mut().is_some_and(|unsent| unsent.count_short(len)) {
                    self.queue_part();
                }
            }
        }
        self.update_gate();
        Ok(())
    }

    /// Handles a cancellation. Returns true if the request was being answered.
    fn cancel(&mut self, id: RequestId) -> bool {
        if let Some(contexts) = &mut self.contexts {
            contexts.remove(&id);
        }
        if let Some(unsent) = &mut self.unsent {
            unsent.remove(id);
        }

        let held = self.held.remove(&id);
        self.held_bytes = self.held_bytes.saturating_sub(held.as_ref().map_or(0, |(body, _)| body.len()));
        let is_answered = self.answering.remove(&id);
        let count = match held.is_some() || is_answered {
            true => &mut self.stats.cancelled,
            false => &mut self.stats.unknown_cancels,
        };
        *count = count.saturating_add(1);
        is_answered
    }

    /// Processes input up to the next request or relevant cancellation. `None` if more input is needed, or no more can
    /// be taken.
    fn read(&mut self, now: Instant) -> Option<Read> {
        while self.state == State::Open && self.can_hold() {
            match self.reader.next() {
                Ok(Some(Frame::Cancel(id))) => {
                    if self.cancel(id) {
                        return Some(Read::Cancelled(id));
                    }
                }
                Ok(Some(Frame::Request(id, body))) if id == self.next => {
                    self.next = RequestId(id.0.saturating_add(1));
                    self.held_bytes = self.held_bytes.saturating_add(body.len());
                    self.held.insert(id, (body, now));
                    return Some(Read::Held);
                }
                Ok(Some(Frame::Request(got, _))) => self.fail(Error::UnexpectedNumber { expected: self.next, got }),
                Ok(Some(Frame::Context(id, context))) if self.contexts.is_some() && id == self.next => {
                    if let Some(contexts) = &mut self.contexts {
                        contexts.extend(context.map(|it| (id, it)));
                    }
                }
                Ok(Some(frame)) => self.fail(Error::UnexpectedKind(frame.kind())),
                Ok(None) if self.reader.is_ended() => self.state = State::Ended,
                Ok(None) => return None,
                Err(error) => self.fail(error),
            }
        }
        None
    }

    fn can_hold(&self) -> bool {
        self.held.len() < self.max_held && self.held_bytes < self.max_held_bytes
    }

    fn has_room(&self) -> bool {
        self.unfinished() < self.max_answering && self.gate.is_open()
    }

    /// Counts the requests whose responses are not wholly queued.
    fn unfinished(&self) -> usize {
        self.answering.len().saturating_add(self.long_responses())
    }

    fn fail(&mut self, error: Error) {
        self.state = State::Failed(error);
        self.reader.discard();
        self.queue.clear();
        self.unsent = None;
        self.answering.clear();
        self.held.clear();
        self.held_bytes = 0;
        self.update_gate();
    }

    fn update_gate(&mut self) {
        let level = self.queue.level();
        self.gate.update(level.messages, level.bytes);
    }
}
