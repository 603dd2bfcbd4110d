//! Threads, signals and the end of a process.

use std::{
    ffi::{CStr, c_char, c_int},
    ptr,
};

use libc::{pid_t, pthread_attr_t, pthread_t, sighandler_t};

use super::macros::Opaque;
use crate::{
    abi::{Errno, value_at},
    kernel::{Escape, Kernel},
    real_thread::{NewThread, Start},
    signals::{Action, SignalCalls, is_simulated},
};

system_calls! {
    fn sched_yield() -> c_int = SYS_sched_yield();
    fn kill(process: pid_t, number: c_int) -> c_int = SYS_kill(process, number);
}

replace! {
    fn pthread_create(kernel, out: *mut pthread_t, attributes: *const pthread_attr_t, start: Start, argument: Opaque) -> c_int {
        let Some(threads) = kernel.threads() else {
            return if kernel.allows(Escape::Thread) { None } else { Some(libc::EPERM) };
        };
        // SAFETY: the arguments are the caller's.
        match threads.spawn(unsafe { NewThread::new(attributes, start, argument) }) {
            // SAFETY: the caller provides room for an ID.
            Ok(id) => unsafe { out.write(id) },
            Err(Errno(errno)) => return Some(errno),
        }
        Some(0)
    }

    fn pthread_join(kernel, thread: pthread_t, out: *mut Opaque) -> c_int {
        match kernel.threads()?.join(thread) {
            Ok(_) if out.is_null() => {}
            // SAFETY: the caller provides room for a pointer.
            Ok(result) => unsafe { out.write(ptr::with_exposed_provenance_mut(result)) },
            Err(Errno(errno)) => return Some(errno),
        }
        Some(0)
    }

    // The originals of these two would wait for an end that only `pthread_join` brings about.
    fn pthread_tryjoin_np(kernel, thread: pthread_t, out: Opaque) -> c_int {
        Some(kernel.machine()?.refuse("called `pthread_tryjoin_np`. Use `pthread_join`").0)
    }

    fn pthread_timedjoin_np(kernel, thread: pthread_t, out: Opaque, deadline: Opaque) -> c_int {
        Some(kernel.machine()?.refuse("called `pthread_timedjoin_np`. Use `pthread_join`").0)
    }

    fn pthread_cancel(kernel, thread: pthread_t) -> c_int {
        Some(kernel.machine()?.refuse("called `pthread_cancel`. Let the thread end by itself").0)
    }

    fn pthread_detach(kernel, thread: pthread_t) -> c_int {
        kernel.threads()?.detach(thread);
        Some(0)
    }

    fn pthread_setname_np(kernel, thread: pthread_t, name: *const c_char) -> c_int {
        // SAFETY: the caller provides a C string.
        kernel.threads()?.set_name(thread, &unsafe { CStr::from_ptr(name) }.to_string_lossy());
        Some(0)
    }

    // The original would run the exit handlers of all hosts.
    fn exit(kernel, code: c_int) -> () {
        kernel.threads()?.exit(code);
        None
    }

    fn sigaction(kernel, number: c_int, new: *const libc::sigaction, out: *mut libc::sigaction) -> c_int {
        // SAFETY: the caller provides null, or an action with a valid handler.
        let new = unsafe { value_at(new).ok().map(|new| Action::new(new)) };
        let old = replace_action(kernel, number, new)?;
        if !out.is_null() {
            // SAFETY: the caller provides room for an action.
            unsafe { out.write(old.raw()) };
        }
        Some(0)
    }

    fn signal(kernel, number: c_int, handler: sighandler_t) -> sighandler_t {
        // SAFETY: the caller provides a valid handler.
        let new = unsafe { Action::of_handler(handler) };
        Some(replace_action(kernel, number, Some(new))?.raw().sa_sigaction)
    }

    fn raise(kernel, number: c_int) -> c_int {
        signals_for(kernel, number)?.raise(number);
        Some(0)
    }
}

/// Returns the previous action, or `None` if the signal stays real.
fn replace_action(kernel: &dyn Kernel, signal: c_int, new: Option<Action>) -> Option<Action> {
    if let Some(signals) = signals_for(kernel, signal) {
        return Some(signals.replace_action(signal, new));
    }
    if new.is_some_and(|action| !action.is_default()) {
        kernel.machine()?.note_real_handler(signal);
    }
    None
}

fn signals_for(kernel: &dyn Kernel, signal: c_int) -> Option<&dyn SignalCalls> {
    kernel.signals().filter(|_| is_simulated(signal))
}
