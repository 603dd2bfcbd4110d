//! The two ends of a stream of identify or identify push.

use alloc::{boxed::Box, vec::Vec};

use bytes::Bytes;

use super::Failure;
use crate::{
    Connection, Instant,
    connection::{ReadError, RefuseReason, Stream, StreamId, WriteError},
    protocol::identify::{Dialer, Error, Listener, PushOutcome, Received, TIMEOUT, Ticket},
};

/// Sends this node's description, and waits for the peer to end the stream.
#[derive(Debug, Default)]
pub(super) struct InfoSender {
    state: SendState,
    pub(super) deadline: Option<Instant>,
}

#[derive(Debug, Default)]
enum SendState {
    #[default]
    Undescribed,
    Undescribable,
    Writing(Bytes),
    Finished,
}

impl InfoSender {
    pub(super) fn set(&mut self, listener: Option<Listener>) {
        let Some(mut listener) = listener else {
            self.state = SendState::Undescribable;
            return;
        };
        let mut message = Vec::new();
        let mut buffer = [0; 1024];
        while listener.wants_transmit() {
            let count = listener.poll_transmit(&mut buffer);
            message.extend_from_slice(buffer.get(..count).unwrap_or_default());
        }
        self.state = SendState::Writing(message.into());
    }

    /// Whether some of the message was not written.
    pub(super) fn is_cut(&self) -> bool {
        !matches!(self.state, SendState::Finished)
    }

    pub(super) fn advance(&mut self, stream: &mut Stream<'_>, now: Instant) -> Option<PushOutcome> {
        while let SendState::Writing(message) = &mut self.state {
            match stream.write_chunk(message) {
                Ok(_) if message.is_empty() && stream.finish().is_ok() => self.state = SendState::Finished,
                Ok(_) if !message.is_empty() => {}
                Err(WriteError::Blocked) => return None,
                Err(WriteError::Refused(RefuseReason::Unsupported)) => return Some(PushOutcome::Unsupported),
                Ok(_) | Err(_) => return Some(PushOutcome::Failed),
            }
        }
        match self.state {
            SendState::Finished => self.await_end(stream, now),
            SendState::Undescribable => Some(PushOutcome::Failed),
            SendState::Undescribed | SendState::Writing(_) => None,
        }
    }

    fn await_end(&mut self, stream: &mut Stream<'_>, now: Instant) -> Option<PushOutcome> {
        loop {
            match stream.read_chunk(usize::MAX) {
                Ok(Some(_)) => {}
                Ok(None) => return Some(PushOutcome::Sent),
                Err(ReadError::Blocked) => break,
                Err(ReadError::Refused(RefuseReason::Unsupported)) => return Some(PushOutcome::Unsupported),
                Err(_) => return Some(PushOutcome::Failed),
            }
        }
        // The negotiation allows for a message that is queued after bulk data, so the time counts from its end.
        stream.protocol()?;
        (*self.deadline.get_or_insert(now.saturating_add(TIMEOUT)) <= now).then_some(PushOutcome::Failed)
    }
}

/// Reads the peer's description.
#[derive(Debug)]
pub(super) struct InfoReceiver {
    pub(super) ticket: Ticket,
    /// `None` until the protocol is agreed, from when its time counts.
    reader: Option<Box<Dialer>>,
}

impl InfoReceiver {
    pub(super) fn new(ticket: Ticket) -> Self {
        Self { ticket, reader: None }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.reader.as_ref()?.poll_timeout()
    }

    pub(super) fn advance(
        &mut self,
        connection: &mut Connection,
        now: Instant,
        id: StreamId,
    ) -> Result<Option<Box<Received>>, Failure<Error>> {
        if self.reader.is_none() && connection.stream(id).protocol().is_some() {
            self.reader = connection.remote_public_key().map(|key| Box::new(Dialer::new(key, now)));
        }
        loop {
            let received = match (connection.stream(id).read_chunk(usize::MAX), &mut self.reader) {
                (Ok(Some(chunk)), Some(reader)) => reader.handle_recv(&chunk),
                (Ok(None), Some(reader)) => reader.handle_eof(),
                (Err(ReadError::Blocked), Some(reader)) => {
                    return Ok(reader.handle_timeout(now).map_err(Failure::Protocol)?.map(Box::new));
                }
                (Ok(_) | Err(ReadError::Blocked), None) => return Ok(None),
                (Err(error), _) => return Err(Failure::Read(error)),
            };
            if let Some(received) = received.map_err(Failure::Protocol)? {
                return Ok(Some(Box::new(received)));
            }
        }
    }
}
