//! Delivers signals to a process.

use std::{
    ffi::c_int,
    sync::{Arc, atomic::Ordering},
};

use septa_sim_libc::{Action, SignalCalls, c, set_kernel};

use super::{life::Life, program, refusal::refuse};
use crate::{exit::Exit, hints, host::Host};

/// They do nothing without a handler. std ignores `SIGPIPE` before `main`.
const IGNORED: [c_int; 5] = [c::SIGCHLD, c::SIGCONT, c::SIGPIPE, c::SIGURG, c::SIGWINCH];
/// systemd regards an end by one of these as a success.
const CLEAN: [c_int; 3] = [c::SIGHUP, c::SIGINT, c::SIGTERM];

pub(super) struct Signals;

impl SignalCalls for Signals {
    fn replace_action(&self, signal: c_int, new: Option<Action>) -> Action {
        let life = Life::current();
        let Some(process) = life.as_ref().and_then(|life| life.process.as_ref()) else { return Action::default() };
        let old = process.action(signal);
        if let Some(new) = new {
            process.set_action(signal, new);
        }
        old
    }

    fn raise(&self, signal: c_int) {
        if let Some(life) = Life::current() {
            deliver(&life, signal);
        }
    }
}

/// Warns of a host whose shutdown never runs, because it is no process.
pub(super) fn note_real_handler(signal: c_int) {
    if CLEAN.contains(&signal)
        && let Some(host) = Host::current()
    {
        let advice = "To test its shutdown, make it a `Test::process`";
        hints::warn("signal", format!("'{}' waits for a signal, which only a process gets. {advice}", host.name));
    }
}

/// Whether this life outlives the arrival of `SIGTERM`.
pub(super) fn handles_sigterm(life: &Life) -> bool {
    life.process.as_ref().is_some_and(|process| !process.action(c::SIGTERM).is_default())
}

/// Runs the handler of `SIGTERM` on a new thread, where it can block or exit. It needs the simulated kernel.
pub(super) fn send_sigterm(life: Arc<Life>) {
    life.host.is_shutting_down.store(true, Ordering::Relaxed);
    program::start_thread("SIGTERM", move || deliver(&life, c::SIGTERM));
}

fn deliver(life: &Life, signal: c_int) {
    let Some(process) = &life.process else { return };
    let action = process.action(signal);
    if action.is_default() && !IGNORED.contains(&signal) {
        program::end(life, Exit::Signal { number: signal, is_clean: CLEAN.contains(&signal) });
        refuse("raised a fatal signal in a task of `cx`. Raise it on a thread of the program");
    }
    if action.is_one_shot() {
        process.set_action(signal, Action::default());
    }

    let previous = set_kernel(Some(life.kernel));
    action.run(signal);
    set_kernel(previous);
}
