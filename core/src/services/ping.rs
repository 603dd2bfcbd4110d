//! The two ends of a ping stream.

use alloc::boxed::Box;
use core::time::Duration;

use bytes::{Buf, Bytes};

use super::{Failure, task::Done};
use crate::{
    Connection, Instant, Seed,
    connection::{Delivery, ReadError, Stream, StreamId, WriteError},
    protocol::ping::{Dialer, Error, Listener, PAYLOAD_LEN, REUSE_LIMIT, TIMEOUT},
};

/// Answers the peer's pings.
#[derive(Debug, Default)]
pub(super) struct Echo {
    listener: Listener,
    /// Input that the listener has not taken, because an echo waits.
    input: Bytes,
    /// The echo that the stream has not taken.
    output: Bytes,
}

impl Echo {
    /// Returns whether the stream has ended in order, once it has ended.
    pub(super) fn advance(&mut self, stream: &mut Stream<'_>) -> Option<Result<(), ()>> {
        let mut buffer = [0; PAYLOAD_LEN];
        loop {
            if !self.output.is_empty() {
                match stream.write(&self.output) {
                    Ok(count) => self.output.advance(count),
                    Err(WriteError::Blocked) => return None,
                    Err(_) => return Some(Err(())),
                }
            } else if self.listener.wants_transmit() {
                let count = self.listener.poll_transmit(&mut buffer);
                self.output = Bytes::copy_from_slice(buffer.get(..count).unwrap_or_default());
            } else if self.listener.is_finished() {
                return Some(Ok(()));
            } else if !self.input.is_empty() {
                let Ok(count) = self.listener.handle_recv(&self.input) else { return Some(Err(())) };
                self.input.advance(count);
            } else {
                match stream.read(&mut buffer) {
                    Ok(0) => {
                        let Ok(()) = self.listener.handle_eof() else { return Some(Err(())) };
                    }
                    Ok(count) => self.input = buffer.into_iter().take(count).collect(),
                    Err(ReadError::Blocked) => return None,
                    Err(_) => return Some(Err(())),
                }
            }
        }
    }
}

/// Sends pings, one at a time, on a stream that is kept for the next.
#[derive(Debug)]
pub(super) struct Ping {
    dialer: Dialer,
    /// For the stream after this one.
    seed: Seed,
    state: State,
    /// Whether a ping has succeeded on the stream.
    is_reused: bool,
    pub(super) deadline: Option<Instant>,
}

#[derive(Debug)]
enum State {
    Wanted,
    Sent(Delivery),
    Idle,
}

impl Ping {
    pub(super) fn new(mut seed: Seed) -> Box<Self> {
        let dialer = Dialer::new(seed.child("ping"));
        Box::new(Self { dialer, seed, state: State::Wanted, is_reused: false, deadline: None })
    }

    pub(super) fn is_wanted(&self) -> bool {
        !matches!(self.state, State::Idle)
    }

    pub(super) fn ask_again(&mut self) {
        if !self.is_wanted() {
            self.state = State::Wanted;
            self.deadline = None;
        }
    }

    pub(super) fn advance(&mut self, connection: &mut Connection, now: Instant, id: StreamId) -> Option<Done> {
        if !self.is_wanted() {
            // Without a ping, any input means the end of the stream or a violation.
            let is_quiet = connection.stream(id).read(&mut [0]) == Err(ReadError::Blocked);
            return (!is_quiet || self.deadline <= Some(now)).then_some(Done::Nothing);
        }

        match self.measure(connection, now, id).transpose()? {
            Ok(round_trip) => {
                self.state = State::Idle;
                self.is_reused = true;
                // Reading once more asks for an event when the peer ends the stream.
                let is_quiet = connection.stream(id).read(&mut [0]) == Err(ReadError::Blocked);
                self.deadline = Some(if is_quiet { now.saturating_add(REUSE_LIMIT) } else { now });
                Some(Done::Pinged(Ok(round_trip)))
            }
            Err(Failure::Protocol(error)) if error != Error::UnexpectedEof => {
                Some(Done::Pinged(Err(Failure::Protocol(error))))
            }
            // go-libp2p and js-libp2p end ping streams after some seconds, even during a ping.
            Err(_) if self.is_reused => Some(Done::PingAgain(self.seed.child("next stream"))),
            Err(failure) => Some(Done::Pinged(Err(failure))),
        }
    }

    fn measure(
        &mut self,
        connection: &mut Connection,
        now: Instant,
        id: StreamId,
    ) -> Result<Option<Duration>, Failure<Error>> {
        let mut stream = connection.stream(id);
        let mut buffer = [0; PAYLOAD_LEN];
        // The clock starts once the protocol is agreed, or the time would include the negotiation.
        if matches!(self.state, State::Wanted) && stream.protocol().is_some() {
            if !self.dialer.is_reusable(now) || self.dialer.start(now).is_err() {
                return Err(Failure::Protocol(Error::UnexpectedEof));
            }
            self.state = State::Sent(Delivery::new(now));
            self.deadline = self.dialer.poll_timeout();
            let count = self.dialer.poll_transmit(&mut buffer);
            // The last payload was echoed, so the stream's quota has room for this one.
            stream.write(buffer.get(..count).unwrap_or_default()).map_err(Failure::Write)?;
        }

        loop {
            let received = match stream.read(&mut buffer) {
                Ok(0) => Err(Error::UnexpectedEof),
                Ok(count) => self.dialer.handle_recv(now, buffer.get(..count).unwrap_or_default()),
                Err(ReadError::Blocked) => break,
                Err(error) => return Err(Failure::Read(error)),
            };
            if let Some(round_trip) = received.map_err(Failure::Protocol)? {
                return Ok(Some(round_trip));
            }
        }

        if let State::Sent(request) = &mut self.state
            && self.deadline.is_some_and(|deadline| deadline <= now)
        {
            let later = connection.later_deadline(now, request, TIMEOUT);
            self.deadline = Some(later.ok_or(Failure::Protocol(Error::Timeout))?);
        }
        Ok(None)
    }
}
