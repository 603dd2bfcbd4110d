//! The task of one connection: owns the socket's input and moves bytes.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use septa_core::{Connection as Core, Instant, Role, buf::SpareBlocks, connection::RecordOpener};

use super::{
    inner::{Inner, Settled},
    output::Progress,
    shared::Shared,
    worker::Worker,
};
use crate::{
    runtime::{SocketReader, Timer},
    system_error::explain,
};

/// Rounds of transmit and receive before other tasks get their turn. With a single round, yielding each time would
/// triple the round-trip time.
const ROUNDS: usize = 8;
/// Size of an input from which lending buffers to the core pays off.
const MUCH: usize = 16 * 1024;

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
    /// The dialing application got its turn after the handshake.
    yielded: bool,
}

/// The next step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Todo {
    /// Sleep unless there is input: every other source of work wakes the task.
    Settled,
    Receive,
    Transmit,
    /// The connection has ended.
    End,
}

/// Whether a round without input transmits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Look {
    /// The record layer may be ready to be detached.
    Always,
    IfAny,
    /// The last attempt sent nothing: the socket is full, or a handle holds the output. Either wakes the task.
    Never,
}

struct Received {
    progress: Progress,
    next: Todo,
}

impl Received {
    const NOTHING: Self = Self { progress: Progress::Nothing, next: Todo::Receive };
}

impl ConnectionTask {
    pub(crate) fn new(shared: Arc<Shared>, reader: Box<dyn SocketReader>) -> Self {
        let timer = shared.runtime().timer();
        Self { shared, reader, opener: None, timer, deadline: None, timer_wakes: None, yielded: false }
    }

    /// Drives the connection, reading before anything else. An incoming message is then handled under one lock. A task
    /// that was woken by a handle which has flushed since finds this out cheaply.
    fn drive(&mut self, cx: &mut Context<'_>, worker: &mut Worker) -> Poll<()> {
        let mut now = self.shared.now();
        let mut look = if self.opener.is_none() { Look::Always } else { Look::IfAny };
        let (mut sent, mut failed, mut is_busy, mut is_settled) = (Progress::Nothing, false, false, false);
        for _ in 0..ROUNDS {
            is_busy |= sent == Progress::Much;
            let received = self.receive(cx, now, worker, is_busy, failed);
            is_busy |= received.progress == Progress::Much;
            let todo = match (received.next, sent) {
                (Todo::End, _) => Todo::End,
                // Much was sent, so there is probably more by now.
                (_, Progress::Much) => Todo::Transmit,
                _ if received.progress != Progress::Nothing => received.next,
                _ if is_settled => Todo::Settled,
                _ => self.settle(cx, now, (!is_busy).then_some(&mut worker.spares), look),
            };
            if received.progress == Progress::Much {
                now = self.shared.now();
            }
            sent = Progress::Nothing;
            let after_input = is_settled;
            is_settled = todo == Todo::Settled;
            match todo {
                Todo::End => return Poll::Ready(()),
                Todo::Transmit if self.should_yield() => break,
                Todo::Transmit => {
                    (sent, failed) = self.transmit(cx, now, &mut worker.scratch);
                    look = if sent == Progress::Nothing { Look::Never } else { Look::IfAny };
                }
                Todo::Receive => look = Look::IfAny,
                Todo::Settled if received.progress != Progress::Nothing => {}
                Todo::Settled if after_input && self.is_timer_set(cx, now) => return Poll::Pending,
                Todo::Settled => match self.poll_timer(cx) {
                    Poll::Ready(()) => (now, look, is_settled) = (self.shared.now(), Look::IfAny, false),
                    Poll::Pending => return Poll::Pending,
                },
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Checks for all other work after a read without input, and prepares for sleep. Returns buffers to the worker if
    /// `spares` is given, which is when they are not needed again at once.
    #[inline(never)]
    fn settle(&mut self, cx: &mut Context<'_>, now: Instant, spares: Option<&mut SpareBlocks>, look: Look) -> Todo {
        let (todo, settled) = self.shared.task(|inner| {
            inner.expire(now);
            if inner.is_done() {
                return (Todo::End, None);
            }
            if look == Look::Always || (look == Look::IfAny && inner.has_output()) {
                inner.set_task(cx.waker());
                return (Todo::Transmit, None);
            }
            (Todo::Settled, Some(inner.settle(now, cx.waker(), spares)))
        });
        self.prepare_sleep(cx, settled);
        todo
    }

    fn prepare_sleep(&mut self, cx: &mut Context<'_>, settled: Option<Settled>) {
        let Some(Settled { deadline, is_idle }) = settled else { return };
        if is_idle {
            self.rest(cx);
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
        match &mut self.timer_wakes {
            Some(waker) => waker.clone_from(cx.waker()),
            None => self.timer_wakes = Some(cx.waker().clone()),
        }
        let expired = self.timer.poll_expired(cx);
        if expired.is_ready() {
            // The timer has used its waker, even if the clock has not reached the deadline.
            self.timer_wakes = None;
        }
        expired
    }

    /// Whether to let the dialing application run before the last message of the handshake is sent. True once.
    ///
    /// The application was just woken, and its first data can then leave in the same system call.
    #[inline(never)]
    fn should_yield(&mut self) -> bool {
        if self.yielded || self.shared.role != Role::Dialer {
            return false;
        }
        self.yielded = self.shared.quietly(|inner| inner.opened().is_some());
        self.yielded
    }

    /// Releases memory that an idle connection does not need.
    #[inline(never)]
    fn rest(&mut self, cx: &mut Context<'_>) {
        if let Some(opener) = &mut self.opener {
            opener.rest();
        }
        if let Some(mut output) = self.shared.lock_output(cx.waker()) {
            output.rest();
        }
    }

    /// Transmits, unless a handle is doing so. The boolean tells whether the output has failed.
    #[inline(never)]
    fn transmit(&mut self, cx: &mut Context<'_>, now: Instant, scratch: &mut [u8]) -> (Progress, bool) {
        let Some(mut output) = self.shared.lock_output(cx.waker()) else { return (Progress::Nothing, false) };
        if self.opener.is_none() {
            self.opener = output.detach_records(&self.shared);
        }
        let sent = output.transmit(&self.shared, now, cx, scratch);
        (sent.progress, output.has_failed())
    }

    /// Reads once. Decrypts the data before taking the connection's lock.
    fn receive(
        &mut self,
        cx: &mut Context<'_>,
        now: Instant,
        worker: &mut Worker,
        is_busy: bool,
        output_failed: bool,
    ) -> Received {
        let scratch = &mut worker.scratch;
        let room = match &self.opener {
            Some(_) => scratch.len(),
            None => self.shared.quietly(|inner| inner.core().map_or(0, |core| core.recv_room())).min(scratch.len()),
        };
        let Some(buffer) = scratch.get_mut(..room).filter(|buffer| !buffer.is_empty()) else {
            return Received::NOTHING;
        };
        match self.reader.poll_read(cx, buffer) {
            Poll::Ready(Ok(0)) => self.end(|core, now| core.handle_recv_eof(now)),
            Poll::Ready(Ok(count)) => {
                let progress = if count < MUCH { Progress::Small } else { Progress::Much };
                let data = buffer.get_mut(..count).unwrap_or_default();
                let next = self.received(cx, now, data, &mut worker.spares, is_busy);
                return Received { progress, next };
            }
            Poll::Ready(Err(error)) => self.end(|core, now| tell_failure(core, now, &error, true)),
            Poll::Pending if output_failed => {
                let error = self.shared.lock_output(cx.waker()).and_then(|mut output| output.take_error());
                self.end(|core, now| match error {
                    Some(error) => tell_failure(core, now, &error, false),
                    None => core.handle_io_error(now),
                });
            }
            Poll::Pending => return Received::NOTHING,
        }
        // The end of the input is the end of the connection, unless earlier data waits for admission.
        let is_done = self.shared.quietly(|inner| inner.is_done());
        Received { progress: Progress::Small, next: if is_done { Todo::End } else { Todo::Transmit } }
    }

    fn received(
        &mut self,
        cx: &mut Context<'_>,
        now: Instant,
        data: &mut [u8],
        spares: &mut SpareBlocks,
        is_busy: bool,
    ) -> Todo {
        let is_much = data.len() >= MUCH;
        match &mut self.opener {
            Some(opener) => {
                let opened = opener.open(data);
                self.hand_over(cx, now, spares, is_busy, is_much, |core| core.handle_opened(now, &opened))
            }
            None => self.received_early(cx, now, data, spares, is_busy),
        }
    }

    /// Works like [`received`](Self::received), before the record layer was detached.
    #[cold]
    fn received_early(
        &mut self,
        cx: &mut Context<'_>,
        now: Instant,
        data: &mut [u8],
        spares: &mut SpareBlocks,
        is_busy: bool,
    ) -> Todo {
        let is_much = data.len() >= MUCH;
        self.hand_over(cx, now, spares, is_busy, is_much, |core| {
            // No more was read than the core has room for.
            let _ = core.handle_recv(now, data);
        })
    }

    /// Passes input to the core with `handle`. After little input there is probably no more, so this also prepares for
    /// sleep under the same lock.
    fn hand_over(
        &mut self,
        cx: &mut Context<'_>,
        now: Instant,
        spares: &mut SpareBlocks,
        is_busy: bool,
        is_much: bool,
        handle: impl FnOnce(&mut Core),
    ) -> Todo {
        let is_all = !is_much && self.opener.is_some();
        let take = |inner: &mut Inner| {
            inner.expire(now);
            if let Ok(core) = inner.core() {
                if is_much {
                    core.lend_spare_blocks(spares);
                }
                handle(core);
            }
            spares
        };
        let (todo, settled) = self.shared.task_then(take, |inner, spares| {
            if inner.is_done() {
                return (Todo::End, None);
            }
            let has_output = inner.has_output();
            if !has_output && is_all {
                return (Todo::Settled, Some(inner.settle(now, cx.waker(), (!is_busy).then_some(spares))));
            }
            inner.set_task(cx.waker());
            (if has_output { Todo::Transmit } else { Todo::Receive }, None)
        });
        self.prepare_sleep(cx, settled);
        todo
    }

    #[cold]
    fn end(&mut self, tell: impl FnOnce(&mut septa_core::Connection, Instant)) {
        let now = self.shared.now();
        self.shared.task(|inner| {
            if let Ok(core) = inner.core() {
                tell(core, now);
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
