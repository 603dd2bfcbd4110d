//! Sends the pings of one connection: one at a time, on one stream that is kept for the next.
//!
//! rust-libp2p serves one ping stream and resets it when a second one arrives; py-libp2p and js-libp2p serve two. So
//! callers queue, and a task pings for them. If a caller gives up, the task still reads the response, so that the next
//! ping cannot take it for its own.

use std::{
    collections::VecDeque,
    future::poll_fn,
    mem,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa_core::{
    Instant,
    connection::{CloseReason, Delivery, RefuseReason},
    protocol::ping::{Dialer, Error, PAYLOAD_LEN, PROTOCOL, REUSE_LIMIT, TIMEOUT},
};

use super::{GOODBYE, refused_or, shared_response::SharedResponse};
use crate::{
    connection::{Connection, Inner, Shared, Stream, open},
    error::{OpenStreamError, PingError},
    runtime::Timer,
    time::{after, within},
};

/// Maximum number of pings queued on one connection; further ones fail at once. Stops an application that pings a peer
/// faster than it answers from filling memory.
const MAX_WAITING_PINGS: usize = 256;

/// The callers that wait for a ping, and the task that pings for them.
#[derive(Debug, Default)]
pub(super) struct Pings {
    waiting: VecDeque<Arc<Ping>>,
    has_task: bool,
    /// The waker of the task, while it is idle.
    idle: Option<Waker>,
}

/// A ping requested by a caller.
#[derive(Debug)]
struct Ping {
    asked_at: Instant,
    round_trip: SharedResponse<Result<Duration, PingError>>,
}

impl Pings {
    /// Queues a ping. True if a task must be spawned for it.
    fn push(&mut self, ping: &Arc<Ping>) -> Result<bool, PingError> {
        if self.waiting.len() >= MAX_WAITING_PINGS {
            self.waiting.retain(is_wanted);
        }
        if self.waiting.len() >= MAX_WAITING_PINGS {
            return Err(PingError::TooManyWaiting { max: MAX_WAITING_PINGS });
        }
        self.waiting.push_back(ping.clone());
        Ok(!mem::replace(&mut self.has_task, true))
    }

    /// Takes the next ping that a caller still waits for.
    fn pop(&mut self) -> Option<Arc<Ping>> {
        while let Some(ping) = self.waiting.pop_front() {
            if is_wanted(&ping) {
                return Some(ping);
            }
        }
        None
    }
}

/// Whether the caller still waits: then it also holds the ping.
fn is_wanted(ping: &Arc<Ping>) -> bool {
    Arc::strong_count(ping) > 1
}

/// Measures one round trip.
pub(crate) async fn ping(connection: &Connection) -> Result<Duration, PingError> {
    let shared = connection.handle().shared();
    let ping = Arc::new(Ping { asked_at: shared.now(), round_trip: SharedResponse::default() });
    let mut idle = None;
    let must_start = shared.with_lock(|inner| {
        // No task may start on a connection that has ended.
        if let Some(reason) = inner.over() {
            return Err(OpenStreamError::ConnectionLost(reason).into());
        }
        let pings = inner.services().pings.get_or_insert_default();
        idle = pings.idle.take();
        pings.push(&ping)
    })?;
    idle.into_iter().for_each(Waker::wake);
    if must_start {
        shared.tasks.spawn("pings", Task::new(shared).run());
    }
    ping.round_trip.wait().await
}

/// The stream of the last ping.
enum Line {
    Closed,
    Open(Box<PingStream>),
    /// This end has finished the stream, and waits for the peer to do the same.
    Finished(Stream),
}

struct PingStream {
    stream: Stream,
    dialer: Dialer,
}

impl PingStream {
    async fn open(shared: &Arc<Shared>) -> Result<Box<Self>, PingError> {
        let mut stream = Stream::of_service(shared, open(shared, &[PROTOCOL]).await?);
        // Otherwise the measured time would include the negotiation.
        stream.negotiated().await?;
        Ok(Box::new(Self { stream, dialer: Dialer::new(shared.runtime().seed()) }))
    }

    async fn ping(&mut self, shared: &Arc<Shared>) -> Result<Duration, PingError> {
        let Self { stream, dialer } = self;
        let runtime = shared.runtime();
        // The stream is idle: one on which a ping failed is not used again.
        let _ = dialer.start(runtime.now());
        let mut request = Delivery::new(runtime.now());
        let mut buffer = [0; PAYLOAD_LEN];
        let length = dialer.poll_transmit(&mut buffer);
        stream.write_all(buffer.get(..length).unwrap_or_default()).await?;
        let mut deadline = dialer.poll_timeout().unwrap_or(Instant::NEVER);
        loop {
            match within(runtime, deadline, stream.read(&mut buffer)).await {
                None => {
                    let now = runtime.now().max(deadline);
                    let later = |inner: &mut Inner| inner.core().ok()?.later_deadline(now, &mut request, TIMEOUT);
                    match shared.update_and_wake(later) {
                        Some(later) => deadline = later,
                        None => dialer.handle_timeout(now)?,
                    }
                }
                Some(Ok(0)) => dialer.handle_eof()?,
                Some(Ok(count)) => {
                    let received = buffer.get(..count).unwrap_or_default();
                    if let Some(round_trip) = dialer.handle_recv(runtime.now(), received)? {
                        return Ok(round_trip);
                    }
                }
                Some(Err(error)) => return Err(refused_or(error, PingError::Open, PingError::Read)),
            }
        }
    }
}

/// Pings for the callers of one connection until none waits and the stream is closed.
struct Task {
    shared: Arc<Shared>,
    line: Line,
    ping: Option<Arc<Ping>>,
    has_ended: bool,
}

impl Task {
    fn new(shared: &Arc<Shared>) -> Self {
        Self { shared: shared.clone(), line: Line::Closed, ping: None, has_ended: false }
    }

    async fn run(mut self) {
        while self.next().await {
            let started = self.shared.now();
            let outcome = self.measure().await;
            let is_silent = |error: &PingError| {
                matches!(
                    error,
                    PingError::Protocol(Error::Timeout)
                        | PingError::Open(OpenStreamError::Refused(RefuseReason::TimedOut))
                )
            };
            if outcome.as_ref().is_err_and(is_silent) {
                self.expire(started);
            }
            if let Some(ping) = self.ping.take() {
                ping.round_trip.set(outcome);
            }
        }
    }

    /// Sends one ping, on the stream of the last one if the peer has not ended it.
    async fn measure(&mut self) -> Result<Duration, PingError> {
        if let Line::Open(mut known) = mem::replace(&mut self.line, Line::Closed)
            && known.dialer.is_reusable(self.shared.now())
        {
            match known.ping(&self.shared).await {
                Ok(round_trip) => {
                    self.line = Line::Open(known);
                    return Ok(round_trip);
                }
                Err(PingError::Protocol(error)) if error != Error::UnexpectedEof => return Err(error.into()),
                // go-libp2p and js-libp2p end ping streams after some seconds, even during a ping.
                Err(_) => {}
            }
        }
        let mut fresh = PingStream::open(&self.shared).await?;
        let round_trip = fresh.ping(&self.shared).await?;
        self.line = Line::Open(fresh);
        Ok(round_trip)
    }

    /// Fails the pings that were queued before `started`, because the peer has not answered since then. Otherwise each
    /// would wait for its own timeout.
    fn expire(&self, started: Instant) {
        let expired: VecDeque<Arc<Ping>> = self.shared.with_lock(|inner| {
            let Some(pings) = &mut inner.services().pings else { return VecDeque::new() };
            let expired;
            (expired, pings.waiting) =
                mem::take(&mut pings.waiting).into_iter().partition(|ping| ping.asked_at <= started);
            expired
        });
        expired.iter().for_each(|ping| ping.round_trip.set(Err(Error::Timeout.into())));
    }

    /// Waits for the next ping. False once there is neither a ping nor a stream.
    async fn next(&mut self) -> bool {
        let mut timer = None;
        poll_fn(|cx| self.poll_next(cx, &mut timer)).await
    }

    fn poll_next(&mut self, cx: &mut Context<'_>, timer: &mut Option<Box<dyn Timer>>) -> Poll<bool> {
        loop {
            let is_closed = matches!(self.line, Line::Closed);
            let (ping, has_ended) = self.shared.with_lock(|inner| {
                let slot = &mut inner.services().pings;
                let pings = slot.get_or_insert_default();
                let ping = pings.pop();
                pings.idle = ping.is_none().then(|| cx.waker().clone());
                // Decided under the lock under which callers look for a task: the next caller spawns another.
                let has_ended = ping.is_none() && is_closed;
                if has_ended {
                    *slot = None;
                }
                (ping, has_ended)
            });
            self.has_ended = has_ended;
            if ping.is_some() || has_ended {
                self.ping = ping;
                return Poll::Ready(!has_ended);
            }
            if self.poll_idle(cx, timer).is_pending() {
                return Poll::Pending;
            }
        }
    }

    /// Finishes the stream once it is too old for another ping, and drops it once the peer has ended it. Ready when
    /// something changed.
    fn poll_idle(&mut self, cx: &mut Context<'_>, timer: &mut Option<Box<dyn Timer>>) -> Poll<()> {
        let runtime = self.shared.runtime();
        let length = if matches!(self.line, Line::Open(_)) { REUSE_LIMIT } else { GOODBYE };
        let clock = timer.get_or_insert_with(|| {
            let mut timer = runtime.timer();
            timer.reset(Some(after(runtime, length)));
            timer
        });
        let is_late = clock.poll_expired(cx).is_ready();
        match mem::replace(&mut self.line, Line::Closed) {
            Line::Open(known) if is_late => {
                let mut stream = known.stream;
                if stream.finish().is_ok() {
                    self.line = Line::Finished(stream);
                }
                *timer = None;
            }
            Line::Open(known) => {
                // Without an active ping, any input means the end of the stream or a protocol violation.
                if known.stream.poll_read_chunk(cx).is_pending() {
                    self.line = Line::Open(known);
                    return Poll::Pending;
                }
            }
            Line::Finished(stream) if !is_late => match stream.poll_read_chunk(cx) {
                Poll::Ready(Ok(Some(_))) => self.line = Line::Finished(stream),
                Poll::Ready(_) => {}
                Poll::Pending => {
                    self.line = Line::Finished(stream);
                    return Poll::Pending;
                }
            },
            Line::Finished(_) | Line::Closed => {}
        }
        Poll::Ready(())
    }
}

/// A task that is dropped early leaves no caller waiting.
impl Drop for Task {
    fn drop(&mut self) {
        if self.has_ended {
            return;
        }
        let (waiting, reason) = self.shared.with_lock(|inner| {
            let reason = inner.reason().unwrap_or(CloseReason::Io);
            (inner.services().pings.take(), reason)
        });
        let waiting = waiting.into_iter().flat_map(|pings| pings.waiting);
        for ping in self.ping.take().into_iter().chain(waiting) {
            ping.round_trip.set(Err(OpenStreamError::ConnectionLost(reason.clone()).into()));
        }
    }
}
