//! The fallback for systems whose libc is not replaced: a thread for each run, and tokio's paused clock.

use std::{
    io, panic,
    sync::{Arc, Once, OnceLock},
    thread,
    time::Duration,
};

use septa_sim_engine::{
    DEFAULT_MAX_STEPS, Environment, Scenario, Simulation, is_quiet, perform,
    plan::Plan,
    quietly,
    sandbox::{Job, Output, Played, Sandbox},
};
use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::Notify,
};

use crate::{
    exit::{Main, OnExit},
    host::{Host, blame_panic},
    logs,
    self_check::{self, SelfCheck},
};

/// How often the clock of tokio advances. Tokio does not tell when its next timer is due.
const TICK: Duration = Duration::from_millis(10);
/// The ticks count as steps.
const MAX_STEPS: u64 = 10 * DEFAULT_MAX_STEPS;

const STAYS_REAL: &str = "\
on this system, only Septa and tokio's tasks and timers are simulated. std's clocks, `rand`, the order of `HashMap`
  and `select!`, `spawn_blocking`, threads, sockets and files stay real, and runs share their statics. So a bug can stay
  hidden, and a seed may not replay. Run this test on 64-bit Linux with glibc too";

pub(crate) const HAS_PROCESSES: bool = false;

pub(crate) fn check_processes() -> Result<(), String> {
    Ok(())
}

pub(crate) fn start_process(_main: Main, _on_exit: OnExit) {
    unreachable!("a test with a process is not valid here");
}

/// Nothing is known about the tasks and threads of a host.
pub(crate) fn describe_waits(_name: &str) -> Option<String> {
    None
}

pub(crate) fn suspect_abandoned_locks() {}

pub(crate) fn review_disks() {}

pub(crate) fn changed_statics() -> Option<String> {
    None
}

pub(crate) fn set_cores(_count: u8) {}

pub(crate) struct Isolation {
    self_check: OnceLock<Result<(), String>>,
}

impl Isolation {
    /// A thread cannot be stopped, so steps have no timeout here.
    pub(crate) fn new(_step_timeout: Duration) -> Self {
        Self { self_check: OnceLock::new() }
    }
}

impl Sandbox for Isolation {
    fn play(&self, scenario: &dyn Scenario, plan: &Plan, job: &Job, out: Output) -> io::Result<Played> {
        static PREPARED: Once = Once::new();
        PREPARED.call_once(|| {
            logs::warn(scenario.name(), STAYS_REAL);
            watch_panics();
        });

        let check = || on_new_thread(|| SelfCheck::new(&simulation_with_tokio(&Plan::calm(0))).tokio());
        if let Err(fault) = self.self_check.get_or_init(check) {
            panic!("cannot play {}: {}", scenario.name(), self_check::describe(fault));
        }

        let play = || {
            let _logs = tracing::dispatcher::set_default(&logs::subscriber());
            perform(simulation_with_tokio(plan), scenario, plan, job, out)
        };
        let is_quiet = is_quiet();
        on_new_thread(|| if is_quiet { quietly(play) } else { play() })
    }

    fn check(&self, _scenario: &dyn Scenario, check: &dyn Fn() -> Result<(), String>) -> Result<(), String> {
        check()
    }
}

fn simulation_with_tokio(plan: &Plan) -> Simulation {
    let simulation = Simulation::of_plan(plan);
    let referee = simulation.referee();
    simulation.set_max_steps(MAX_STEPS);
    simulation.set_environments(move |name, boot| Life::start(Host::new(name, boot, referee.clone())));
    simulation
}

/// The caller's thread can be within a real runtime, where no other one can run.
fn on_new_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let result = thread::scope(|scope| scope.spawn(work).join());
    result.unwrap_or_else(|payload| panic::resume_unwind(payload))
}

fn watch_panics() {
    // The engine's hook must come first, because it keeps the panics of replays from earlier hooks.
    quietly(|| {});
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        blame_panic(info);
        previous(info);
    }));
}

struct Life {
    host: Arc<Host>,
    tokio: Handle,
    /// Tells that another task of the host has run, and may have woken those of tokio.
    activity: Notify,
}

impl Life {
    fn start(host: Arc<Host>) -> Arc<Self> {
        let tokio = Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build()
            .expect("the system allows another tokio runtime");
        let life = Arc::new(Self { host: host.clone(), tokio: tokio.handle().clone(), activity: Notify::new() });
        host.runtime.spawn("tokio", Box::pin(life.clone().drive(tokio)));
        life
    }

    async fn drive(self: Arc<Self>, tokio: Runtime) {
        let runtime = &self.host.runtime;
        let mut advanced_to = runtime.now();
        loop {
            let behind = runtime.now().saturating_duration_since(advanced_to);
            advanced_to = runtime.now();
            self.run_tasks(&tokio, behind);
            let _ = runtime.timeout(TICK, self.activity.notified()).await;
        }
    }

    fn run_tasks(&self, tokio: &Runtime, elapsed: Duration) {
        let _host = self.host.enter();
        // This future never waits, because an idle runtime would skip to its next timer.
        tokio.block_on(async {
            tokio::time::advance(elapsed).await;
            tokio::task::yield_now().await;
        });
    }
}

impl Environment for Life {
    fn enter(&self, work: &mut dyn FnMut()) {
        let _host = self.host.enter();
        let _tokio = self.tokio.enter();
        work();
        self.activity.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Test;

    #[test]
    fn tasks_and_timers_follow_virtual_time_and_a_panic_fails_the_run() {
        let test = Test::new().faults([]).host("server", |_| async { Ok(()) }).client("client", |cx| async move {
            tokio::spawn(async move {
                let node = septa_tokio::start().await.unwrap();
                node.connect_to(&cx.address("server")).await.unwrap();
                tokio::time::sleep(Duration::from_secs(5)).await;
                panic!("after {} s", cx.now().as_nanos() / 1_000_000_000);
            });
            std::future::pending().await
        });

        let played = Isolation::new(Duration::MAX).play(&test, &Plan::calm(1), &Job::Play, Box::new(io::sink()));
        let played = format!("{:?}", played.unwrap());
        assert!(played.contains("client: after 5 s (at "), "{played}");
    }
}
