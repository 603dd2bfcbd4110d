//! One inbound stream: the requests that wait for the application, and those that it has taken.

use alloc::collections::VecDeque;
use core::{mem, time::Duration};

use bytes::Bytes;

use super::{
    Changes, Ending, Load, Step, StreamKey, Wake,
    budget::{Reservation, Room},
    wire::{Event, Wire},
};
use crate::{
    Instant,
    channel::Payload,
    collections::OrdMap,
    node::MessageCounts,
    requests::rpc::{AnswerError, RequestId, ServerStats},
    trace::TraceContext,
};

/// The reason sent for requests that are unanswered when this end is closed.
const CLOSED: &str = "no more requests are answered";

/// The requests and responses on one inbound stream. Created by [`Scheduler::admit`](super::Scheduler::admit).
///
/// | state of a request | until |
/// |---|---|
/// | unread, or held by the [`Server`](crate::requests::rpc::Server) | there is room |
/// | waiting, in order of arrival | the application [takes](Self::take_request) it, or the peer cancels it |
/// | taken | it is answered, refused or cancelled, or the stream ends |
///
/// Call [`settle`](Self::settle) after any other calls that take `&mut self`, including [`end`](Self::end).
#[derive(Debug)]
pub struct RequestStream {
    key: StreamKey,
    wire: Wire,
    waiting: VecDeque<Waiting>,
    waiting_bytes: usize,
    /// The number of the newest waiting requests that have not been checked against the rates. `None` without rates.
    unchecked: Option<usize>,
    /// Covers the waiting requests and, in an exchange, the one that is arriving.
    reservation: Reservation,
    taken: OrdMap<RequestId, Taken>,
    /// The application has taken no request from this one on.
    first_untaken: RequestId,
    /// Whether new requests are refused.
    is_going_away: bool,
    /// The scheduler was told that a request waits.
    is_announced: bool,
    /// The scheduler was told that this stream waits for the common budget.
    is_stalled: bool,
    /// The stream must be woken when there is something to send.
    is_idle: bool,
    /// The stream must be woken when there is room for input.
    waits_for_room: bool,
    ending: Option<Ending>,
    /// Requests and responses that are not yet in the totals of the peer.
    pub(crate) uncounted: MessageCounts,
    /// The time of the following calls, for an owner that wants to know how long requests wait.
    pub(crate) now: Instant,
    /// The age of a request that its caller has given up after it had mostly waited, and that was next or taken.
    pub(crate) abandoned: Option<Duration>,
}

#[derive(Debug)]
struct Waiting {
    id: RequestId,
    body: Bytes,
    arrived: Instant,
}

#[derive(Debug)]
struct Taken {
    arrived: Instant,
    waited: Duration,
}

impl RequestStream {
    pub(super) fn new(key: StreamKey, wire: Wire, reservation: Reservation) -> Self {
        Self {
            key,
            wire,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            unchecked: None,
            reservation,
            taken: OrdMap::new(),
            first_untaken: RequestId(0),
            is_going_away: false,
            is_announced: false,
            is_stalled: false,
            is_idle: false,
            waits_for_room: false,
            ending: None,
            uncounted: MessageCounts::default(),
            now: Instant::EPOCH,
            abandoned: None,
        }
    }

    /// Returns the key by which the scheduler knows the stream.
    pub fn key(&self) -> StreamKey {
        self.key
    }

    /// Processes input as far as there is room, updates the budgets and reports whom to wake.
    pub fn settle(&mut self, wake: &mut dyn FnMut(Wake)) -> Changes {
        // The decisions below share one reading of the budgets. Otherwise a refund on another thread could leave a
        // request held without the stream being reported as stalled.
        let mut room = self.update_reservation();
        while self.ending.is_none() {
            match self.wire.poll_event(self.now, room == Room::Available) {
                Some(Event::Request(id, ..)) if self.is_going_away => _ = self.wire.refuse(id, CLOSED),
                Some(Event::Request(id, body, arrived)) => {
                    self.waiting_bytes = self.waiting_bytes.saturating_add(body.len());
                    self.waiting.push_back(Waiting { id, body, arrived });
                    self.uncounted.add(MessageCounts::received(1));
                    self.unchecked = self.unchecked.map(|count| count.saturating_add(1));
                }
                Some(Event::Cancelled(id)) => self.cancel(id, wake),
                Some(Event::End(ending)) => self.end(ending, wake),
                None => break,
            }
            room = self.update_reservation();
        }
        if self.ending.is_some()
            || self.has_unchecked()
            || (self.is_idle && (self.wire.wants_transmit() || self.wire.is_finished()))
            || (self.waits_for_room && self.wire.wants_input(room == Room::Available))
        {
            wake(Wake::Stream);
        }
        let is_stalled = self.ending.is_none() && room == Room::TotalFull;
        Changes {
            has_request: self.checked() > 0 && !mem::replace(&mut self.is_announced, true),
            is_stalled: is_stalled && !mem::replace(&mut self.is_stalled, true),
            frees_peer: self.reservation.take_frees_peer(),
        }
    }

    /// Records that [`Scheduler::next_to_resume`](super::Scheduler::next_to_resume) has returned this stream.
    pub fn resume(&mut self) {
        self.is_stalled = false;
    }

    /// Returns the next step. Call before every read, after writing as much as the stream accepts.
    ///
    /// `blocked_at` is the current time if output is left, and `None` if all was written.
    pub fn next_step(&mut self, blocked_at: Option<Instant>) -> Step {
        self.wire.update_write_deadline(blocked_at);
        if let Some(ending) = self.ending.or(self.wire.is_finished().then_some(Ending::Finished)) {
            return Step::End(ending);
        }
        self.is_idle = blocked_at.is_none();
        self.waits_for_room = !self.wire.wants_input(self.reservation.room() == Room::Available);
        if let Wire::Exchange(exchange) = &mut self.wire {
            exchange.has_waited |= self.waits_for_room;
        }
        if self.waits_for_room { Step::Wait } else { Step::Read }
    }

    /// Takes the chunk that [`Step::Read`] asked for.
    pub fn handle_chunk(&mut self, chunk: &mut Bytes) {
        self.wire.handle_chunk(chunk);
    }

    /// Handles a read that returned the end of the stream.
    pub fn handle_eof(&mut self) {
        self.wire.handle_eof();
    }

    /// Returns when [`handle_timeout`](Self::handle_timeout) is due. Only exchanges have deadlines.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.wire.poll_timeout()
    }

    /// Refuses an exchange whose peer has exceeded [`Limits::read_timeout`](super::Limits::read_timeout).
    pub fn handle_timeout(&mut self, now: Instant) {
        self.wire.handle_timeout(now);
    }

    /// Whether there are bytes to write.
    pub fn wants_transmit(&self) -> bool {
        self.wire.wants_transmit()
    }

    /// Returns the next contiguous bytes to write; empty if there are none.
    pub fn peek_transmit(&self) -> &[u8] {
        self.wire.peek_transmit()
    }

    /// Returns the same bytes without copying, if they belong to a long, shared response.
    pub fn peek_shared(&self) -> Option<Bytes> {
        self.wire.peek_shared()
    }

    /// Reports that `len` bytes of [`peek_transmit`](Self::peek_transmit) were written.
    pub fn transmitted(&mut self, len: usize) {
        self.wire.transmitted(len);
    }

    /// Takes the oldest request when it is this stream's [turn](super::Scheduler::next_turn).
    ///
    /// `None` if it was cancelled meanwhile. The request of an exchange has the number 0.
    pub fn take_request(&mut self) -> Option<(RequestId, Bytes)> {
        self.is_announced = false;
        if self.checked() == 0 {
            return None;
        }
        let Waiting { id, body, arrived } = self.waiting.pop_front()?;
        self.waiting_bytes = self.waiting_bytes.saturating_sub(body.len());
        self.taken.insert(id, Taken { arrived, waited: self.now.saturating_duration_since(arrived) });
        self.first_untaken = RequestId(id.0.saturating_add(1));
        Some((id, body))
    }

    /// Whether a request was taken and the peer still awaits its response.
    pub fn is_awaited(&self, id: RequestId) -> bool {
        self.taken.contains_key(&id)
    }

    /// Queues the response to a request that was taken.
    ///
    /// # Errors
    /// The response is too long, or is not awaited. The state is unchanged.
    pub fn respond<'m>(&mut self, id: RequestId, body: impl Into<Payload<'m>>) -> Result<(), AnswerError> {
        self.answer(id, |wire| wire.respond(id, body.into()))?;
        self.uncounted.add(MessageCounts::sent(1));
        Ok(())
    }

    /// Refuses a request that was taken. An exchange ends with [`Ending::Refused`], and the reason is not sent.
    ///
    /// # Errors
    /// The reason is too long, or no response is awaited. The state is unchanged.
    pub fn refuse(&mut self, id: RequestId, reason: &str, wake: &mut dyn FnMut(Wake)) -> Result<(), AnswerError> {
        if let Some(ending) = self.answer(id, |wire| wire.refuse(id, reason))? {
            self.end(ending, wake);
        }
        Ok(())
    }

    /// Stops reading and answering: drops waiting requests and cancels taken ones. The first call sets the ending.
    pub fn end(&mut self, ending: Ending, wake: &mut dyn FnMut(Wake)) {
        self.ending.get_or_insert(ending);
        // No short response will have to pass them.
        while self.has_parts() {
            self.queue_part();
        }
        for id in mem::take(&mut self.taken).keys() {
            wake(Wake::Cancelled(*id));
        }
        self.waiting = VecDeque::new();
        self.waiting_bytes = 0;
        self.unchecked = self.unchecked.map(|_| 0);
        wake(Wake::Stream);
    }

    /// Refuses every waiting or taken request, and ends the stream.
    pub fn close(&mut self, wake: &mut dyn FnMut(Wake)) {
        let mut ending = Ending::Closed;
        for id in self.taken.keys().chain(self.waiting.iter().map(|waiting| &waiting.id)) {
            if let Ok(Some(reset)) = self.wire.refuse(*id, CLOSED) {
                ending = reset;
            }
        }
        self.end(ending, wake);
    }

    /// Returns how the stream ends, once that is decided.
    pub fn ending(&self) -> Option<Ending> {
        self.ending
    }

    /// Returns the counters. Only taken requests count as being answered. An exchange counts only those and waiting
    /// ones.
    pub fn stats(&self) -> ServerStats {
        let stats = self.wire.stats();
        ServerStats { answering: self.taken.len(), waiting: stats.waiting.saturating_add(self.waiting.len()), ..stats }
    }

    /// Refuses all requests that the application has not taken, and tells the peer that it can send them again.
    pub(crate) fn go_away(&mut self, wake: &mut dyn FnMut(Wake)) {
        if self.ending.is_some() || mem::replace(&mut self.is_going_away, true) {
            return;
        }
        let Wire::Multiplexed(server) = &mut self.wire else {
            if self.is_turned_away() {
                self.end(Ending::Refused, wake);
            }
            return;
        };

        server.go_away(self.first_untaken);
        while let Some(id) = self.remove_waiting(0) {
            // Fails only if the stream has.
            let _ = self.wire.refuse(id, CLOSED);
        }
    }

    /// Whether the peer can send further requests, and has not been told to stop.
    pub(crate) fn takes_more(&self) -> bool {
        matches!(self.wire, Wire::Multiplexed(_)) && !self.is_going_away && self.ending.is_none()
    }

    pub(crate) fn is_going_away(&self) -> bool {
        self.is_going_away
    }

    /// Whether [`go_away`](Self::go_away) came before the application took any request of the stream.
    pub(crate) fn is_turned_away(&self) -> bool {
        self.is_going_away && self.first_untaken == RequestId(0)
    }

    /// Gives the response of an exchange another limit than its request.
    pub(crate) fn set_max_response_len(&mut self, len: usize) {
        if let Wire::Exchange(exchange) = &mut self.wire {
            exchange.responder.set_max_response_len(len);
        }
    }

    fn answer<T>(
        &mut self,
        id: RequestId,
        queue: impl FnOnce(&mut Wire) -> Result<T, AnswerError>,
    ) -> Result<T, AnswerError> {
        if !self.is_awaited(id) {
            return Err(AnswerError::NotDue);
        }
        let result = queue(&mut self.wire)?;
        self.taken.remove(&id);
        Ok(result)
    }

    fn update_reservation(&mut self) -> Room {
        let arriving = if self.ending.is_none() { self.wire.announced() } else { 0 };
        self.reservation.resize(self.waiting_bytes.saturating_add(arriving));
        self.reservation.room()
    }

    fn cancel(&mut self, id: RequestId, wake: &mut dyn FnMut(Wake)) {
        self.note_abandoned(id);
        if self.taken.remove(&id).is_some() {
            wake(Wake::Cancelled(id));
        } else if let Some(index) = self.waiting.iter().position(|waiting| waiting.id == id) {
            self.remove_waiting(index);
        }
    }

    fn note_abandoned(&mut self, id: RequestId) {
        let age = |arrived| self.now.saturating_duration_since(arrived);
        let abandoned = match self.taken.get(&id) {
            Some(taken) => Some(age(taken.arrived)).filter(|age| taken.waited.saturating_mul(2) >= *age),
            None => self.waiting.front().filter(|first| first.id == id).map(|first| age(first.arrived)),
        };
        self.abandoned = abandoned.or(self.abandoned);
    }

    fn remove_waiting(&mut self, index: usize) -> Option<RequestId> {
        if index >= self.checked() {
            self.pass();
        }
        let Waiting { id, body, .. } = self.waiting.remove(index)?;
        self.waiting_bytes = self.waiting_bytes.saturating_sub(body.len());
        Some(id)
    }

    /// The number of waiting requests that the application can take.
    fn checked(&self) -> usize {
        self.waiting.len().saturating_sub(self.unchecked.unwrap_or(0))
    }
}

/// For [`Requests`](crate::requests::Requests), which keeps the accounts of all streams.
impl RequestStream {
    /// Returns the memory that the stream's requests and responses occupy.
    #[inline]
    pub(crate) fn load(&self) -> Load {
        let (held, arriving) = if self.ending.is_none() { self.wire.received_bytes() } else { (0, 0) };
        Load { waiting: self.waiting_bytes.saturating_add(held), arriving, unsent: self.wire.unsent_bytes() }
    }

    /// Whether a read can add to that.
    #[inline]
    pub(crate) fn expects_requests(&self) -> bool {
        self.wire.expects_requests()
    }

    /// Returns the length that the arriving request of an exchange can reach. `None` for a multiplexed stream.
    #[inline]
    pub(crate) fn announced(&self) -> Option<usize> {
        matches!(self.wire, Wire::Exchange(_)).then(|| self.wire.announced())
    }

    /// Records that the stream is not read for lack of room, which is not the peer's fault.
    pub(crate) fn excuse_delay(&mut self) {
        if let Wire::Exchange(exchange) = &mut self.wire {
            exchange.has_waited = true;
        }
    }

    /// Returns when the oldest waiting request has arrived.
    #[inline]
    pub(crate) fn oldest_arrival(&self) -> Option<Instant> {
        self.waiting.front().map(|waiting| waiting.arrived)
    }

    /// Refuses the oldest waiting request as not handled. An exchange ends with [`Ending::Refused`].
    pub(crate) fn refuse_oldest(&mut self, reason: &str, wake: &mut dyn FnMut(Wake)) {
        let Some(id) = self.remove_waiting(0) else { return };
        if let Wire::Multiplexed(server) = &mut self.wire {
            server.announce_shedding(id);
        }
        if let Ok(Some(ending)) = self.wire.refuse(id, reason) {
            self.end(ending, wake);
        }
    }

    /// Records that the peer has reset the stream, which is how the caller of an exchange gives up.
    pub(crate) fn handle_reset(&mut self) {
        if let Wire::Exchange(_) = self.wire {
            self.note_abandoned(RequestId(0));
        }
    }

    /// Drops all responses. The stream ends with [`Ending::Refused`], so that a part does not pass for a whole one.
    pub(crate) fn discard_output(&mut self, wake: &mut dyn FnMut(Wake)) {
        self.wire.discard_output();
        self.ending = Some(Ending::Refused);
        self.end(Ending::Refused, wake);
    }
}

/// For [`Requests`](crate::requests::Requests), on a multiplexed stream.
impl RequestStream {
    /// Sets whether each new request waits for [`pass`](Self::pass) or [`turn_away`](Self::turn_away).
    #[inline]
    pub(crate) fn set_checked(&mut self, is_checked: bool) {
        self.unchecked = is_checked.then(|| self.unchecked.unwrap_or(0));
    }

    pub(crate) fn has_unchecked(&self) -> bool {
        self.unchecked > Some(0)
    }

    /// Lets the application take the oldest unchecked request.
    pub(crate) fn pass(&mut self) {
        self.unchecked = self.unchecked.map(|count| count.saturating_sub(1));
    }

    /// Refuses the oldest unchecked request.
    pub(crate) fn turn_away(&mut self, reason: &str) {
        // Fails only if the stream has.
        if let Some(id) = self.remove_waiting(self.checked()) {
            let _ = self.wire.refuse(id, reason);
        }
    }

    pub(crate) fn use_parts(&mut self, max_response_len: usize) {
        if let Wire::Multiplexed(server) = &mut self.wire {
            server.use_parts(max_response_len);
        }
    }

    pub(crate) fn has_parts(&self) -> bool {
        matches!(&self.wire, Wire::Multiplexed(server) if server.long_responses() > 0)
    }

    pub(crate) fn queue_part(&mut self) {
        if let Wire::Multiplexed(server) = &mut self.wire {
            server.queue_part();
        }
    }

    /// Gives up the responses of which more than `len` bytes are left. Returns their number.
    pub(crate) fn drop_parts(&mut self, len: usize, reason: &str) -> usize {
        if let Wire::Multiplexed(server) = &mut self.wire { server.drop_parts(len, reason) } else { 0 }
    }

    pub(crate) fn accept_contexts(&mut self) {
        if let Wire::Multiplexed(server) = &mut self.wire {
            server.accept_contexts();
        }
    }

    pub(crate) fn context(&self, id: RequestId) -> Option<TraceContext> {
        if let Wire::Multiplexed(server) = &self.wire { server.context(id) } else { None }
    }
}
