//! What a service does on one stream.

use alloc::boxed::Box;
use core::time::Duration;

use super::{
    Failure,
    identify::{InfoReceiver, InfoSender},
    perf::Serve,
    ping::{Echo, Ping},
};
use crate::{
    Connection, Instant, ProtocolId, Seed,
    connection::{
        OpenError, StreamId,
        codes::stream::{NO_ERROR, PROTOCOL_VIOLATION},
    },
    protocol::{
        identify::{self, PushOutcome, Received, Ticket},
        perf, ping,
    },
};

#[derive(Debug)]
pub(super) enum Task {
    /// The peer pings.
    Echo(Box<Echo>),
    /// This node pings.
    Ping(Box<Ping>),
    /// The peer asks who this node is.
    Answer(InfoSender),
    /// This node says what has changed.
    Push(InfoSender),
    /// This node asks who the peer is.
    Ask(InfoReceiver),
    /// The peer says what has changed.
    ReceivePush(InfoReceiver),
    /// The peer measures the throughput.
    Perf(Box<Serve>),
}

/// The result of a task.
pub(super) enum Done {
    Nothing,
    Pinged(Result<Duration, Failure<ping::Error>>),
    /// The kept stream was of no use for a ping.
    PingAgain(Seed),
    Asked(Ticket, Result<Box<Received>, Failure<identify::Error>>),
    HeardPush(Ticket, Box<Received>),
    Pushed(PushOutcome),
}

impl Task {
    pub(super) fn protocol(&self) -> ProtocolId {
        match self {
            Self::Echo(_) | Self::Ping(_) => ping::PROTOCOL,
            Self::Answer(_) | Self::Ask(_) => identify::PROTOCOL,
            Self::Push(_) | Self::ReceivePush(_) => identify::PUSH_PROTOCOL,
            Self::Perf(_) => perf::PROTOCOL,
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        match self {
            Self::Echo(_) => None,
            Self::Ping(ping) => ping.deadline,
            Self::Answer(tell) | Self::Push(tell) => tell.deadline,
            Self::Ask(hear) | Self::ReceivePush(hear) => hear.poll_timeout(),
            Self::Perf(serve) => Some(serve.deadline).filter(|deadline| *deadline != Instant::NEVER),
        }
    }

    /// Ends a task that has no stream.
    pub(super) fn fail(self, error: OpenError) -> Done {
        match self {
            Self::Ping(ping) if ping.is_wanted() => Done::Pinged(Err(Failure::Open(error))),
            Self::Ask(hear) => Done::Asked(hear.ticket, Err(Failure::Open(error))),
            Self::Push(_) => Done::Pushed(PushOutcome::Failed),
            Self::Echo(_) | Self::Ping(_) | Self::Answer(_) | Self::ReceivePush(_) | Self::Perf(_) => Done::Nothing,
        }
    }

    /// Continues as far as the stream allows. With any result but a round trip, the stream is given up.
    pub(super) fn advance(&mut self, connection: &mut Connection, now: Instant, id: StreamId) -> Option<Done> {
        let (done, reset) = match self {
            Self::Echo(echo) => {
                (Done::Nothing, echo.advance(&mut connection.stream(id))?.err().map(|()| PROTOCOL_VIOLATION))
            }
            Self::Ping(ping) => match ping.advance(connection, now, id)? {
                done @ Done::Pinged(Ok(_)) => return Some(done),
                Done::Nothing => (Done::Nothing, None),
                done => (done, Some(NO_ERROR)),
            },
            Self::Answer(tell) => {
                tell.advance(&mut connection.stream(id), now)?;
                (Done::Nothing, tell.is_cut().then_some(NO_ERROR))
            }
            Self::Push(tell) => {
                (Done::Pushed(tell.advance(&mut connection.stream(id), now)?), tell.is_cut().then_some(NO_ERROR))
            }
            Self::Ask(hear) => {
                let outcome = hear.advance(connection, now, id).transpose()?;
                // If the stream were only released, the peer might still count it and refuse the next query.
                let reset = outcome.is_err().then_some(NO_ERROR);
                (Done::Asked(hear.ticket, outcome), reset)
            }
            Self::ReceivePush(hear) => match hear.advance(connection, now, id).transpose()? {
                Ok(received) => (Done::HeardPush(hear.ticket, received), None),
                Err(_) => (Done::Nothing, Some(PROTOCOL_VIOLATION)),
            },
            Self::Perf(serve) => (Done::Nothing, serve.advance(&mut connection.stream(id), now)?.err()),
        };
        give_up(connection, id, reset);
        Some(done)
    }
}

/// Resets or finishes a stream. It is released in both cases: on a connection that has ended, a reset does nothing.
pub(super) fn give_up(connection: &mut Connection, id: StreamId, reset: Option<u32>) {
    let mut stream = connection.stream(id);
    match reset {
        Some(code) => stream.reset(code),
        None => _ = stream.finish(),
    }
    stream.release();
}
