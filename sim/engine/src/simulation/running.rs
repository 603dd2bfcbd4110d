//! The main loop of a simulation.

use std::{
    pin::pin,
    task::{Context, Poll},
    time::Duration,
};

use super::{Simulation, sweeper::Sweeper};
use crate::{
    event::Event,
    host::GRACE_PERIOD,
    ids::{MAIN, NO_HOST},
    invariant::{Broken, NO_PANICS},
    panics,
    plan::FaultKind,
    report::Level,
    schedule::Due,
    stalled::Stalled,
    standstill::Watchdog,
};

impl Simulation {
    /// Runs the simulation until `future` completes, and returns its output.
    ///
    /// Other tasks continue in the next call.
    ///
    /// # Errors
    /// The simulation deadlocked, reached the step limit, or broke an [invariant](Self::add_invariant). The future is
    /// dropped.
    pub fn block_on<F: Future>(&self, future: F) -> Result<F::Output, Stalled> {
        let _current = self.enter();
        let mut future = pin!(future);
        let waker = self.world.executor.main_waker();
        waker.wake_by_ref();
        let max_steps = self.lock(|state| state.max_steps);
        let is_panic_fatal = self.lock(|state| state.is_panic_fatal);
        let mut watchdog = self.lock(|state| state.stops_at_standstill).then(|| Watchdog::new(self.now()));
        let mut sweeper = self.lock(|state| state.create_environment.is_some()).then(Sweeper::default);

        for _ in 0..max_steps {
            if let Some(sweeper) = &mut sweeper {
                sweeper.before_step(&self.world);
            }
            let Some(due) = self.world.schedule.next() else {
                self.check(self.stats().steps, true)?;
                return Err(Stalled::Deadlock { tasks: self.live_tasks() });
            };
            let step = self.world.sink.begin_step();
            match due {
                Due::Alarm(alarm) => {
                    if alarm.is_late {
                        self.world.sink.fired(FaultKind::LateTimers, alarm.host);
                    }
                    self.world.sink.emit(Event::Alarm { host: alarm.host, is_late: alarm.is_late });
                    alarm.waker.wake();
                }
                Due::Task(id) => {
                    self.world.emit_polled(id);
                    if id == MAIN {
                        self.world.executor.begin_main();
                        let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
                        self.clean_up(is_panic_fatal);
                        if let Poll::Ready(output) = polled {
                            self.check(step, true)?;
                            return Ok(output);
                        }
                    } else {
                        if let Some(paused) = self.world.executor.run(id) {
                            self.world.sink.fired(FaultKind::Pause, paused);
                        }
                        self.clean_up(is_panic_fatal);
                    }
                    if let Some(watchdog) = &mut watchdog {
                        watchdog.count(&self.world, id)?;
                    }
                }
            }
            self.check(step, false)?;
        }
        self.check(self.stats().steps, true)?;
        Err(Stalled::Endless { tasks: self.live_tasks() })
    }

    /// Handles the crashes, exits and panics that the last poll caused.
    fn clean_up(&self, is_panic_fatal: bool) {
        self.world.run_pending_crashes();
        self.world.run_deferred();
        if is_panic_fatal && self.world.executor.has_panics() {
            self.blame_panics();
        }
    }

    /// Runs the simulation for a duration of virtual time.
    ///
    /// # Errors
    /// See [`block_on`](Self::block_on).
    pub fn run_for(&self, duration: Duration) -> Result<(), Stalled> {
        self.block_on(self.sleep(duration))
    }

    /// Runs the simulation until `holds` returns true. Returns false if `within` elapses first.
    ///
    /// `holds` is called at intervals of `every`; zero counts as one nanosecond.
    ///
    /// # Errors
    /// See [`block_on`](Self::block_on).
    pub fn run_until(
        &self,
        within: Duration,
        every: Duration,
        mut holds: impl FnMut() -> bool,
    ) -> Result<bool, Stalled> {
        let deadline = self.now().saturating_add(within);
        loop {
            if holds() {
                return Ok(true);
            }
            let left = deadline.saturating_duration_since(self.now());
            if left.is_zero() {
                return Ok(false);
            }
            self.run_for(left.min(every.max(Duration::from_nanos(1))))?;
        }
    }

    /// Runs the simulation until the processes that have got SIGTERM have ended.
    pub(crate) fn finish_terminations(&self) -> Result<(), Stalled> {
        let have_ended = || !self.world.hosts().iter().any(|host| host.is_terminating());
        self.run_until(GRACE_PERIOD, Duration::from_millis(100), have_ended)?;
        Ok(())
    }

    fn check(&self, step: u64, all: bool) -> Result<(), Broken> {
        let now = self.now();
        let broken = self.world.take_broken();
        let (invariant, why) = match broken {
            Some(broken) => broken,
            None => {
                let found = self.lock(|state| {
                    let mut due = state.invariants.iter_mut().filter(|invariant| all || invariant.is_due(step));
                    due.find_map(|invariant| invariant.check(now))
                });
                let Some(broken) = found else { return Ok(()) };
                broken
            }
        };
        Err(Broken { invariant, why, step, at: now })
    }

    fn blame_panics(&self) {
        for (task, description) in self.world.executor.take_panics() {
            let message = self.log_panic(&description);
            self.world.break_invariant(NO_PANICS, format!("{task}: {message}"));
        }
    }

    /// Logs the file and line of a [described](panics::describe) panic. Returns its message, which programs compare.
    pub(crate) fn log_panic(&self, description: &str) -> String {
        let message = panics::without_location(description);
        let text = format!("a panic{}", &description[message.len()..]);
        self.world.sink.emit(Event::Log { host: NO_HOST, level: Level::Warning, text: &text });
        message.to_owned()
    }
}
