//! A connected TCP socket.
//!
//! It differs from the sockets of a [`Runtime`](septa_driver::Runtime) where programs can tell: bytes that arrived before a
//! reset can be read, an error is reported once, and the first write after the peer's close succeeds.

use std::{
    io::{self, ErrorKind},
    net::{Shutdown, SocketAddr},
    sync::Arc,
    task::{Context, Poll, Waker},
};

use septa_core::Instant;
use septa_driver::runtime::Timer as _;

use super::liveness::{Outage, Timeouts};
use crate::{
    clock::Clock,
    event::Event,
    pipe::{Pipe, Received, Receiver},
    socket::{Endpoint, Half},
    timer::SimTimer,
};

/// The result of a dial or an accept, which has no waker yet.
pub struct Connection {
    pub(super) endpoint: Endpoint,
    /// True time. The kernel's timers go on while a process is paused.
    pub(super) clock: Arc<Clock>,
}

impl Connection {
    /// Returns the local and the remote address.
    pub fn addresses(&self) -> (SocketAddr, SocketAddr) {
        (self.endpoint.local, self.endpoint.remote)
    }
}

/// The conditions that poll(2) reports.
#[derive(Clone, Copy, Debug)]
pub struct Readiness {
    /// The number of bytes that can be read.
    pub unread: usize,
    /// A write would not block.
    pub is_writable: bool,
    /// A read would not block, even without bytes.
    pub is_read_closed: bool,
    /// A write would fail.
    pub is_write_closed: bool,
    /// An error has not been reported yet.
    pub has_error: bool,
}

/// One end of a TCP connection. Dropping it works like close(2).
pub struct Stream {
    half: Half,
    waker: Waker,
    /// Is woken when a write may fit again. As on Linux, that is no event for a reader.
    writer: Waker,
    received: Received,
    is_read_shut: bool,
    is_write_shut: bool,
    /// It was reset or has timed out.
    has_failed: bool,
    error: Option<ErrorKind>,
    timeouts: Timeouts,
    last_heard: Instant,
    outage: Option<Outage>,
    timer: SimTimer,
}

impl Stream {
    /// Starts to use a connection.
    pub fn new(connection: Connection, waker: Waker, writer: Waker) -> Self {
        let half = connection.endpoint.half;
        half.input(|pipe| pipe.watch_as_reader(Some(waker.clone())));
        half.output(|pipe| pipe.watch_as_sender(Some(waker.clone())));
        Self {
            last_heard: half.sink().now(),
            half,
            waker,
            writer,
            received: Received::default(),
            is_read_shut: false,
            is_write_shut: false,
            has_failed: false,
            error: None,
            timeouts: Timeouts::default(),
            outage: None,
            timer: SimTimer::new(connection.clock),
        }
    }

    /// Returns which calls would not block.
    pub fn readiness(&mut self) -> Readiness {
        let now = self.update();
        let is_write_closed = self.is_write_shut || self.has_failed;
        Readiness {
            unread: self.received.len,
            is_writable: is_write_closed || self.half.output(|pipe| pipe.poll_writable(&self.writer, now)),
            is_read_closed: self.is_read_closed(),
            is_write_closed,
            has_error: self.error.is_some(),
        }
    }

    /// Reads bytes that have arrived; 0 means EOF.
    pub fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.check_readable()?;
        let count = self.half.input(|pipe| pipe.read_received(out));
        self.received.len -= count;
        self.half.count_read(count);

        // Tokio takes a short read for an empty socket, but links cut reads. So the rest needs a new edge.
        if count < out.len() && self.received.len > 0 {
            self.waker.wake_by_ref();
        }
        Ok(count)
    }

    /// Works like [`read`](Self::read), but leaves the bytes in the socket.
    pub fn peek(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.check_readable()?;
        Ok(self.half.input(|pipe| pipe.peek(out)))
    }

    fn check_readable(&mut self) -> io::Result<()> {
        self.update();
        if self.received.len > 0 || self.received.has_end {
            return Ok(());
        }
        match self.error.take() {
            Some(error) => Err(error.into()),
            None if self.is_read_closed() => Ok(()),
            None => Err(ErrorKind::WouldBlock.into()),
        }
    }

    /// Sends a prefix of `data`, and returns its length.
    pub fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let now = self.update();
        if self.has_failed || self.is_write_shut {
            return Err(self.error.take().unwrap_or(ErrorKind::BrokenPipe).into());
        }
        if data.is_empty() {
            return Ok(0);
        }

        let Poll::Ready(written) = self.half.write(&mut Context::from_waker(&self.writer), data) else {
            return Err(ErrorKind::WouldBlock.into());
        };
        let count = written?;
        self.await_acknowledgement(now);
        // Tokio takes a short write for a full socket, and waits for an edge.
        if count < data.len() {
            self.writer.wake_by_ref();
        }
        Ok(count)
    }

    /// Works like shutdown(2).
    pub fn shutdown(&mut self, how: Shutdown) -> io::Result<()> {
        if !self.is_connected() {
            return Err(ErrorKind::NotConnected.into());
        }
        self.is_read_shut |= how != Shutdown::Write;
        if how != Shutdown::Read && !self.is_write_shut {
            self.is_write_shut = true;
            self.half.finish();
            self.await_acknowledgement(self.half.sink().now());
        }
        if self.is_read_shut && self.is_write_shut {
            self.half.reject_input();
        }
        self.waker.wake_by_ref();
        Ok(())
    }

    /// Whether the connection has neither failed, nor ended in both directions.
    pub fn is_connected(&mut self) -> bool {
        self.update();
        !self.has_failed && !self.has_ended()
    }

    /// Returns the pending error, and clears it.
    pub fn take_error(&mut self) -> Option<ErrorKind> {
        self.update();
        self.error.take()
    }

    /// Sets when a silent peer counts as dead.
    pub fn set_timeouts(&mut self, timeouts: Timeouts) {
        self.timeouts = timeouts;
        if let Some(keep_alive) = timeouts.keep_alive {
            self.half.output(|pipe| pipe.keep_mapping(keep_alive.idle));
        }
        self.update();
    }

    /// Sets `TCP_NOTSENT_LOWAT`.
    pub fn set_unsent_limit(&self, bytes: u32) {
        self.half.output(|pipe| pipe.set_unsent_limit(bytes));
    }

    /// Sends a reset, as a close with a linger time of 0 does.
    pub fn abort(&self) {
        self.half.abort();
    }

    fn is_read_closed(&self) -> bool {
        self.received.has_end || self.is_read_shut || self.has_failed
    }

    fn has_ended(&self) -> bool {
        self.received.has_end && self.is_write_shut
    }

    /// Catches up with the network, and returns the time.
    fn update(&mut self) -> Instant {
        let now = self.half.sink().now();
        if self.has_failed {
            return now;
        }
        let (received, is_input_stalled) = self.half.input(|pipe| (pipe.receive(&self.waker, now), pipe.is_stalled()));
        if received.len > self.received.len {
            self.last_heard = now;
        }
        self.received = received;

        if self.has_ended() {
            self.timer.reset(None);
        } else if received.is_reset {
            self.fail(if received.has_end { ErrorKind::BrokenPipe } else { ErrorKind::ConnectionReset });
        } else {
            self.watch_peer(now, is_input_stalled);
        }
        now
    }

    fn await_acknowledgement(&mut self, now: Instant) {
        // The write itself can find that a router has forgotten the connection.
        if self.outage.is_none() && self.half.output(|pipe| pipe.is_stalled()) {
            self.update();
        }
        match &mut self.outage {
            Some(outage) => {
                outage.unacknowledged_since.get_or_insert(now);
                self.update();
            }
            None => self.last_heard = now,
        }
    }

    /// Runs the timers of an outage.
    fn watch_peer(&mut self, now: Instant, is_input_stalled: bool) {
        let (is_stalled, peer) =
            self.half.output(|pipe| (is_input_stalled || pipe.is_stalled(), pipe.receiver_state()));
        if !is_stalled && !peer.has_lost_power() {
            if self.outage.take().is_some() {
                self.timer.reset(None);
            }
            return;
        }

        let outage = self.outage.get_or_insert_with(|| Outage {
            since: now,
            last_heard: self.last_heard,
            unacknowledged_since: self.half.output(|pipe| pipe.is_sending(now)).then_some(now),
            rebooted_since: None,
        });
        let is_rejecting = !is_stalled && peer == Receiver::Rebooted;
        outage.rebooted_since = is_rejecting.then_some(outage.rebooted_since.unwrap_or(now));

        let reset = outage.rejected_probe(self.timeouts).map(|at| (at, ErrorKind::ConnectionReset));
        let timeout = outage.deadline(self.timeouts).map(|at| (at, ErrorKind::TimedOut));
        let end = timeout.into_iter().chain(reset).min_by_key(|(at, _)| *at);
        self.timer.reset(end.map(|(at, _)| at));
        if let Some((_, why)) = end
            && self.timer.poll_expired(&mut Context::from_waker(&self.waker)).is_ready()
        {
            self.half.input(Pipe::count_stalls);
            self.half.output(Pipe::count_stalls);
            self.half.abort();
            self.fail(why);
        }
    }

    fn fail(&mut self, why: ErrorKind) {
        self.has_failed = true;
        self.error = Some(why);
        self.timer.reset(None);
        self.half.sink().emit(Event::Failed { socket: self.half.id(), why, is_write: false });
        self.waker.wake_by_ref();
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.half.input(|pipe| pipe.watch_as_reader(None));
        self.half.output(|pipe| pipe.watch_as_sender(None));
    }
}
