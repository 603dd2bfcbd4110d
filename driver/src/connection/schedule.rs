//! Decides who reads, writes, wakes and sleeps on a connection.

use std::task::Waker;

use septa_core::Instant;

use crate::waiters::{Woken, set_waker};

/// Length from which a read or write counts as bulk data, of which more is probably on its way. After less, checking
/// again would only delay the message.
pub(super) const BULK: usize = 16 * 1024;

/// The state machine that divides a connection's I/O between its task and its handles.
///
/// Only the task reads. The task writes, and so does a handle that flushes. Both report what happened, under the
/// connection's lock, and follow the answer. The first matching row of an event applies.
///
/// | event | condition | [`Writer`] becomes | answer |
/// |---|---|---|---|
/// | a handle [`transferred`](Self::transferred) data | `Idle`, output | `Active` | wake the task |
/// | a handle [`commanded`](Self::commanded) | `Idle`, output | `Active` | wake the task |
/// | | urgent | | wake the task |
/// | a handle that will flush [`claim`](Self::claim)s | `Idle`, output | `Active` | flush, or report `flushed` |
/// | a handle [`flushed`](Self::flushed), with work left | `Blocked` | | wake the task |
/// | | | `Idle` | as `commanded` |
/// | a buffer was [`framed`](Self::framed) | output, or bulk | `Active` | `Write` |
/// | | urgent | `Idle` | `Check` |
/// | | | `Idle` | `Sleep` |
/// | the socket [`blocked`](Self::blocked) | | `Blocked` | |
/// | the socket [`drained`](Self::drained) | | `Active` | |
/// | the task [`wrote`](Self::wrote) | nothing | | `Wait` |
/// | | bulk | | `Write` |
/// | | | | `Check` |
/// | the task [`read`](Self::read) | done | | `End` |
/// | | in `Write`; or in `Upgrade`, no input | `Active` | `Write` |
/// | | in `Wait`, no input, `Idle`, output | `Active` | `Write` |
/// | | in `Wait`, no input | | `Sleep` |
/// | | `Blocked`, output or shutdown | `Active` | `Write` |
/// | | more input is likely | `Idle` | `Check` |
/// | | | `Idle` | `Sleep` |
///
/// Only `drained` leaves `Blocked`. "Urgent" means done, shutdown, or a deadline before the one of the task's timer.
pub(super) struct Schedule {
    writer: Writer,
    /// The deadline that the task's timer is set to.
    timer: Option<Instant>,
    task: Option<Waker>,
    /// The streams that input has made ready since the task last slept.
    readied: u8,
}

/// Who is responsible for new output.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Writer {
    /// The handle that creates output must flush it or wake the task.
    Idle,
    /// The task or a flushing handle will check for output before it stops.
    Active,
    /// The socket is full and will wake the task, or it has failed and the task will end.
    Blocked,
}

/// What to do next. The task tries to read before every step except `End`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum TaskStep {
    /// The first step while the core still encrypts. Writes even without output, which detaches the record layer.
    Upgrade,
    /// Ask the schedule again.
    Check,
    Write,
    /// Like `Check`, but do not retry the write: the full socket or the flushing handle will wake the task.
    Wait,
    /// Stop. Every source of new work wakes the task.
    Sleep,
    /// The connection has ended.
    End,
}

/// The result of the task's attempt to read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Input {
    None,
    /// Some bytes, probably the last for now.
    Last,
    /// Some bytes, and probably more to come.
    More,
}

/// The needs of a connection's core. A trait, so that each transition computes only those that it depends on.
pub(super) trait Demand {
    fn has_output(&self) -> bool;
    /// Whether the socket's output must be shut down. Stays true afterwards.
    fn wants_shutdown(&self) -> bool;
    /// Whether the task must end.
    fn is_done(&self) -> bool;
    fn deadline(&self) -> Option<Instant>;
}

impl Schedule {
    /// Creates the schedule of a connection whose task is about to run.
    pub(super) fn new() -> Self {
        Self { writer: Writer::Active, timer: None, task: None, readied: 0 }
    }

    /// A handle has read or written a stream.
    pub(super) fn transferred(&mut self, core: &impl Demand, woken: &mut Woken) {
        if self.claim(core) {
            self.wake(woken);
        }
    }

    /// A handle has made a call that can also change deadlines or end the connection.
    pub(super) fn commanded(&mut self, core: &impl Demand, woken: &mut Woken) {
        if self.claim(core) || self.is_urgent(core) {
            self.wake(woken);
        }
    }

    /// A handle has stopped flushing before it reached [`TaskStep::Sleep`].
    pub(super) fn flushed(&mut self, core: &impl Demand, woken: &mut Woken) {
        // The socket does not have the task's waker yet.
        if self.writer == Writer::Blocked {
            return self.wake(woken);
        }
        self.set_writer(Writer::Idle);
        self.commanded(core, woken);
    }

    /// The task or a handle has taken `length` bytes from the core. Returns its step after writing them.
    pub(super) fn framed(&mut self, core: &impl Demand, length: usize) -> TaskStep {
        if length >= BULK || core.has_output() {
            self.set_writer(Writer::Active);
            return TaskStep::Write;
        }
        self.set_writer(Writer::Idle);
        // The first ping may be in this output, and its answer has a deadline.
        if self.is_urgent(core) { TaskStep::Check } else { TaskStep::Sleep }
    }

    /// The socket has not accepted all of a buffer, or has failed.
    pub(super) fn blocked(&mut self) {
        self.writer = Writer::Blocked;
    }

    /// The task has written the rest of that buffer, and frames the next.
    pub(super) fn drained(&mut self) {
        self.writer = Writer::Active;
    }

    /// The task has stopped writing after a buffer of `length` bytes; 0 if it could write none. Needs no lock.
    pub(super) fn wrote(length: usize) -> TaskStep {
        match length {
            0 => TaskStep::Wait,
            1..BULK => TaskStep::Check,
            BULK.. => TaskStep::Write,
        }
    }

    /// Whether the task can take `step` after a read without input, and save the lock for [`read`](Self::read).
    pub(super) fn is_decided(step: TaskStep) -> bool {
        matches!(step, TaskStep::Write | TaskStep::Sleep)
    }

    /// The task has tried to read before `step`. Returns the step to take instead.
    pub(super) fn read(&mut self, core: &impl Demand, step: TaskStep, input: Input) -> TaskStep {
        let must_write = match (step, input) {
            _ if core.is_done() => return TaskStep::End,
            (TaskStep::Write, _) | (TaskStep::Upgrade, Input::None) => true,
            (TaskStep::Wait, Input::None) => return if self.claim(core) { TaskStep::Write } else { TaskStep::Sleep },
            _ => self.writer == Writer::Blocked || core.has_output() || core.wants_shutdown(),
        };
        if must_write {
            self.set_writer(Writer::Active);
            return TaskStep::Write;
        }
        self.set_writer(Writer::Idle);
        if input == Input::More { TaskStep::Check } else { TaskStep::Sleep }
    }

    /// Returns the deadline for the timer of a task that was told to sleep.
    pub(super) fn arm(&mut self, core: &impl Demand, now: Instant) -> Option<Instant> {
        // A running timer is never postponed. Each short stream has a deadline that ends with it, and moving the timer
        // back and forth for each costs more than one early wake-up: in tokio, a system call and a thread switch.
        let running = self.timer.filter(|deadline| now < *deadline);
        self.timer = running.into_iter().chain(core.deadline()).min();
        self.timer
    }

    /// Input has woken the reader of a stream, or has brought a new one.
    pub(super) fn readied(&mut self) {
        self.readied = self.readied.saturating_add(1);
    }

    /// Whether a task that was told to sleep yields once when it is woken, so that the answers of several streams leave
    /// together. tokio runs a woken task before all others, and each answer would get a system call of its own.
    pub(super) fn take_should_gather(&mut self) -> bool {
        std::mem::take(&mut self.readied) > 1
    }

    pub(super) fn set_task(&mut self, task: &Waker) {
        set_waker(&mut self.task, task);
    }

    pub(super) fn take_task(&mut self) -> Option<Waker> {
        self.task.take()
    }

    pub(super) fn wake(&self, woken: &mut Woken) {
        woken.extend(self.task.clone());
    }

    /// Assigns output that has no writer. If there is such output, the caller must send it or wake the task.
    pub(super) fn claim(&mut self, core: &impl Demand) -> bool {
        let is_unclaimed = self.writer == Writer::Idle && core.has_output();
        if is_unclaimed {
            self.writer = Writer::Active;
        }
        is_unclaimed
    }

    fn set_writer(&mut self, writer: Writer) {
        if self.writer != Writer::Blocked {
            self.writer = writer;
        }
    }

    fn is_urgent(&self, core: &impl Demand) -> bool {
        let is_earlier = |deadline: Instant| self.timer.is_none_or(|timer| deadline < timer);
        core.is_done() || core.wants_shutdown() || core.deadline().is_some_and(is_earlier)
    }
}

#[cfg(test)]
mod tests;
