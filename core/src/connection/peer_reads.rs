//! Asks the peer which of its streams wait for data from this end.
//!
//! A shutdown cannot see whether its caller is done with an unfinished stream. If the peer waits, a close cuts off a call.

use alloc::vec::Vec;
use core::{mem, slice, time::Duration};

use super::{Connection, ReadError, StreamId, codes::stream::NO_ERROR, negotiation::READS};
use crate::Instant;

/// Longest response in bytes, which is 256 stream ids. Stops either end from filling the other's memory.
pub(super) const MAX_RESPONSE_LEN: usize = 1024;
/// Time between two queries.
const INTERVAL: Duration = Duration::from_millis(250);
/// How long a response holds while the next query is unanswered.
const MAX_AGE: Duration = Duration::from_secs(2);

/// The peer's latest response, and the query for the next.
#[derive(Clone, Default, Debug)]
#[doc(hidden)]
pub struct PeerReads {
    query: Option<StreamId>,
    received: Vec<u8>,
    response: Option<Vec<u8>>,
    asked_at: Option<Instant>,
}

impl PeerReads {
    /// Reads what has arrived of a response, and asks again if that is due. Call it regularly.
    pub fn update(&mut self, connection: &mut Connection, now: Instant) {
        if let Some(query) = self.query {
            if self.asked_at.is_some_and(|at| at.saturating_add(MAX_AGE) <= now) {
                self.response = None;
            }
            return self.read(connection, query);
        }

        let can_answer = connection.secured.as_ref().is_some_and(|secured| secured.takes_receipts);
        if can_answer && self.asked_at.is_none_or(|at| at.saturating_add(INTERVAL) <= now) {
            self.asked_at = Some(now);
            self.query = connection.open(now, slice::from_ref(READS)).ok();
        }
    }

    /// False only if the peer has said that it does not wait for a stream that it has opened.
    pub fn may_await(&self, stream: StreamId) -> bool {
        let id = stream.get().to_be_bytes();
        self.response.as_ref().is_none_or(|ids| ids.chunks(id.len()).any(|other| other == id))
    }

    fn read(&mut self, connection: &mut Connection, query: StreamId) {
        let mut stream = connection.stream(query);
        let is_whole = loop {
            match stream.read_chunk(MAX_RESPONSE_LEN) {
                Ok(Some(chunk)) if self.received.len().saturating_add(chunk.len()) <= MAX_RESPONSE_LEN => {
                    self.received.extend_from_slice(&chunk);
                }
                Err(ReadError::Blocked) => return,
                end => break matches!(end, Ok(None)),
            }
        };
        stream.reset(NO_ERROR);

        let received = mem::take(&mut self.received);
        self.query = None;
        self.response = is_whole.then_some(received);
    }
}
