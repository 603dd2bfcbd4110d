//! The output of a connection: frames are encrypted and written, by its task or by a handle that flushes.

use std::{
    io,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
};

use septa_core::{
    Instant,
    connection::{Framed, MIN_BULK_TRANSMIT, RecordOpener, RecordSealer},
};

use super::{
    inner::Inner,
    schedule::{Demand, TaskStep},
    shared::Shared,
};
use crate::runtime::SocketWriter;

/// Maximum number of buffers sent before the sender does other work.
const GATHERS: usize = 4;

/// The output half of a connection's socket, with the encryption in front of it.
///
/// Its lock is held across system calls, so senders do not wait for it. A sender that finds it locked leaves the work
/// to the holder ([`Shared::lock_output`]).
pub(super) struct Output {
    /// `None` over QUIC, and once the task has ended: remaining handles must not keep the socket open.
    writer: Option<Box<dyn SocketWriter>>,
    /// Set once the record layer is detached; until then the core encrypts.
    sealer: Option<RecordSealer>,
    /// The connection is open over a WebSocket or in a private network, where its core goes on encrypting.
    wraps_records: bool,
    /// The rest of the last buffer that the socket did not accept; usually empty and without memory.
    unsent: Vec<u8>,
    /// How much of `unsent` was written since. A buffer is far shorter than 4 GiB.
    sent: u32,
    /// The socket has taken everything, but has not finished sending it from a buffer of its own.
    is_flushing: bool,
    /// The write-stall timer is running.
    stalled: bool,
    state: State,
    /// The error of the socket, until the task has passed it to the core.
    error: Option<io::Error>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    /// Half-closed: everything was sent.
    Finished,
    /// The socket accepts no more data, but a last message of the peer may still be readable.
    Failed,
}

impl Output {
    pub(super) fn new(writer: Option<Box<dyn SocketWriter>>) -> Self {
        Self {
            writer,
            sealer: None,
            wraps_records: false,
            unsent: Vec::new(),
            sent: 0,
            is_flushing: false,
            stalled: false,
            state: State::Open,
            error: None,
        }
    }

    /// Releases memory, because nothing will be sent for some time.
    pub(super) fn rest(&mut self) {
        if let Some(sealer) = &mut self.sealer {
            sealer.rest();
        }
    }

    /// Drops this half of the socket permanently.
    pub(super) fn close(&mut self) {
        self.writer = None;
        self.sealer = None;
        self.unsent = Vec::new();
        self.state = State::Failed;
    }

    /// Returns the error of the socket, once.
    pub(super) fn take_error(&mut self) -> Option<io::Error> {
        self.error.take()
    }

    /// Whether the socket failed.
    pub(super) fn has_failed(&self) -> bool {
        self.state == State::Failed
    }

    /// Whether a handle can transmit: the connection is open, and the socket is not known to be full.
    pub(super) fn can_flush(&self) -> bool {
        (self.sealer.is_some() || self.wraps_records) && self.state == State::Open && !self.is_blocked()
    }

    /// Takes the encrypting half of the record layer once the core provides it, and returns the other.
    pub(super) fn detach_records(&mut self, shared: &Arc<Shared>) -> Option<RecordOpener> {
        if self.sealer.is_some() || self.wraps_records {
            return None;
        }

        let (sealer, opener) = shared.update(|inner| {
            let core = inner.core().ok()?;
            self.wraps_records = core.is_open() && core.wraps_records();
            core.detach_records()
        })?;
        self.sealer = Some(sealer);
        Some(opener)
    }

    /// Sends at most [`GATHERS`] buffers for the task. Returns the length of the last one that had data, or 0.
    ///
    /// If the socket is full, `cx` is woken when it is writable.
    pub(super) fn transmit(
        &mut self,
        shared: &Arc<Shared>,
        now: Instant,
        cx: &mut Context<'_>,
        scratch: &mut [u8],
    ) -> usize {
        let mut last = self.unsent.len();
        if last > 0 || self.is_flushing {
            match self.write_unsent(shared, now, cx) {
                Poll::Ready(Ok(())) => {}
                Poll::Ready(Err(error)) => self.fail_with(shared, error),
                Poll::Pending => return 0,
            }
        }

        for _ in 0..GATHERS {
            let ((), length, next) = self.send_buffer(|_| {}, shared, Some(now), cx, scratch);
            if length > 0 {
                last = length;
            }
            if next != TaskStep::Write {
                break;
            }
        }
        last
    }

    /// Sends at most [`GATHERS`] buffers for a handle that [can flush](Self::can_flush). Calls `write` under the lock
    /// that frames the first. Returns its result, and the step at which the handle stopped.
    pub(super) fn flush_after<T>(
        &mut self,
        write: impl FnOnce(&mut Inner) -> T,
        shared: &Arc<Shared>,
        scratch: &mut [u8],
    ) -> (T, TaskStep) {
        // If the socket is full, the task takes over and registers its own waker.
        let cx = &mut Context::from_waker(Waker::noop());
        let (written, _, next) = self.send_buffer(write, shared, None, cx, scratch);
        (written, if next == TaskStep::Write { self.flush_more(shared, cx, scratch) } else { next })
    }

    /// Encrypts and writes records that a handle has framed by itself. False if the task must take over.
    pub(super) fn send_framed(&mut self, shared: &Arc<Shared>, framed: Framed<'_>) -> bool {
        let sealed = self.seal(shared, framed);
        if let Poll::Ready(Err(error)) =
            self.write(shared, None, &mut Context::from_waker(Waker::noop()), sealed, false)
        {
            self.fail_with(shared, error);
        }
        !self.is_blocked()
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.has_failed() || self.is_flushing || !self.unsent.is_empty()
    }

    #[inline(never)]
    fn flush_more(&mut self, shared: &Arc<Shared>, cx: &mut Context<'_>, scratch: &mut [u8]) -> TaskStep {
        for _ in 1..GATHERS {
            let ((), _, next) = self.send_buffer(|_| {}, shared, None, cx, scratch);
            if next != TaskStep::Write {
                return next;
            }
        }
        TaskStep::Write
    }

    /// Calls `write` and frames one buffer under the connection's lock, then encrypts and writes it outside the lock.
    ///
    /// Returns the result of `write`, the length offered to the socket and the next step. Without `now`, it reads the
    /// clock only if the time matters.
    fn send_buffer<T>(
        &mut self,
        write: impl FnOnce(&mut Inner) -> T,
        shared: &Arc<Shared>,
        now: Option<Instant>,
        cx: &mut Context<'_>,
        scratch: &mut [u8],
    ) -> (T, usize, TaskStep) {
        let (written, data, (next, shut_down)) = self.fill(shared, now, scratch, write);
        let data = if self.state == State::Open { data } else { &[] };
        match self.write(shared, now, cx, data, shut_down) {
            Poll::Ready(Ok(())) if shut_down => self.half_close(shared, cx),
            Poll::Ready(Ok(())) | Poll::Pending => {}
            Poll::Ready(Err(error)) => self.fail_with(shared, error),
        }

        // A blocked socket was reported to the schedule, which outdates its answer.
        (written, data.len(), if self.is_blocked() { TaskStep::Check } else { next })
    }

    /// Shuts down the output.
    #[cold]
    fn half_close(&mut self, shared: &Shared, cx: &mut Context<'_>) {
        if let (State::Open, Some(writer)) = (self.state, &mut self.writer) {
            match writer.poll_shutdown(cx) {
                Poll::Ready(Ok(())) => self.state = State::Finished,
                Poll::Ready(Err(error)) => self.fail_with(shared, error),
                Poll::Pending => {}
            }
        }
    }

    /// Returns the result of `write`, the encrypted output and the result of [`report_framed`].
    fn fill<'s, T>(
        &mut self,
        shared: &Arc<Shared>,
        now: Option<Instant>,
        scratch: &'s mut [u8],
        write: impl FnOnce(&mut Inner) -> T,
    ) -> (T, &'s [u8], (TaskStep, bool)) {
        if self.sealer.is_none() {
            return fill_early(shared, now, scratch, write);
        }

        let frame = |inner: &mut Inner| {
            let written = write(inner);
            let framed = match inner.core() {
                Ok(core) => {
                    let now = match now {
                        Some(now) => now,
                        None if core.transmit_needs_time() => shared.now(),
                        // A time that is not later than the one that the core knows.
                        None => Instant::EPOCH,
                    };
                    core.poll_frames(now, scratch).unwrap_or_default()
                }
                Err(_) => Framed::default(),
            };
            (written, framed)
        };

        let (written, framed, next) = shared.update_then(frame, |inner, (written, framed)| {
            let next = report_framed(inner, framed.len());
            (written, framed, next)
        });
        (written, self.seal(shared, framed), next)
    }

    fn seal<'s>(&mut self, shared: &Shared, framed: Framed<'s>) -> &'s [u8] {
        if let Some(sealer) = &mut self.sealer
            && let Ok(sealed) = sealer.seal(framed)
        {
            return sealed;
        }

        // All nonces of the key are used: nothing more can be sent.
        self.fail(shared);
        &[]
    }

    /// Writes all of `data`, or keeps the rest for later.
    fn write(
        &mut self,
        shared: &Arc<Shared>,
        now: Option<Instant>,
        cx: &mut Context<'_>,
        data: &[u8],
        is_last: bool,
    ) -> Poll<io::Result<()>> {
        if data.len() >= MIN_BULK_TRANSMIT {
            self.update_unsent_limit(shared);
        }

        let mut rest = data;
        while !rest.is_empty()
            && let Some(writer) = &mut self.writer
        {
            match poll_write(writer, cx, rest, is_last) {
                Poll::Ready(Ok(count)) => {
                    self.taken(shared, now);
                    rest = rest.get(count..).unwrap_or_default();
                }
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending => {
                    self.unsent = rest.to_vec();
                    self.sent = 0;
                    self.blocked(shared, now);
                    return Poll::Pending;
                }
            }
        }

        // The shutdown that follows the last data flushes it.
        if data.is_empty() || is_last { Poll::Ready(Ok(())) } else { self.flush_socket(shared, now, cx) }
    }

    /// Has the socket send what it has buffered. Until it has, it counts as full.
    fn flush_socket(
        &mut self,
        shared: &Arc<Shared>,
        now: Option<Instant>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let flushed = self.writer.as_mut().map_or(Poll::Ready(Ok(())), |writer| writer.poll_flush(cx));
        self.is_flushing = flushed.is_pending();
        if self.is_flushing {
            self.blocked(shared, now);
        }
        flushed
    }

    #[inline(never)]
    fn update_unsent_limit(&mut self, shared: &Shared) {
        let Some(writer) = &mut self.writer else { return };
        shared.with_lock(|inner| {
            if let Ok(core) = inner.core() {
                core.update_unsent_limit(|limit| writer.set_unsent_limit(limit).is_ok());
            }
        });
    }

    fn write_unsent(&mut self, shared: &Arc<Shared>, now: Instant, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(rest) = self.unsent.get(self.sent as usize..)
            && !rest.is_empty()
            && let Some(writer) = &mut self.writer
        {
            match poll_write(writer, cx, rest, false) {
                Poll::Ready(Ok(count)) => {
                    self.taken(shared, Some(now));
                    self.sent += count as u32;
                }
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending => {
                    self.blocked(shared, Some(now));
                    return Poll::Pending;
                }
            }
        }

        self.unsent = Vec::new();
        ready!(self.flush_socket(shared, Some(now), cx))?;
        self.taken(shared, Some(now));
        shared.with_lock(|inner| inner.schedule.drained());
        Poll::Ready(Ok(()))
    }

    fn taken(&mut self, shared: &Arc<Shared>, now: Option<Instant>) {
        if std::mem::take(&mut self.stalled) {
            let now = now.unwrap_or_else(|| shared.now());
            shared.update(|inner| {
                if let Ok(core) = inner.core() {
                    core.handle_transmitted(now);
                }
            });
        }
    }

    /// Reports that the socket is full, unless it has accepted nothing since the last report.
    #[cold]
    fn blocked(&mut self, shared: &Arc<Shared>, now: Option<Instant>) {
        if !std::mem::replace(&mut self.stalled, true) {
            let now = now.unwrap_or_else(|| shared.now());
            shared.update(|inner| {
                inner.schedule.blocked();
                if let Ok(core) = inner.core() {
                    core.handle_transmit_blocked(now);
                }
            });
        }
    }

    #[cold]
    fn fail_with(&mut self, shared: &Shared, error: io::Error) {
        self.error.get_or_insert(error);
        self.fail(shared);
    }

    /// Marks the output as failed. The task keeps checking it until it has told the core.
    #[cold]
    pub(super) fn fail(&mut self, shared: &Shared) {
        self.state = State::Failed;
        self.unsent = Vec::new();
        self.is_flushing = false;
        shared.with_lock(|inner| inner.schedule.blocked());
    }
}

/// Works like [`Output::fill`], before the record layer was detached.
#[cold]
fn fill_early<'s, T>(
    shared: &Arc<Shared>,
    now: Option<Instant>,
    scratch: &'s mut [u8],
    write: impl FnOnce(&mut Inner) -> T,
) -> (T, &'s [u8], (TaskStep, bool)) {
    let now = now.unwrap_or_else(|| shared.now());
    let transmit = |inner: &mut Inner| {
        let written = write(inner);
        // The scratch buffer is longer than the required minimum.
        let length = inner.core().map_or(0, |core| core.poll_transmit(now, scratch).unwrap_or(0));
        (written, length)
    };

    let (written, length, next) =
        shared.update_then(transmit, |inner, (written, length)| (written, length, report_framed(inner, length)));
    (written, &scratch[..length], next)
}

/// Reports a framed buffer to the schedule. Returns the next step, and whether the output ends with this buffer.
fn report_framed(inner: &mut Inner, length: usize) -> (TaskStep, bool) {
    inner.with_schedule(|schedule, core| (schedule.framed(core, length), core.wants_shutdown()))
}

/// Writes to the socket. One that accepts nothing has failed.
fn poll_write(
    writer: &mut Box<dyn SocketWriter>,
    cx: &mut Context<'_>,
    data: &[u8],
    is_last: bool,
) -> Poll<io::Result<usize>> {
    match if is_last { writer.poll_write_last(cx, data) } else { writer.poll_write(cx, data) } {
        Poll::Ready(Ok(0)) => Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
        outcome => outcome,
    }
}
