//! The task of one QUIC connection: takes its datagrams from the port, and sends its own.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use septa_core::{Instant, connection::TRANSMIT_BUFFER, quic::Datagrams};

use super::{inner::Inner, port::Place, schedule::Demand, shared::Shared, worker::Worker};
use crate::{error::explain_connect, runtime::Timer};

/// Batches sent before other tasks get their turn.
const ROUNDS: usize = 8;

/// Drives a connection until it has ended. Handles never send by themselves here: they wake the task.
pub(super) struct QuicTask {
    shared: Arc<Shared>,
    /// `None` once it is dropped, which comes before the node hears of the end.
    place: Option<Place>,
    /// The waker that the port has.
    registered: Option<Waker>,
    timer: Box<dyn Timer>,
    deadline: Option<Instant>,
    /// See [`Schedule::take_should_gather`](super::schedule::Schedule::take_should_gather).
    should_gather: bool,
}

enum Step {
    Send(Datagrams),
    Again,
    Sleep { deadline: Option<Instant>, should_gather: bool },
    End,
}

impl QuicTask {
    pub(super) fn new(shared: Arc<Shared>, place: Place) -> Self {
        Self {
            timer: shared.runtime().timer(),
            shared,
            place: Some(place),
            registered: None,
            deadline: None,
            should_gather: false,
        }
    }

    fn drive(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<()> {
        if !self.registered.as_ref().is_some_and(|known| known.will_wake(cx.waker())) {
            if let Some(place) = &self.place {
                place.register(cx.waker());
            }
            self.registered = Some(cx.waker().clone());
        }

        if std::mem::take(&mut self.should_gather) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }

        let mut has_sent = false;
        for _ in 0..ROUNDS {
            let now = self.shared.now();
            // Input that arrives meanwhile wakes the task, so it need not be looked for between batches.
            if !std::mem::take(&mut has_sent) {
                self.take_input(cx, now);
            }

            match self.next_step(now, buffer) {
                Step::Send(datagrams) => {
                    self.send(&datagrams, buffer);
                    has_sent = true;
                }
                Step::Again => {}
                Step::Sleep { deadline, should_gather } => {
                    self.should_gather = should_gather;
                    if std::mem::replace(&mut self.deadline, deadline) != deadline {
                        self.timer.reset(deadline);
                    }
                    std::task::ready!(self.timer.poll_expired(cx));
                }
                Step::End => return Poll::Ready(()),
            }
        }

        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Handles input and timers, then the events that they cause.
    fn take_input(&self, cx: &Context<'_>, now: Instant) {
        self.shared.update(|inner| {
            inner.schedule.set_task(cx.waker());
            if let Ok(core) = inner.core() {
                core.handle_datagrams(now);
            }
            inner.expire(now);
        });
    }

    /// Takes one batch of output.
    fn next_step(&self, now: Instant, buffer: &mut [u8]) -> Step {
        let transmit = |inner: &mut Inner| inner.core().ok()?.poll_datagrams(now, buffer);
        self.shared.update_then(transmit, |inner, datagrams| {
            inner.with_schedule(|schedule, core| {
                schedule.framed(core, 0);
                match datagrams {
                    Some(datagrams) => Step::Send(datagrams),
                    None if core.is_done() => Step::End,
                    None if core.has_output() => Step::Again,
                    None => {
                        Step::Sleep { deadline: schedule.arm(core, now), should_gather: schedule.take_should_gather() }
                    }
                }
            })
        })
    }

    fn send(&self, datagrams: &Datagrams, buffer: &[u8]) {
        if let Some(place) = &self.place
            && let Err(error) = place.send(datagrams, buffer)
        {
            let now = self.shared.now();
            let cause = explain_connect(&error);
            self.shared.update(|inner| {
                if let Ok(core) = inner.core() {
                    core.handle_send_failed(now, &cause);
                }
            });
        }
    }
}

impl Future for QuicTask {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut worker = Worker::take();
        let outcome = self.get_mut().drive(cx, &mut worker.scratch[..TRANSMIT_BUFFER]);
        worker.put_back();
        outcome
    }
}

impl Drop for QuicTask {
    fn drop(&mut self) {
        // Closing a UDP socket tells the peer nothing.
        let now = self.shared.now();
        let buffer = &mut [0; septa_core::quic::MAX_DATAGRAM_LEN];
        let last = self.shared.update(|inner| {
            let core = inner.core().ok()?;
            core.handle_io_error(now);
            core.poll_datagrams(now, buffer)
        });
        if let Some(last) = &last {
            self.send(last, buffer);
        }

        self.place = None;
        self.shared.task_ended();
    }
}
