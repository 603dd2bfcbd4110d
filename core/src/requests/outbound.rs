//! One stream on which this end sends requests: many, or a single exchange.

use alloc::boxed::Box;
use core::{mem, task::Poll};

use bytes::Bytes;

use super::{
    error::{Refusal, RequestError, Violation},
    event::OutboundId,
    setup::CHUNKS_PER_TURN,
    sharing::{READY, Sharing},
};
use crate::{
    PeerId,
    channel::{message, transmit::Source},
    collections::OrdMap,
    connection::{
        ReadError, RefuseReason,
        codes::stream::{DISCARDED, NO_ERROR, NOT_HANDLED, PROTOCOL_VIOLATION, RESOURCE_LIMIT, SHED},
    },
    machine::{Io, Obstacle},
    node::DialFailure,
    requests::rpc::{
        Answer, Client, Outcome, PART_LEN, RequestId,
        exchange::{self, Requester},
    },
    stream_id::StreamId,
};

/// Takes a request that has left its stream.
pub(super) type Finish<'a> = &'a mut dyn FnMut(OutboundId, Attempt);

/// How one attempt to send a request has ended.
#[derive(Clone)]
pub(super) enum Attempt {
    Ended(Result<Bytes, RequestError>),
    /// The peer has certainly not handled the request, so it can be sent again.
    TurnedAway(Obstacle),
}

impl Attempt {
    /// Judges the requests of a stream that has failed before their responses.
    fn of_failure(io: &mut Io<'_>, (peer, stream): (PeerId, StreamId), error: &ReadError) -> Self {
        let is_unhandled = io.transport.is_unhandled(stream);
        match (reset_code(error), error) {
            (Some(NOT_HANDLED), _) => Self::TurnedAway(Obstacle::PeerLeaving),
            (Some(SHED), _) => Self::TurnedAway(Obstacle::PeerOverloaded),
            (Some(DISCARDED), _) => Self::Ended(Err(RequestError::Refused { peer, why: Refusal::Reset(DISCARDED) })),
            (_, ReadError::Refused(RefuseReason::Unsupported)) => Self::Ended(Err(RequestError::Unsupported { peer })),
            (Some(RESOURCE_LIMIT), _) if is_unhandled => Self::TurnedAway(Obstacle::PeerStreams),
            _ if is_unhandled => Self::TurnedAway(Obstacle::PeerLeaving),
            (_, ReadError::ConnectionLost(reason)) if reason.is_denial() => {
                let cause = Box::new(DialFailure::Closed(reason.clone()));
                Self::Ended(Err(RequestError::CannotConnect { peer, cause, is_in_doubt: true }))
            }
            _ => Self::lost(peer),
        }
    }

    fn lost(peer: PeerId) -> Self {
        Self::Ended(Err(RequestError::Lost { peer }))
    }
}

/// What a stream needs after its turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Wait,
    /// It has more to read.
    Turn,
    /// It has ended: give it up, with this code for a reset.
    Release(Option<u32>),
}

/// A stream that many requests share.
pub(super) struct Multiplexed {
    pub(super) client: Client,
    pub(super) calls: OrdMap<RequestId, OutboundId>,
    /// Whether the peer understands trace contexts. `None` until the version is agreed.
    pub(super) takes_contexts: Option<bool>,
    /// Requests that are not yet in the totals of the peer.
    pub(super) uncounted: u64,
    /// Set if the stream stands in for exchanges.
    pub(super) sharing: Option<Sharing>,
}

impl Multiplexed {
    pub(super) fn new(client: Client, takes_contexts: Option<bool>) -> Self {
        Self { client, calls: OrdMap::new(), takes_contexts, uncounted: 0, sharing: None }
    }

    /// Writes requests and reads responses. A stream that is not current ends once it is idle.
    pub(super) fn drive(
        &mut self,
        io: &mut Io<'_>,
        (peer, stream): (PeerId, StreamId),
        is_current: bool,
        finish: Finish<'_>,
    ) -> Next {
        if let Some(sharing) = self.sharing.as_mut().filter(|sharing| !sharing.is_ready) {
            match io.transport.poll_read(stream, READY.len()) {
                Poll::Ready(Ok(first)) if first == READY => sharing.is_ready = true,
                Poll::Pending if is_current => return Next::Wait,
                _ => return Next::Release(Some(NO_ERROR)),
            }
        }

        // After a failed write, earlier responses can still be read. The read after them reports how the stream ended.
        let _ = self.client.write_to(io.transport, stream);
        let mut next = Next::Turn;
        for _ in 0..CHUNKS_PER_TURN {
            match io.transport.poll_read_chunk(stream) {
                Poll::Ready(Ok(Some(mut chunk))) => self.client.handle_chunk(&mut chunk),
                Poll::Ready(end) => {
                    let rest = match end {
                        // A peer that is short of memory also resets a stream whose first requests it has taken.
                        Err(error) if reset_code(&error) != Some(RESOURCE_LIMIT) => {
                            Attempt::of_failure(io, (peer, stream), &error)
                        }
                        _ => Attempt::lost(peer),
                    };
                    self.client.handle_lost();
                    self.deliver(peer, Some(&rest), finish);
                    // Giving the stream up makes the peer cancel the requests that it has received.
                    return Next::Release(None);
                }
                Poll::Pending => {
                    next = Next::Wait;
                    break;
                }
            }
            self.deliver(peer, None, finish);
            if self.client.failure().is_some() {
                return Next::Release(Some(PROTOCOL_VIOLATION));
            }
        }
        self.deliver(peer, None, finish);
        let is_current = is_current && !self.is_going_away();
        if self.client.write_to(io.transport, stream).is_ready() && !is_current && self.calls.is_empty() {
            io.transport.finish(stream);
            return Next::Release(None);
        }
        next
    }

    /// Whether the peer takes no more requests on this stream.
    pub(super) fn is_going_away(&self) -> bool {
        self.client.first_unhandled().is_some()
    }

    /// Passes on the requests that have ended. `rest` is for those that a failed stream has left without an answer.
    fn deliver(&mut self, peer: PeerId, rest: Option<&Attempt>, finish: Finish<'_>) {
        while let Some(Answer { id, outcome }) = self.client.poll_answer() {
            if let (Some(sharing), Outcome::Response(body)) = (&mut self.sharing, &outcome) {
                sharing.has_long_response = body.len() > PART_LEN;
            }

            let is_unhandled = self.client.first_unhandled().is_some_and(|first| id >= first);
            let failed = |error| Attempt::Ended(Err(error));
            let attempt = match (outcome, self.client.failure()) {
                (Outcome::Response(body), _) => Attempt::Ended(Ok(body)),
                _ if is_unhandled => Attempt::TurnedAway(Obstacle::PeerLeaving),
                (Outcome::Refused(_), _) if self.client.is_shed(id) => Attempt::TurnedAway(Obstacle::PeerOverloaded),
                (Outcome::Refused(reason), _) => {
                    failed(RequestError::Refused { peer, why: Refusal::from_reason(reason) })
                }
                (Outcome::TimedOut, _) => failed(RequestError::TimedOut { peer }),
                (Outcome::Lost, Some(error)) => {
                    failed(RequestError::Violation { peer, error: Violation::Stream(error) })
                }
                (Outcome::Lost, None) => rest.cloned().unwrap_or(Attempt::lost(peer)),
            };
            if let Some(id) = self.calls.remove(&id) {
                finish(id, attempt);
            }
        }
    }
}

/// A stream with one request.
pub(super) struct Exchange {
    pub(super) id: OutboundId,
    requester: Requester,
    /// Whether it exceeds the number of exchanges that every peer accepts.
    is_surplus: bool,
    is_finished: bool,
    has_begun_response: bool,
}

impl Exchange {
    pub(super) fn new(id: OutboundId, requester: Requester, is_surplus: bool) -> Self {
        Self { id, requester, is_surplus, is_finished: false, has_begun_response: false }
    }

    /// Writes the request and reads the response.
    pub(super) fn drive(&mut self, io: &mut Io<'_>, (peer, stream): (PeerId, StreamId), finish: Finish<'_>) -> Next {
        // Errors also show when reading, after any data that arrived earlier.
        if self.requester.write_to(io.transport, stream).is_ready() && !mem::replace(&mut self.is_finished, true) {
            io.transport.finish(stream);
        }
        for _ in 0..CHUNKS_PER_TURN {
            match io.transport.poll_read_joined(stream) {
                Poll::Ready(Ok(Some(mut chunk))) => {
                    self.has_begun_response = true;
                    self.requester.handle_chunk(&mut chunk);
                }
                Poll::Ready(Ok(None)) => self.requester.handle_eof(),
                Poll::Ready(Err(error)) => {
                    finish(self.id, self.after_failure(io, (peer, stream), &error));
                    return Next::Release(None);
                }
                Poll::Pending => return Next::Wait,
            }

            let Some(answer) = self.requester.poll_answer() else { continue };
            let result = answer.map_err(|error| response_error(peer, error));
            if result.is_ok() {
                // If the peer has finished its half, this completes the stream, so that giving it up sends no reset.
                let _ = io.transport.poll_read_chunk(stream);
            }
            let reset = matches!(result, Err(RequestError::Violation { .. })).then_some(PROTOCOL_VIOLATION);
            finish(self.id, Attempt::Ended(result));
            return Next::Release(reset);
        }
        Next::Turn
    }

    fn after_failure(&self, io: &mut Io<'_>, (peer, stream): (PeerId, StreamId), error: &ReadError) -> Attempt {
        // A peer that has begun to answer did not refuse.
        if self.has_begun_response && reset_code(error) != Some(DISCARDED) {
            return Attempt::lost(peer);
        }
        match (Attempt::of_failure(io, (peer, stream), error), reset_code(error)) {
            (Attempt::Ended(_), Some(RESOURCE_LIMIT)) if self.is_surplus => {
                Attempt::TurnedAway(Obstacle::PeerAnswering)
            }
            (Attempt::Ended(_), Some(code)) => {
                Attempt::Ended(Err(RequestError::Refused { peer, why: Refusal::from_reset(code) }))
            }
            (attempt, _) => attempt,
        }
    }
}

fn reset_code(error: &ReadError) -> Option<u32> {
    match error {
        ReadError::Refused(RefuseReason::Reset(code)) | ReadError::Reset(code) => Some(*code),
        _ => None,
    }
}

fn response_error(peer: PeerId, error: exchange::Error) -> RequestError {
    match error {
        exchange::Error::TimedOut => RequestError::TimedOut { peer },
        exchange::Error::Lost
        | exchange::Error::NoMessage
        | exchange::Error::Message(message::Error::UnexpectedEof) => RequestError::Lost { peer },
        error => RequestError::Violation { peer, error: Violation::Exchange(error) },
    }
}
