//! The process that starts one run, and tells how it has ended.

use std::{
    io::{self, Read},
    os::unix::net::UnixStream,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use septa_sim_engine::Scenario;

use super::{
    run,
    wire::{self, Cause, DEADLOCK_CODE, Death, Files, Request},
};

const WATCH_INTERVAL: Duration = Duration::from_millis(50);
/// How long a step can wait beyond its timeout without using the CPU. A busy machine must not look like a hang.
const IDLE_GRACE: Duration = Duration::from_secs(30);

pub(super) fn main(scenario: &dyn Scenario, socket: &UnixStream, files: &Files) {
    let report = wire::read(socket).and_then(|request| supervise(scenario, &request, files));
    // This fails only if the test has ended.
    let _ = wire::write(socket, &report.map_err(|error| error.to_string()));
}

fn supervise(scenario: &dyn Scenario, request: &Request, files: &Files) -> io::Result<Option<Death>> {
    if !septa_sim_libc::are_functions_replaced() {
        return Err(io::Error::other("the linker has hidden the simulator's `getrandom`, so randomness would be real"));
    }
    let progress = septa_sim_libc::shared_counter()?;
    let (watched, held_by_run) = UnixStream::pair()?;
    watched.set_read_timeout(Some(WATCH_INTERVAL))?;
    let pid = septa_sim_libc::fork(|| run::main(scenario, request, files, progress))?;
    drop(held_by_run);

    let timeout = watch(pid, &watched, progress, request.step_timeout);
    let pid = Pid::from_raw(pid).expect("a child has a positive ID");
    if timeout.is_some() {
        kill_process(pid, Signal::KILL)?;
    }
    let (_, status) = waitpid(Some(pid), WaitOptions::empty())?.expect("the call blocks");

    let cause = match status.exit_status() {
        // The program itself can exit with 0 too.
        Some(0) if files.answer.metadata()?.len() > 0 => return Ok(None),
        Some(DEADLOCK_CODE) => Cause::Deadlock,
        Some(code) => Cause::Exit(code),
        None => timeout.unwrap_or(Cause::Signal(status.terminating_signal().unwrap_or_default())),
    };
    Ok(Some(Death { progress: progress.load(Ordering::Relaxed), cause }))
}

/// Waits until the run has ended, which closes `watched`, or until one of its steps takes too long.
fn watch(pid: i32, mut watched: &UnixStream, progress: &AtomicU64, timeout: Duration) -> Option<Cause> {
    let mut step = Step::default();
    let mut longest_earlier_step = Duration::ZERO;
    while watched.read(&mut [0]).is_err() {
        let cpu_time = septa_sim_libc::cpu_time_of(pid).unwrap_or_default();
        let used = cpu_time.saturating_sub(step.cpu_time_before);
        let progress = progress.load(Ordering::Relaxed);
        if progress != step.progress {
            longest_earlier_step = longest_earlier_step.max(used);
            step = Step { progress, cpu_time_before: cpu_time, ..Step::default() };
            continue;
        }

        if used == step.used {
            step.idle += WATCH_INTERVAL;
        }
        step.used = used;
        if used > timeout || step.idle > timeout.saturating_add(IDLE_GRACE) {
            return Some(Cause::Timeout { longest_earlier_step });
        }
    }
    None
}

/// The step in which the run was last seen.
#[derive(Default)]
struct Step {
    progress: u64,
    cpu_time_before: Duration,
    used: Duration,
    idle: Duration,
}
