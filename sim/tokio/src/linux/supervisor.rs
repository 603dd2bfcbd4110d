//! The process that starts one run, and tells how it has ended.

use std::{
    io::{self, Read, Write},
    os::unix::net::UnixStream,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use septa_sim_engine::Scenario;

use super::{
    debugger, hang, run,
    wire::{self, Cause, DEADLOCK_CODE, Death, Files, Request},
};

const WATCH_INTERVAL: Duration = Duration::from_millis(50);
/// How long a step can wait beyond its timeout without using the CPU. A busy machine must not look like a hang.
const IDLE_GRACE: Duration = Duration::from_secs(30);
/// How long a busy thread can take to print its stack. It never does if it was interrupted within the allocator.
const STACK_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn main(scenario: &dyn Scenario, socket: &UnixStream, files: &Files) {
    let report = wire::read(socket).and_then(|request| supervise(scenario, &request, files, socket));
    // This fails only if the test has ended.
    let _ = wire::write(socket, &report.map_err(|error| error.to_string()));
}

fn supervise(
    scenario: &dyn Scenario,
    request: &Request,
    files: &Files,
    mut test: &UnixStream,
) -> io::Result<Option<Death>> {
    if !septa_sim_libc::are_functions_replaced() {
        let causes = "The linker has hidden them, or this is a build for ThreadSanitizer or MemorySanitizer";
        return Err(io::Error::other(format!("the simulator's functions do not replace those of libc. {causes}")));
    }
    let progress = septa_sim_libc::shared_counter()?;
    let (watched, held_by_run) = UnixStream::pair()?;
    watched.set_read_timeout(Some(WATCH_INTERVAL))?;
    if request.debugger.is_some() {
        debugger::prepare()?;
    }
    let pid = septa_sim_libc::fork(|| run::main(scenario, request, files, progress))?;
    drop(held_by_run);

    let timeout = match request.debugger {
        Some(_) => test.write_all(&pid.to_ne_bytes()).map(|()| None)?,
        None => watch(pid, &watched, progress, request.step_timeout),
    };
    if timeout.is_some() && request.wants_stack && hang::ask_for_stack(pid) {
        watched.set_read_timeout(Some(STACK_TIMEOUT))?;
        let _ = (&watched).read(&mut [0]);
    }
    let pid = Pid::from_raw(pid).expect("a child has a positive ID");
    if timeout.is_some() {
        kill_process(pid, Signal::KILL)?;
    }
    let (_, status) = waitpid(Some(pid), WaitOptions::empty())?.expect("the call blocks");

    let cause = match status.exit_status() {
        // The program itself can exit with 0 too.
        Some(0) if files.answer.metadata()?.len() > 0 => return Ok(None),
        Some(DEADLOCK_CODE) => Cause::Deadlock,
        Some(code) => timeout.unwrap_or(Cause::Exit(code)),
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
