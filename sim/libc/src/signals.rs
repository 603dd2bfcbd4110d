//! The interface for the signals of a simulated process.

use std::{
    ffi::{c_int, c_void},
    fmt, mem,
};

use libc::{SIG_DFL, SIG_IGN, sighandler_t, siginfo_t, ucontext_t};

use crate::abi::{Answer, Syscall};

/// The part of a kernel that keeps the signal handlers of a process.
pub trait SignalCalls {
    /// Returns the action of a signal, and sets the new one if there is one.
    fn replace_action(&self, signal: c_int, new: Option<Action>) -> Action;

    /// Handles a signal that the process sends itself.
    fn raise(&self, signal: c_int);
}

/// What a process does when it receives a signal.
#[derive(Clone, Copy)]
pub struct Action(libc::sigaction);

impl Action {
    /// # Safety
    /// The handler must be one that Linux could call with these flags, for as long as the process lives.
    pub(crate) unsafe fn new(action: libc::sigaction) -> Self {
        Self(action)
    }

    /// # Safety
    /// The same as for [`new`](Self::new), without flags.
    pub(crate) unsafe fn of_handler(handler: sighandler_t) -> Self {
        Self(libc::sigaction { sa_sigaction: handler, ..Self::default().0 })
    }

    pub(crate) fn raw(self) -> libc::sigaction {
        self.0
    }

    /// Whether the signal is neither handled nor ignored.
    pub fn is_default(&self) -> bool {
        self.0.sa_sigaction == SIG_DFL
    }

    /// Whether the default takes its place when the signal arrives.
    pub fn is_one_shot(&self) -> bool {
        self.0.sa_flags & libc::SA_RESETHAND != 0
    }

    /// Calls the handler, if there is one.
    pub fn run(&self, signal: c_int) {
        type Plain = extern "C" fn(c_int);
        type WithInfo = extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

        let handler = self.0.sa_sigaction;
        if handler == SIG_DFL || handler == SIG_IGN {
            return;
        }
        // SAFETY: the flags give the signature of the handler, and both structs are plain data.
        unsafe {
            if self.0.sa_flags & libc::SA_SIGINFO == 0 {
                return mem::transmute::<sighandler_t, Plain>(handler)(signal);
            }
            let mut info: siginfo_t = mem::zeroed();
            let mut context: ucontext_t = mem::zeroed();
            info.si_signo = signal;
            mem::transmute::<sighandler_t, WithInfo>(handler)(signal, &mut info, (&raw mut context).cast());
        }
    }
}

impl Default for Action {
    fn default() -> Self {
        // SAFETY: zeros are `SIG_DFL` without flags.
        Self(unsafe { mem::zeroed() })
    }
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Action").field(&self.0.sa_sigaction).finish()
    }
}

/// Answers a `kill` that a process aims at itself.
pub(crate) fn decode(signals: &dyn SignalCalls, own_id: impl FnOnce() -> u32, call: &Syscall) -> Option<Answer> {
    if call.number != libc::SYS_kill || call.int(0).cast_unsigned() != own_id() || !is_simulated(call.int(1)) {
        return None;
    }
    signals.raise(call.int(1));
    Some(Ok(0))
}

/// The signals of a crash come from the real machine, and some cannot be handled. Those stay with Linux.
pub(crate) fn is_simulated(signal: c_int) -> bool {
    use libc::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGKILL, SIGSEGV, SIGSTOP, SIGSYS, SIGTRAP};
    let stays_real =
        matches!(signal, SIGABRT | SIGBUS | SIGFPE | SIGILL | SIGKILL | SIGSEGV | SIGSTOP | SIGSYS | SIGTRAP);
    (1..=libc::SIGRTMAX()).contains(&signal) && !stays_real
}
