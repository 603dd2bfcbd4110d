//! One stream on which this end sends requests: many, or a single exchange.

use core::{mem, task::Poll};

use bytes::Bytes;

use super::{
    error::{Refusal, RequestError, Violation},
    event::OutboundId,
    setup::CHUNKS_PER_TURN,
};
use crate::{
    PeerId,
    channel::{
        message,
        rpc::{
            Answer, Client, Outcome, RequestId,
            exchange::{self, Requester},
        },
        transmit::Source,
    },
    collections::OrdMap,
    connection::{ReadError, RefuseReason, codes::stream::PROTOCOL_VIOLATION},
    machine::Io,
    stream_id::StreamId,
};

/// Takes the result of a request.
pub(super) type Finish<'a> = &'a mut dyn FnMut(OutboundId, Result<Bytes, RequestError>);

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
}

impl Multiplexed {
    /// Writes requests, reads responses and handles timeouts. A stream that is not current ends once it is idle.
    pub(super) fn drive(
        &mut self,
        io: &mut Io<'_>,
        (peer, stream): (PeerId, StreamId),
        is_current: bool,
        finish: Finish<'_>,
    ) -> Next {
        // After a failed write, earlier responses can still be read. The read after them reports how the stream ended.
        let _ = self.client.write_to(io.transport, stream);
        let mut next = Next::Turn;
        for _ in 0..CHUNKS_PER_TURN {
            match io.transport.poll_read_chunk(stream) {
                Poll::Ready(Ok(Some(mut chunk))) => self.client.handle_chunk(&mut chunk),
                Poll::Ready(end) => {
                    self.client.handle_lost();
                    self.deliver(peer, end == Err(ReadError::Refused(RefuseReason::Unsupported)), finish);
                    // Giving the stream up makes the peer cancel the requests that it has received.
                    return Next::Release(None);
                }
                Poll::Pending => {
                    next = Next::Wait;
                    break;
                }
            }
            self.deliver(peer, false, finish);
            if self.client.failure().is_some() {
                return Next::Release(Some(PROTOCOL_VIOLATION));
            }
        }
        self.client.handle_timeout(io.now);
        self.deliver(peer, false, finish);
        if self.client.write_to(io.transport, stream).is_ready() && !is_current && self.calls.is_empty() {
            io.transport.finish(stream);
            return Next::Release(None);
        }
        next
    }

    fn deliver(&mut self, peer: PeerId, is_unsupported: bool, finish: Finish<'_>) {
        while let Some(Answer { id, outcome }) = self.client.poll_answer() {
            let result = match (outcome, self.client.failure()) {
                (Outcome::Response(body), _) => Ok(body),
                (Outcome::Refused(reason), _) => Err(RequestError::Refused { peer, why: Refusal::Reason(reason) }),
                (Outcome::TimedOut, _) => Err(RequestError::TimedOut { peer }),
                (Outcome::Lost, Some(error)) => Err(RequestError::Violation { peer, error: Violation::Stream(error) }),
                (Outcome::Lost, None) if is_unsupported => Err(RequestError::Unsupported { peer }),
                (Outcome::Lost, None) => Err(RequestError::Lost { peer }),
            };
            if let Some(id) = self.calls.remove(&id) {
                finish(id, result);
            }
        }
    }
}

/// A stream with one request.
pub(super) struct Exchange {
    pub(super) id: OutboundId,
    requester: Requester,
    is_finished: bool,
    has_begun_response: bool,
}

impl Exchange {
    pub(super) fn new(id: OutboundId, requester: Requester) -> Self {
        Self { id, requester, is_finished: false, has_begun_response: false }
    }

    /// Writes the request and reads the response.
    pub(super) fn drive(&mut self, io: &mut Io<'_>, (peer, stream): (PeerId, StreamId), finish: Finish<'_>) -> Next {
        // Errors also show when reading, after any data that arrived earlier.
        if self.requester.write_to(io.transport, stream).is_ready() && !mem::replace(&mut self.is_finished, true) {
            io.transport.finish(stream);
        }
        for _ in 0..CHUNKS_PER_TURN {
            let Poll::Ready(read) = io.transport.poll_read_chunk(stream) else { return Next::Wait };
            let Some(result) = self.handle_read(peer, read) else { continue };
            if result.is_ok() {
                // If the peer has finished its half, this completes the stream, so that giving it up sends no reset.
                let _ = io.transport.poll_read_chunk(stream);
            }
            let reset = matches!(result, Err(RequestError::Violation { .. })).then_some(PROTOCOL_VIOLATION);
            finish(self.id, result);
            return Next::Release(reset);
        }
        Next::Turn
    }

    fn handle_read(
        &mut self,
        peer: PeerId,
        read: Result<Option<Bytes>, ReadError>,
    ) -> Option<Result<Bytes, RequestError>> {
        let error = match read {
            Ok(chunk) => {
                self.has_begun_response |= chunk.is_some();
                match chunk {
                    Some(mut chunk) => self.requester.handle_chunk(&mut chunk),
                    None => self.requester.handle_eof(),
                }
                return Some(self.requester.poll_answer()?.map_err(|error| response_error(peer, error)));
            }
            // A peer that has begun to answer did not refuse.
            Err(_) if self.has_begun_response => RequestError::Lost { peer },
            Err(ReadError::Refused(RefuseReason::Unsupported)) => RequestError::Unsupported { peer },
            Err(ReadError::Refused(RefuseReason::Reset(code)) | ReadError::Reset(code)) => {
                RequestError::Refused { peer, why: Refusal::from_reset(code) }
            }
            Err(_) => RequestError::Lost { peer },
        };
        Some(Err(error))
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
