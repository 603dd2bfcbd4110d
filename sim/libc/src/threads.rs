//! The interface for threads, and for the end of a process.

use std::{ffi::c_int, time::Duration};

use libc::pthread_t;

use crate::{
    abi::{Answer, Syscall},
    real_thread::NewThread,
};

/// The part of a kernel that runs threads.
pub trait ThreadCalls {
    /// Starts a thread, and returns its ID.
    fn spawn(&self, thread: NewThread) -> Answer<pthread_t>;

    /// Waits for the end of a thread, and returns its result.
    fn join(&self, thread: pthread_t) -> Answer;

    /// Frees a thread once it has ended.
    fn detach(&self, thread: pthread_t);

    /// Receives the name of a thread.
    fn set_name(&self, thread: pthread_t, name: &str);

    /// Lets other threads run.
    fn yield_now(&self);

    /// Counts a look at a clock, or a call that found nothing. It can block a thread that does nothing else.
    fn count_poll(&self);

    /// Waits for a futex that looks like a locked mutex. Returns true if it was woken.
    fn wait_for_lock(&self, futex: usize, timeout: Option<Duration>) -> bool;

    /// Ends the simulated process of the calling thread. Returns only if there is none.
    fn exit(&self, code: c_int);
}

pub(crate) fn decode(threads: &dyn ThreadCalls, call: &Syscall) -> Option<Answer> {
    match call.number {
        libc::SYS_sched_yield => {
            threads.yield_now();
            Some(Ok(0))
        }
        libc::SYS_exit_group => {
            threads.exit(call.int(0));
            None
        }
        _ => None,
    }
}
