//! One node: it runs the programs of its streams, shuts down, and writes all of that into the ledger.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    sync::{Arc, Mutex},
    task::{Context, Poll, ready},
    time::Duration,
};

use septa_driver::runtime::{Runtime, Timer};

use super::{
    ledger::{End, Ledger, Side},
    on_driver::OnDriver,
    on_host::OnHost,
    program::{Program, Step},
    scheduler::{Fallible, Output, Scheduler, Setup},
};

const CHUNK_LEN: usize = 32 * 1024;

pub(super) struct Application {
    runtime: Arc<dyn Runtime>,
    side: Side,
    ledger: Arc<Mutex<Ledger>>,
    /// The programs whose streams have not come yet.
    waiting: BTreeMap<usize, Program>,
    running: BTreeMap<usize, Running>,
    /// The time from when all streams are open to the shutdown, and its deadline. `None` once it has begun.
    shutdown: Option<(Duration, Duration)>,
    delay: Option<Box<dyn Timer>>,
    has_shut_down: bool,
}

struct Running {
    program: Program,
    pause: Option<Box<dyn Timer>>,
}

impl Application {
    pub(super) fn new(
        setup: &Setup,
        programs: Vec<Program>,
        ledger: Arc<Mutex<Ledger>>,
        shutdown: (Duration, Duration),
    ) -> Self {
        Self {
            runtime: setup.runtime.clone(),
            side: setup.side,
            ledger,
            waiting: programs.into_iter().enumerate().collect(),
            running: BTreeMap::new(),
            shutdown: Some(shutdown),
            delay: None,
            has_shut_down: false,
        }
    }

    pub(super) async fn run(mut self, setup: Setup) {
        let mut node: Box<dyn Scheduler> = match setup.is_on_host {
            true => Box::new(OnHost::start(&setup).await.unwrap()),
            false => Box::new(OnDriver::start(&setup).await.unwrap()),
        };
        poll_fn(|cx| self.poll(cx, &mut *node)).await;
    }

    fn poll(&mut self, cx: &mut Context<'_>, node: &mut dyn Scheduler) -> Poll<()> {
        for number in Vec::from_iter(self.running.keys().copied()) {
            if self.poll_program(cx, node, number).is_ready() {
                self.running.remove(&number);
                self.note(number, |end| end.is_released = true);
                node.release(number);
            }
        }
        self.shut_down_if_due(cx, node);

        while let Poll::Ready(output) = node.poll(cx) {
            match output {
                Output::Stream(number) => {
                    let program = self.waiting.remove(&number).expect("a stream comes once");
                    self.running.insert(number, Running { program, pause: None });
                    self.note(number, |end| end.is_open = true);
                }
                Output::Node(event) => self.ledger.lock().unwrap().handle_event(self.side, &event),
                Output::ShutDown(is_ok) => {
                    self.has_shut_down = true;
                    self.ledger.lock().unwrap().handle_shutdown(self.side, is_ok);
                }
            }
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn shut_down_if_due(&mut self, cx: &mut Context<'_>, node: &mut dyn Scheduler) {
        let Some((delay, deadline)) = self.shutdown.filter(|_| self.waiting.is_empty()) else { return };
        // The peer's last `open` ends a moment after this end's last stream has come.
        let timer = self.delay.get_or_insert_with(|| start_timer(&*self.runtime, delay + Duration::from_secs(1)));
        if timer.poll_expired(cx).is_ready() {
            self.shutdown = None;
            node.shutdown(deadline);
        }
    }

    /// Ready once the program has ended or failed.
    fn poll_program(&mut self, cx: &mut Context<'_>, node: &mut dyn Scheduler, number: usize) -> Poll<()> {
        while let Some(step) = self.running[&number].program.front().copied() {
            let outcome = ready!(self.poll_step(cx, node, number, step));
            let program = &mut self.running.get_mut(&number).unwrap().program;
            match outcome {
                Ok(Some(rest)) => program[0] = rest,
                Ok(None) => _ = program.pop_front(),
                Err(error) => {
                    self.note(number, |end| end.error = Some(format!("{step:?}: {error}")));
                    break;
                }
            }
        }
        Poll::Ready(())
    }

    /// Returns what is left of the step.
    fn poll_step(
        &mut self,
        cx: &mut Context<'_>,
        node: &mut dyn Scheduler,
        number: usize,
        step: Step,
    ) -> Poll<Fallible<Option<Step>>> {
        match step {
            Step::Write(len) => {
                let written = ready!(node.poll_write(cx, number, &[0; CHUNK_LEN][..len.min(CHUNK_LEN)]))?;
                self.note(number, |end| end.written += written);
                return Poll::Ready(Ok((written < len).then_some(Step::Write(len - written))));
            }
            Step::Read(len) => {
                let polled = node.poll_read(cx, number, &mut [0; CHUNK_LEN][..len.min(CHUNK_LEN)]);
                self.note(number, |end| end.is_reading = polled.is_pending());
                let read = ready!(polled)?;
                self.note(number, |end| {
                    end.read += read;
                    end.has_read_end = read == 0;
                });
                return Poll::Ready(Ok((0 < read && read < len).then(|| Step::Read(len - read))));
            }
            Step::Pause(time) => {
                let pause = &mut self.running.get_mut(&number).unwrap().pause;
                ready!(pause.get_or_insert_with(|| start_timer(&*self.runtime, time)).poll_expired(cx));
                *pause = None;
            }
            Step::Finish => {
                node.finish(number)?;
                self.note(number, |end| end.is_finished = true);
            }
            Step::Confirm => {
                ready!(node.poll_confirmed(cx, number))?;
                self.ledger.lock().unwrap().handle_confirmation(number, self.side);
            }
            Step::Reset => {
                node.reset(number);
                self.note(number, |end| end.is_reset = true);
            }
            Step::AwaitCancellation => {
                ready!(node.poll_cancelled(cx, number));
                self.note(number, |end| end.knows_cancellation = true);
            }
            Step::Keep if self.has_shut_down => {}
            Step::Keep => return Poll::Pending,
        }
        Poll::Ready(Ok(None))
    }

    fn note(&self, number: usize, change: impl FnOnce(&mut End)) {
        change(self.ledger.lock().unwrap().end(number, self.side));
    }
}

fn start_timer(runtime: &dyn Runtime, time: Duration) -> Box<dyn Timer> {
    let mut timer = runtime.timer();
    timer.reset(Some(runtime.now().saturating_add(time)));
    timer
}
