//! One interface to the wire protocols of both modes.

use core::{mem, time::Duration};

use bytes::Bytes;

use super::{Ending, Mode};
use crate::{
    Instant,
    channel::{Payload, message::Error as MessageError},
    grace::Grace,
    progress::{MIN_PROGRESS, Progress},
    requests::rpc::{
        AnswerError, Asked, Config, Error as FrameError, RequestId, Server, ServerStats,
        exchange::{Error, Responder},
    },
};

#[derive(Debug)]
pub(super) enum Wire {
    Multiplexed(Server),
    Exchange(SingleRequest),
}

/// One request and its response.
#[derive(Debug)]
pub(super) struct SingleRequest {
    pub(super) responder: Responder,
    /// The request has arrived. Further data is discarded.
    has_request: bool,
    is_eof: bool,
    /// Bytes of the request so far. While they flow, its deadline is extended.
    received: u64,
    progress: Progress,
    next_check: Instant,
    /// Whether this end has left the request unread for lack of room, since its time began.
    pub(super) has_waited: bool,
    /// How long the peer can take for its request, and go without reading any of the response. Stops peers that send
    /// requests but do not read from keeping responses in memory.
    timeout: Duration,
    /// Set while the stream accepts nothing.
    write_deadline: Option<Instant>,
    has_progressed: bool,
    /// Renewed whenever the peer reads.
    grace: Grace,
    is_timed_out: bool,
}

impl SingleRequest {
    /// When the arriving request is checked next. One that is too short to be extended needs no early check.
    fn read_deadline(&self) -> Option<Instant> {
        let deadline = self.responder.poll_timeout()?;
        Some(if self.received < MIN_PROGRESS { deadline } else { self.next_check })
    }

    /// Fails a request that is overdue, unless this end was the one that did not read.
    fn check_request(&mut self, now: Instant) {
        if mem::take(&mut self.has_waited) {
            (self.progress, self.next_check) = Progress::new(now, self.timeout);
            return self.responder.set_deadline(now.saturating_add(self.timeout));
        }
        match self.progress.check(now, Some(self.received), false) {
            Some(next) => self.next_check = next,
            None => self.expire_request(now),
        }
    }

    fn expire_request(&mut self, now: Instant) {
        match self.read_deadline().and_then(|deadline| self.grace.extend(deadline, now)) {
            Some(later) => {
                self.next_check = later;
                self.responder.set_deadline(later);
            }
            None => self.responder.handle_timeout(now),
        }
    }

    /// Fails a response that the peer has left unread for too long.
    fn check_response(&mut self, now: Instant) {
        let Some(deadline) = self.write_deadline.filter(|deadline| *deadline <= now) else { return };
        match self.grace.extend(deadline, now) {
            Some(later) => self.write_deadline = Some(later),
            None => self.is_timed_out = true,
        }
    }
}

pub(super) enum Event {
    /// With the time of its arrival.
    Request(RequestId, Bytes, Instant),
    Cancelled(RequestId),
    End(Ending),
}

/// Defines methods that the state machines of both modes have alike.
macro_rules! forward {
    ($($name:ident -> $result:ty;)*) => {
        $(pub(super) fn $name(&self) -> $result {
            match self {
                Self::Multiplexed(server) => server.$name(),
                Self::Exchange(exchange) => exchange.responder.$name(),
            }
        })*
    };
}

impl Wire {
    pub(super) fn new(mode: Mode, has_prefix: bool, config: &Config, now: Instant, timeout: Duration) -> Self {
        let (progress, next_check) = Progress::new(now, timeout);
        match mode {
            Mode::Multiplexed => Self::Multiplexed(Server::new(config)),
            Mode::Exchange => Self::Exchange(SingleRequest {
                responder: match Responder::new(config, now, timeout) {
                    responder if has_prefix => responder,
                    responder => responder.without_length_prefix(),
                },
                has_request: false,
                is_eof: false,
                received: 0,
                progress,
                next_check,
                has_waited: false,
                timeout,
                write_deadline: None,
                has_progressed: false,
                grace: Grace::default(),
                is_timed_out: false,
            }),
        }
    }

    forward! {
        wants_transmit -> bool;
        peek_transmit -> &[u8];
        peek_shared -> Option<Bytes>;
        is_finished -> bool;
        unsent_bytes -> usize;
    }

    /// Whether to keep reading.
    ///
    /// Without room, a server holds requests within limits of its own, and an exchange does not start. Once the length
    /// of its request is known, the memory is reserved and the request is read to its end.
    pub(super) fn wants_input(&self, has_room: bool) -> bool {
        match self {
            Self::Multiplexed(server) => server.wants_input(),
            Self::Exchange(exchange) => !exchange.is_eof && (has_room || exchange.has_request || self.announced() > 0),
        }
    }

    /// Returns the bytes to reserve for a request that is still arriving.
    pub(super) fn announced(&self) -> usize {
        match self {
            Self::Multiplexed(_) => 0,
            Self::Exchange(exchange) => exchange.responder.announced(),
        }
    }

    /// Returns the bytes of whole requests that are held back, and those of the one that is arriving.
    #[inline]
    pub(super) fn received_bytes(&self) -> (usize, usize) {
        match self {
            Self::Multiplexed(server) => server.received_bytes(),
            Self::Exchange(exchange) => (0, exchange.responder.arriving_bytes()),
        }
    }

    /// Whether a read can add to the memory that requests occupy.
    #[inline]
    pub(super) fn expects_requests(&self) -> bool {
        !matches!(self, Self::Exchange(exchange) if exchange.has_request)
    }

    pub(super) fn discard_output(&mut self) {
        match self {
            Self::Multiplexed(server) => server.discard_output(),
            Self::Exchange(exchange) => exchange.responder.handle_lost(),
        }
    }

    pub(super) fn handle_chunk(&mut self, chunk: &mut Bytes) {
        match self {
            Self::Multiplexed(server) => server.handle_chunk(chunk),
            Self::Exchange(exchange) => {
                exchange.received = exchange.received.saturating_add(chunk.len() as u64);
                exchange.responder.handle_chunk(chunk);
            }
        }
    }

    pub(super) fn handle_eof(&mut self) {
        match self {
            Self::Multiplexed(server) => server.handle_eof(),
            Self::Exchange(exchange) => {
                exchange.is_eof = true;
                exchange.responder.handle_eof();
            }
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        match self {
            Self::Multiplexed(_) => None,
            Self::Exchange(exchange) => exchange.read_deadline().or(exchange.write_deadline),
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if let Self::Exchange(exchange) = self {
            if exchange.read_deadline().is_some_and(|deadline| deadline <= now) {
                exchange.check_request(now);
            }
            exchange.check_response(now);
        }
    }

    /// Returns the next event. Without room, a server keeps its requests; an exchange has reserved its room already.
    pub(super) fn poll_event(&mut self, now: Instant, has_room: bool) -> Option<Event> {
        match self {
            Self::Multiplexed(server) => Some(match server.poll_dated(now, has_room) {
                Some((Asked::Request { id, body }, arrived)) => Event::Request(id, body, arrived),
                Some((Asked::Cancelled { id }, _)) => Event::Cancelled(id),
                None => match server.failure()? {
                    FrameError::Message(MessageError::TooLong { .. }) => Event::End(Ending::TooLong),
                    _ => Event::End(Ending::Violation),
                },
            }),
            Self::Exchange(exchange) if exchange.is_timed_out => Some(Event::End(Ending::Refused)),
            Self::Exchange(exchange) => {
                let request = exchange.responder.poll_request()?;
                exchange.has_request = true;
                Some(match request {
                    Ok(body) => Event::Request(RequestId(0), body, now),
                    Err(error) => Event::End(ending(error)),
                })
            }
        }
    }

    pub(super) fn respond(&mut self, id: RequestId, body: Payload<'_>) -> Result<(), AnswerError> {
        match self {
            Self::Multiplexed(server) => server.respond(id, body),
            Self::Exchange(exchange) => exchange.responder.respond(body),
        }
    }

    /// Queues a refusal. An exchange has no message for that: returns how its stream ends instead.
    pub(super) fn refuse(&mut self, id: RequestId, reason: &str) -> Result<Option<Ending>, AnswerError> {
        match self {
            Self::Multiplexed(server) => server.refuse(id, reason).map(|()| None),
            Self::Exchange(_) => Ok(Some(Ending::Refused)),
        }
    }

    pub(super) fn transmitted(&mut self, len: usize) {
        match self {
            Self::Multiplexed(server) => server.transmitted(len),
            Self::Exchange(exchange) => {
                exchange.has_progressed |= len > 0;
                exchange.responder.transmitted(len);
            }
        }
    }

    /// Starts, extends or clears the deadline of a response after an attempt to write.
    pub(super) fn update_write_deadline(&mut self, blocked_at: Option<Instant>) {
        if let Self::Exchange(exchange) = self {
            let has_progressed = mem::take(&mut exchange.has_progressed);
            if has_progressed {
                exchange.grace = Grace::default();
            }
            let running = exchange.write_deadline.filter(|_| !has_progressed);
            exchange.write_deadline = blocked_at.map(|now| running.unwrap_or(now.saturating_add(exchange.timeout)));
        }
    }

    pub(super) fn stats(&self) -> ServerStats {
        match self {
            Self::Multiplexed(server) => server.stats(),
            Self::Exchange(_) => ServerStats::default(),
        }
    }
}

/// Returns how an exchange ends that brought no valid request.
fn ending(error: Error) -> Ending {
    match error {
        Error::TimedOut => Ending::Refused,
        Error::Lost | Error::NoMessage | Error::Message(MessageError::UnexpectedEof) => Ending::Lost,
        Error::Message(MessageError::TooLong { .. }) => Ending::TooLong,
        Error::Message(MessageError::LengthNotMinimal) | Error::TrailingBytes => Ending::Violation,
    }
}
