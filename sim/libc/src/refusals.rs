//! Tells the user what to do about a call that is neither simulated nor harmless.

use std::ffi::c_long;

use crate::{abi::Errno, call_names::name_of, kernel::Machine};

const GENERAL_REMEDY: &str = "Leave out the code that needs it in this test, or replace it with a fake";

/// The starts of the names of calls, and their remedy.
const REMEDIES: &[(&[&str], &str)] = &[
    (
        &["clone", "fork", "vfork", "execve", "wait", "pidfd_"],
        "Make the other program a host of the test, and start threads with `std::thread` or `pthread_create`",
    ),
    (&["io_"], "Turn off io_uring and asynchronous file I/O, so that the library uses epoll and plain calls"),
    (&["inotify_", "fanotify_"], "Poll the files for changes, as `notify::PollWatcher` does"),
    (&["alarm", "setitimer", "timer_"], "Use a timer of the async runtime, a timerfd, or a thread that sleeps"),
    (&["signalfd", "rt_sig", "pause"], "Receive signals with a handler, as `tokio::signal` does"),
    (&["kill", "tkill", "tgkill"], "Let a client of the test stop the host"),
    (&["shm", "sem", "msg", "mq_"], "Let hosts talk through sockets"),
    (&["tee", "vmsplice"], "Copy the bytes with `read` and `write`"),
    (&["settimeofday", "clock_settime", "clock_adjtime", "adjtimex"], "Let the faults of the test move the clock"),
    (
        &["send", "recv", "accept", "connect", "bind", "listen", "shutdown", "getsock", "setsockopt", "getpeername"],
        "Open the socket within the host, not before the run",
    ),
];

/// Fails the run, and returns the error of the call.
pub(crate) fn refuse(machine: &dyn Machine, number: c_long) -> Errno {
    let Some(name) = name_of(number) else {
        return machine.refuse(&format!("made the system call {number}, which is not simulated. {GENERAL_REMEDY}"));
    };
    let known = REMEDIES.iter().find(|(starts, _)| starts.iter().any(|start| name.starts_with(start)));
    let remedy = known.map_or(GENERAL_REMEDY, |(_, remedy)| remedy);
    machine.refuse(&format!("called `{name}`, which is not simulated. {remedy}"))
}

/// Fails a run in which a descriptor does not fit into an `fd_set`.
pub(crate) fn refuse_large_set(machine: &dyn Machine) -> Errno {
    machine.refuse(
        "used `select` with descriptors that do not fit into an `fd_set`. At most 768 of a host do, so open fewer, \
         or use `poll` or epoll",
    )
}
