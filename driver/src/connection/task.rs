//! The task of one connection: owns the socket's input and moves bytes.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use septa_core::{
    Connection as Core, Instant, Role,
    buf::SpareBlocks,
    connection::{RecordOpener, TRANSMIT_BUFFER},
};

use super::{
    inner::Inner,
    schedule::{BULK, Input, Schedule, TaskStep},
    shared::Shared,
    worker::Worker,
};
use crate::{
    runtime::{SocketReader, Timer},
    system_error::explain,
    waiters::set_waker,
};

/// Rounds of transmit and receive before other tasks get their turn. With a single round, yielding each time would
/// triple the round-trip time.
const ROUNDS: usize = 8;

// Functions that a simple exchange of messages does not need are not inlined. The code that runs for each message
// starts with the instruction cache that the system call left, so its size matters.

/// Drives a connection until it has ended.
///
/// If the task is dropped or panics before that, the handles learn that the connection is lost.
pub(crate) struct ConnectionTask {
    shared: Arc<Shared>,
    reader: Box<dyn SocketReader>,
    /// Set once the record layer is detached; until then the core decrypts.
    opener: Option<RecordOpener>,
    timer: Box<dyn Timer>,
    /// The deadline that the timer is set to.
    deadline: Option<Instant>,
    /// The waker that the timer will wake, once it was polled for that deadline.
    timer_wakes: Option<Waker>,
    yields: Yields,
    /// See [`Schedule::take_should_gather`].
    should_gather: bool,
}

/// The writes that have waited for the application so far; see [`ConnectionTask::should_yield`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Yields {
    None,
    /// The first one of an open connection. A dialer also waits before its first one after input.
    Opened,
    All,
}

/// The variables of one poll of the task.
struct Run<'a> {
    now: Instant,
    step: TaskStep,
    spares: &'a mut SpareBlocks,
    /// Bulk data was moved, so the core will soon need its spare blocks again.
    is_busy: bool,
    has_read: bool,
    output_failed: bool,
}

impl ConnectionTask {
    pub(crate) fn new(shared: Arc<Shared>, reader: Box<dyn SocketReader>) -> Self {
        let timer = shared.runtime().timer();
        Self {
            shared,
            reader,
            opener: None,
            timer,
            deadline: None,
            timer_wakes: None,
            yields: Yields::None,
            should_gather: false,
        }
    }

    /// Drives the connection, reading before anything else. An incoming message is then handled under one lock. A task
    /// that was woken by a handle which has flushed since finds this out cheaply.
    fn drive(&mut self, cx: &mut Context<'_>, worker: &mut Worker) -> Poll<()> {
        let Worker { scratch, spares } = worker;
        let step = if self.opener.is_none() { TaskStep::Upgrade } else { TaskStep::Check };
        let run =
            &mut Run { now: self.shared.now(), step, spares, is_busy: false, has_read: false, output_failed: false };

        for _ in 0..ROUNDS {
            let is_decided = Schedule::is_decided(run.step);
            let had_input = self.receive(cx, run, scratch);
            run.has_read |= had_input;
            if !had_input && !is_decided {
                self.check(cx, run);
            }

            match run.step {
                TaskStep::End => return Poll::Ready(()),
                TaskStep::Write if self.yields != Yields::All && self.should_yield(run.has_read) => break,
                TaskStep::Write => self.transmit(cx, run, &mut scratch[..TRANSMIT_BUFFER]),
                // The socket has the task's waker only after a pending read.
                TaskStep::Sleep if !had_input => {
                    if (is_decided && self.is_timer_set(cx, run.now)) || self.poll_timer(cx).is_pending() {
                        return Poll::Pending;
                    }
                    run.now = self.shared.now();
                    run.step = TaskStep::Check;
                }
                TaskStep::Upgrade | TaskStep::Check | TaskStep::Wait | TaskStep::Sleep => {}
            }
        }

        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Asks the schedule after a read without input.
    #[inline(never)]
    fn check(&mut self, cx: &Context<'_>, run: &mut Run<'_>) {
        self.advance(cx, run, Input::None, |inner, run| inner.expire(run.now));
    }

    /// Calls `update`, asks the schedule for the next step and prepares for sleep if that is next, all under one lock.
    fn advance(
        &mut self,
        cx: &Context<'_>,
        run: &mut Run<'_>,
        input: Input,
        update: impl FnOnce(&mut Inner, &mut Run<'_>),
    ) {
        let update = |inner: &mut Inner| {
            update(inner, run);
            run
        };
        let sleep = self.shared.update_then(update, |inner, run| {
            inner.schedule.set_task(cx.waker());
            run.step = inner.with_schedule(|schedule, core| schedule.read(core, run.step, input));
            if run.step != TaskStep::Sleep {
                return None;
            }

            if !run.is_busy
                && let Ok(core) = inner.core()
            {
                core.reclaim_spare_blocks(run.spares);
            }
            let deadline = inner.with_schedule(|schedule, core| schedule.arm(core, run.now));
            self.should_gather |= inner.schedule.take_should_gather();
            Some((deadline, inner.core().is_ok_and(|core| core.is_idle())))
        });

        let Some((deadline, is_idle)) = sleep else { return };
        if is_idle {
            self.rest();
        }
        if deadline != self.deadline {
            self.timer.reset(deadline);
            self.deadline = deadline;
            self.timer_wakes = None;
        }
    }

    /// Whether the timer will wake this task later, so that it need not be polled after each message.
    fn is_timer_set(&self, cx: &mut Context<'_>, now: Instant) -> bool {
        self.timer_wakes.as_ref().is_some_and(|waker| waker.will_wake(cx.waker()))
            && self.deadline.is_some_and(|deadline| now < deadline)
    }

    fn poll_timer(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        set_waker(&mut self.timer_wakes, cx.waker());
        let expired = self.timer.poll_expired(cx);
        if expired.is_ready() {
            // The timer has used its waker, even if the clock has not reached the deadline.
            self.timer_wakes = None;
        }
        expired
    }

    /// Whether to let the application run before the next write, so that its output leaves in the same system call.
    ///
    /// The application was just woken, by the end of the handshake or by the listener's first answer. All that waits
    /// for it is the last message of the handshake, or a pong.
    #[inline(never)]
    fn should_yield(&mut self, has_read: bool) -> bool {
        self.yields = match self.yields {
            Yields::None if self.shared.with_lock(|inner| inner.opened().is_none()) => return false,
            Yields::None if self.shared.role == Role::Dialer => Yields::Opened,
            Yields::Opened if !has_read => return false,
            Yields::None | Yields::Opened | Yields::All => Yields::All,
        };
        true
    }

    /// Releases memory that an idle connection does not need.
    #[inline(never)]
    fn rest(&mut self) {
        if let Some(opener) = &mut self.opener {
            opener.rest();
        }
        if let Some(mut output) = self.shared.lock_output() {
            output.rest();
        }
    }

    /// Transmits, unless a handle is doing so.
    #[inline(never)]
    fn transmit(&mut self, cx: &mut Context<'_>, run: &mut Run<'_>, scratch: &mut [u8]) {
        let mut length = 0;
        if let Some(mut output) = self.shared.lock_output() {
            if self.opener.is_none() {
                self.opener = output.detach_records(&self.shared);
            }
            length = output.transmit(&self.shared, run.now, cx, scratch);
            run.output_failed = output.has_failed();
        }

        run.is_busy |= length >= BULK;
        run.step = Schedule::wrote(length);
    }

    /// Reads once. True if there was data or the input has ended; the schedule has then chosen the next step.
    fn receive(&mut self, cx: &mut Context<'_>, run: &mut Run<'_>, scratch: &mut [u8]) -> bool {
        let room = match &self.opener {
            Some(_) => scratch.len(),
            None => self.shared.with_lock(|inner| inner.core().map_or(0, |core| core.recv_room())).min(scratch.len()),
        };
        let Some(buffer) = scratch.get_mut(..room).filter(|buffer| !buffer.is_empty()) else {
            return false;
        };

        match self.reader.poll_read(cx, buffer) {
            Poll::Ready(Ok(0)) => self.end(cx, run, |core, now| core.handle_recv_eof(now)),
            Poll::Ready(Ok(count)) => self.received(cx, run, buffer.get_mut(..count).unwrap_or_default()),
            Poll::Ready(Err(error)) => self.end(cx, run, |core, now| tell_failure(core, now, &error, true)),
            Poll::Pending if run.output_failed => self.receive_after_failure(cx, run, buffer),
            Poll::Pending => return false,
        }
        true
    }

    /// Reports the failed output once no input is left. That input can tell why the peer has closed, as a TLS alert
    /// does.
    #[cold]
    fn receive_after_failure(&mut self, cx: &Context<'_>, run: &mut Run<'_>, buffer: &mut [u8]) {
        if let count @ 1.. = self.reader.read_arrived(buffer) {
            return self.received(cx, run, buffer.get_mut(..count).unwrap_or_default());
        }

        let error = self.shared.lock_output().and_then(|mut output| output.take_error());
        self.end(cx, run, |core, now| match error {
            Some(error) => tell_failure(core, now, &error, false),
            None => core.handle_io_error(now),
        });
    }

    /// Decrypts `data` before taking the connection's lock, and passes it to the core.
    fn received(&mut self, cx: &Context<'_>, run: &mut Run<'_>, data: &mut [u8]) {
        let Some(opener) = &mut self.opener else { return self.received_early(cx, run, data) };
        let length = data.len();
        let opened = opener.open(data);
        self.deliver(cx, run, length, |core, now| core.handle_opened(now, &opened));
    }

    /// Works like [`received`](Self::received), before the record layer was detached.
    #[cold]
    fn received_early(&mut self, cx: &Context<'_>, run: &mut Run<'_>, data: &mut [u8]) {
        // No more was read than the core has room for.
        self.deliver(cx, run, data.len(), |core, now| _ = core.handle_recv(now, data));
    }

    /// Passes `length` bytes of input to the core with `handle`.
    fn deliver(&mut self, cx: &Context<'_>, run: &mut Run<'_>, length: usize, handle: impl FnOnce(&mut Core, Instant)) {
        let is_bulk = length >= BULK;
        let input = if is_bulk || self.opener.is_none() { Input::More } else { Input::Last };
        self.advance(cx, run, input, |inner, run| {
            inner.expire(run.now);
            if let Ok(core) = inner.core() {
                // Lending does not pay off for less.
                if is_bulk {
                    core.lend_spare_blocks(run.spares);
                }
                handle(core, run.now);
            }
        });

        if is_bulk {
            run.now = self.shared.now();
            run.is_busy = true;
        }
    }

    /// Reports the end of the input. That ends the connection, unless earlier data waits for admission.
    #[cold]
    fn end(&mut self, cx: &Context<'_>, run: &mut Run<'_>, report: impl FnOnce(&mut Core, Instant)) {
        run.now = self.shared.now();
        self.advance(cx, run, Input::More, |inner, run| {
            if let Ok(core) = inner.core() {
                report(core, run.now);
            }
        });
    }
}

/// Tells the core how the socket failed.
///
/// A peer that ends the connection resets it. Data that was being sent at that moment is lost, so a reset is harmless
/// only if it was found while reading.
#[cold]
fn tell_failure(core: &mut Core, now: Instant, error: &io::Error, is_reading: bool) {
    let is_reset = matches!(
        error.kind(),
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe | io::ErrorKind::NotConnected
    );
    match (is_reset, is_reading) {
        (true, true) => core.handle_reset(now),
        (true, false) => core.handle_io_error(now),
        (false, _) => core.handle_failure(now, &explain(error)),
    }
}

impl Future for ConnectionTask {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let task = self.get_mut();
        if std::mem::take(&mut task.should_gather) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }

        let mut worker = Worker::take();
        let outcome = task.drive(cx, &mut worker);
        worker.put_back();
        outcome
    }
}

impl Drop for ConnectionTask {
    fn drop(&mut self) {
        self.shared.task_ended();
    }
}
