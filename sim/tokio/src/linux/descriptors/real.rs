//! Records which host has opened each real descriptor, such as that of a system file.
//!
//! Linux gives a closed number to the next caller of any host. Without this record, a second `close` in one process
//! would close a file of another.

use std::{
    os::fd::RawFd,
    sync::atomic::{AtomicUsize, Ordering},
};

use crate::platform::life::Life;

/// A run limits its real descriptors to this many.
const MAX_REAL: usize = 1 << 16;

/// The descriptor is from before the run, or was opened by a call that the simulator has not seen.
const UNKNOWN: usize = 0;
/// The scenario, the clients and the hosts other than processes. They share real files.
const NO_PROCESS: usize = usize::MAX;

/// An array, since allocators open files while they hold their lock.
static OPENERS: [AtomicUsize; MAX_REAL] = [const { AtomicUsize::new(UNKNOWN) }; MAX_REAL];

pub(crate) fn claim_real(fd: RawFd) {
    if let Some(opener) = opener_of(fd) {
        opener.store(caller(), Ordering::Relaxed);
    }
}

/// Forgets the opener before a `close`. Returns false if the descriptor is not the caller's, and so must stay open.
pub(crate) fn release_real(fd: RawFd) -> bool {
    let Some(opener) = opener_of(fd) else { return true };
    let is_allowed = [UNKNOWN, caller()].contains(&opener.load(Ordering::Relaxed));
    if is_allowed {
        opener.store(UNKNOWN, Ordering::Relaxed);
    }
    is_allowed
}

fn opener_of(fd: RawFd) -> Option<&'static AtomicUsize> {
    OPENERS.get(usize::try_from(fd).ok()?)
}

fn caller() -> usize {
    Life::current().filter(|life| life.is_process()).map_or(NO_PROCESS, |life| life.number)
}
