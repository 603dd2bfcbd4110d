//! Lets gdb attach to the process of one run.

use std::{
    env, fs, io,
    process::Command,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use rustix::process::{PTracer, Pid, Signal, kill_process, set_ptracer};

/// Holds the command of gdb, with any options.
pub(super) const VARIABLE: &str = "SEPTA_GDB";
/// The trap sends this signal for each system call.
const PASS_TRAPS: &str = "handle SIGSYS nostop noprint pass";
/// The name of a run's process until a debugger has attached.
const WAITING: &str = "septa-waits";
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the user's command, only once: replays and shrinking run without the debugger.
pub(super) fn take_command() -> Option<String> {
    static IS_TAKEN: AtomicBool = AtomicBool::new(false);
    let command = env::var(VARIABLE).ok().filter(|command| !command.trim().is_empty())?;
    (!IS_TAKEN.swap(true, Ordering::Relaxed)).then_some(command)
}

/// Runs the debugger on the test's terminal, until the user leaves it.
pub(super) fn attach(command: &str, pid: i32) -> io::Result<()> {
    // The shell splits the options as the user has typed them.
    let script = format!("exec {command} \"$@\"");
    let arguments = ["-c", &script, "sh", "-iex", PASS_TRAPS, "-p", &pid.to_string()];
    let status = Command::new("sh").args(arguments).status();

    // A run to which no debugger has attached would wait for ever.
    let is_waiting = fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.trim() == WAITING);
    if let Some(pid) = Pid::from_raw(pid).filter(|_| is_waiting) {
        let _ = kill_process(pid, Signal::KILL);
        let advice = format!("{VARIABLE} must hold a command such as `gdb`, and the system must allow ptrace");
        return Err(io::Error::other(format!("`{command}` has not attached to the run ({}). {advice}", status?)));
    }
    Ok(())
}

/// Waits in the process of the run.
#[allow(clippy::disallowed_methods, reason = "the run has not begun")]
pub(super) fn wait() -> io::Result<()> {
    // The debugger is no ancestor of this process. Systems without that rule refuse the call.
    let _ = set_ptracer(PTracer::Any);
    while !is_traced() {
        thread::sleep(POLL_INTERVAL);
    }
    fs::write("/proc/self/comm", "septa-run")
}

/// Marks the calling process, whose next fork becomes the run.
pub(super) fn prepare() -> io::Result<()> {
    fs::write("/proc/self/comm", WAITING)
}

pub(super) fn is_traced() -> bool {
    fs::read_to_string("/proc/self/status").is_ok_and(|status| has_tracer(&status))
}

fn has_tracer(status: &str) -> bool {
    status.lines().find_map(|line| line.strip_prefix("TracerPid:")).is_some_and(|pid| pid.trim() != "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tracer_is_found_in_the_status_of_the_process() {
        assert!(has_tracer("PPid:\t7\nTracerPid:\t10\nUid:\t0\n"));
        assert!(!has_tracer("PPid:\t7\nTracerPid:\t0\nUid:\t0\n"));
    }
}
