//! Ping: the dialer sends 32 random bytes and measures how long the listener takes to echo them.

use core::time::Duration;

use crate::{Instant, ProtocolId, Seed, seed::SeedStream};

/// The name of the protocol.
pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/ipfs/ping/1.0.0");

/// Length of a payload and of its echo, in bytes. There is no framing.
pub const PAYLOAD_LEN: usize = 32;

/// How long the dialer waits for an echo.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum number of ping streams that a connection should serve concurrently.
///
/// Stops a peer from filling memory by opening many. An honest peer needs a second stream only while it replaces the
/// first.
pub const MAX_INBOUND_STREAMS: usize = 2;

/// How long after the start of its last ping a stream can be reused.
///
/// go-libp2p, js-libp2p and py-libp2p listeners close ping streams after 10 to 30 seconds. A ping that races with that
/// close would count as a failure.
pub const REUSE_LIMIT: Duration = Duration::from_secs(5);

/// Shortest round-trip time that is reported. The longest is [`TIMEOUT`].
///
/// Callers may divide by the result, so it is never zero, even if the clock has not advanced.
pub const MIN_ROUND_TRIP: Duration = Duration::from_micros(1);

/// Why a ping failed. The state machine stays failed, and the stream must be reset.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The echo did not arrive within [`TIMEOUT`].
    #[error("the ping was not answered within 20 seconds")]
    Timeout,
    /// The echo differs from the payload.
    #[error("the ping's echo does not match its payload")]
    WrongEcho,
    /// The remote sent more bytes than it had been sent.
    #[error("the remote answered a ping that was not sent")]
    Unsolicited,
    /// The stream ended inside a payload or before its echo was complete.
    #[error("the ping stream ended before the payload was complete")]
    UnexpectedEof,
}

/// Why a ping cannot start. The state is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CannotStart {
    /// The previous ping is still waiting for its echo.
    #[error("a ping is already in progress")]
    Busy,
    /// The stream has ended or failed; open another.
    #[error("the ping stream has ended")]
    Ended,
}

/// The end that opens a ping stream and measures the round-trip time.
///
/// Call [`start`](Self::start) once the protocol is agreed. In optimistic mode, wait for the listener's answer, or the
/// measurement includes the negotiation. Send the output of [`poll_transmit`](Self::poll_transmit);
/// [`handle_recv`](Self::handle_recv) returns the round-trip time.
///
/// Pings run one at a time, and can share a stream while it [is reusable](Self::is_reusable). To close the stream,
/// finish the sending half when no ping is [in progress](Self::is_busy).
#[derive(Debug)]
pub struct Dialer {
    state: DialerState,
    payloads: SeedStream,
    last_started: Option<Instant>,
}

#[derive(Debug)]
enum DialerState {
    Idle,
    AwaitEcho { payload: [u8; PAYLOAD_LEN], sent: usize, received: usize, started: Instant },
    Ended,
    Failed(Error),
}

impl Dialer {
    /// Creates a dialer for a new stream. Its payloads are derived from `seed`.
    pub fn new(mut seed: Seed) -> Self {
        Self { state: DialerState::Idle, payloads: seed.public_stream(), last_started: None }
    }

    /// Starts a ping, timed from `now`.
    ///
    /// # Errors
    /// See [`CannotStart`]. The state is unchanged.
    pub fn start(&mut self, now: Instant) -> Result<(), CannotStart> {
        match self.state {
            DialerState::Idle => {
                let payload = self.payloads.next_key();
                self.state = DialerState::AwaitEcho { payload, sent: 0, received: 0, started: now };
                self.last_started = Some(now);
                Ok(())
            }
            DialerState::AwaitEcho { .. } => Err(CannotStart::Busy),
            DialerState::Ended | DialerState::Failed(_) => Err(CannotStart::Ended),
        }
    }

    /// Consumes all of `data`, and returns the round-trip time once the echo is complete.
    ///
    /// The result is clamped between [`MIN_ROUND_TRIP`] and [`TIMEOUT`].
    ///
    /// # Errors
    /// The remote sent something other than the echo.
    pub fn handle_recv(&mut self, now: Instant, data: &[u8]) -> Result<Option<Duration>, Error> {
        match &mut self.state {
            DialerState::Failed(error) => Err(*error),
            _ if data.is_empty() => Ok(None),
            DialerState::Idle | DialerState::Ended => self.fail(Error::Unsolicited),
            DialerState::AwaitEcho { payload, sent, received, started } => {
                let end = received.saturating_add(data.len());
                match payload.get(*received..end) {
                    Some(expected) if end <= *sent && expected == data => *received = end,
                    Some(_) if end <= *sent => return self.fail(Error::WrongEcho),
                    _ => return self.fail(Error::Unsolicited),
                }
                if end < PAYLOAD_LEN {
                    return Ok(None);
                }
                let round_trip = now.saturating_duration_since(*started).clamp(MIN_ROUND_TRIP, TIMEOUT);
                self.state = DialerState::Idle;
                Ok(Some(round_trip))
            }
        }
    }

    /// Handles the end of the remote's data. This is normal between pings, as listeners close old streams.
    ///
    /// # Errors
    /// A ping was still waiting for its echo.
    pub fn handle_eof(&mut self) -> Result<(), Error> {
        match self.state {
            DialerState::Idle | DialerState::Ended => {
                self.state = DialerState::Ended;
                Ok(())
            }
            DialerState::AwaitEcho { .. } => self.fail(Error::UnexpectedEof),
            DialerState::Failed(error) => Err(error),
        }
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout).
    pub fn poll_timeout(&self) -> Option<Instant> {
        match self.state {
            DialerState::AwaitEcho { started, .. } => {
                Some(started.saturating_add(TIMEOUT)).filter(|deadline| *deadline != Instant::NEVER)
            }
            _ => None,
        }
    }

    /// Checks the deadline. Early, late and repeated calls are harmless.
    ///
    /// # Errors
    /// The ping in progress has timed out.
    pub fn handle_timeout(&mut self, now: Instant) -> Result<(), Error> {
        match self.state {
            DialerState::Failed(error) => Err(error),
            _ if self.poll_timeout().is_some_and(|deadline| deadline <= now) => self.fail(Error::Timeout),
            _ => Ok(()),
        }
    }

    /// Writes as much pending output as fits into `out` and returns its length.
    #[must_use]
    pub fn poll_transmit(&mut self, out: &mut [u8]) -> usize {
        match &mut self.state {
            DialerState::AwaitEcho { payload, sent, .. } => copy_rest(payload, sent, out),
            _ => 0,
        }
    }

    /// Whether [`poll_transmit`](Self::poll_transmit) has something to write.
    pub fn wants_transmit(&self) -> bool {
        matches!(self.state, DialerState::AwaitEcho { sent, .. } if sent < PAYLOAD_LEN)
    }

    /// Whether a ping is waiting for its echo.
    pub fn is_busy(&self) -> bool {
        matches!(self.state, DialerState::AwaitEcho { .. })
    }

    /// Whether another ping can start on this stream.
    ///
    /// True if the stream is open and idle, and the last ping started at most [`REUSE_LIMIT`] ago. If the dialer is
    /// neither reusable nor busy, open a new stream.
    pub fn is_reusable(&self, now: Instant) -> bool {
        let fresh = self.last_started.is_none_or(|last| now.saturating_duration_since(last) <= REUSE_LIMIT);
        fresh && matches!(self.state, DialerState::Idle)
    }

    fn fail<T>(&mut self, error: Error) -> Result<T, Error> {
        self.state = DialerState::Failed(error);
        Err(error)
    }
}

/// The end that accepts a ping stream and echoes each payload.
///
/// It buffers one payload, and consumes no input until [`poll_transmit`](Self::poll_transmit) has returned the echo. A
/// dialer that does not read therefore fills its own send window, not this node's memory.
#[derive(Debug)]
pub struct Listener {
    payload: [u8; PAYLOAD_LEN],
    state: ListenerState,
}

#[derive(Debug)]
enum ListenerState {
    Reading { received: usize },
    Echoing { sent: usize, last: bool },
    Finished,
    Failed(Error),
}

impl Default for Listener {
    fn default() -> Self {
        Self::new()
    }
}

impl Listener {
    /// Creates a listener for a new stream.
    pub fn new() -> Self {
        Self { payload: [0; PAYLOAD_LEN], state: ListenerState::Reading { received: 0 } }
    }

    /// Reads from `data` up to the end of one payload and returns the number of bytes consumed.
    ///
    /// Pass in any remaining bytes after taking the echo from [`poll_transmit`](Self::poll_transmit).
    ///
    /// # Errors
    /// Only repeats an earlier error from [`handle_eof`](Self::handle_eof).
    pub fn handle_recv(&mut self, data: &[u8]) -> Result<usize, Error> {
        match &mut self.state {
            ListenerState::Reading { received } => {
                let free = self.payload.get_mut(*received..).unwrap_or_default();
                let count = free.len().min(data.len());
                for (to, from) in free.iter_mut().zip(data) {
                    *to = *from;
                }
                *received = received.saturating_add(count);
                if *received == PAYLOAD_LEN {
                    self.state = ListenerState::Echoing { sent: 0, last: false };
                }
                Ok(count)
            }
            ListenerState::Echoing { .. } => Ok(0),
            // No data can follow the end of the stream. Consume it anyway, so that a faulty caller does not spin.
            ListenerState::Finished => Ok(data.len()),
            ListenerState::Failed(error) => Err(*error),
        }
    }

    /// Handles the end of the remote's data. Pass in all received bytes first.
    ///
    /// # Errors
    /// The stream ended inside a payload.
    pub fn handle_eof(&mut self) -> Result<(), Error> {
        self.state = match self.state {
            ListenerState::Reading { received: 0 } | ListenerState::Finished => ListenerState::Finished,
            ListenerState::Reading { .. } => ListenerState::Failed(Error::UnexpectedEof),
            ListenerState::Echoing { sent, .. } => ListenerState::Echoing { sent, last: true },
            ListenerState::Failed(error) => ListenerState::Failed(error),
        };
        match self.state {
            ListenerState::Failed(error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Writes as much pending output as fits into `out` and returns its length.
    #[must_use]
    pub fn poll_transmit(&mut self, out: &mut [u8]) -> usize {
        let ListenerState::Echoing { sent, last } = &mut self.state else { return 0 };
        let count = copy_rest(&self.payload, sent, out);
        if *sent == PAYLOAD_LEN {
            self.state = if *last { ListenerState::Finished } else { ListenerState::Reading { received: 0 } };
        }
        count
    }

    /// Whether [`poll_transmit`](Self::poll_transmit) has something to write.
    pub fn wants_transmit(&self) -> bool {
        matches!(self.state, ListenerState::Echoing { .. })
    }

    /// Whether the dialer has finished and everything is echoed. If so, finish the sending half.
    pub fn is_finished(&self) -> bool {
        matches!(self.state, ListenerState::Finished)
    }
}

/// Copies the unsent part of `payload` into `out`, as far as it fits.
fn copy_rest(payload: &[u8; PAYLOAD_LEN], sent: &mut usize, out: &mut [u8]) -> usize {
    let rest = payload.get(*sent..).unwrap_or_default();
    let count = rest.len().min(out.len());
    for (to, from) in out.iter_mut().zip(rest) {
        *to = *from;
    }
    *sent = sent.saturating_add(count);
    count
}
