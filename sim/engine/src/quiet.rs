//! Keeps the replays of a failure from printing its panic hundreds of times.

use crate::panics::{IS_QUIET, install_hook};

/// Runs `work` without printing the panics of this thread. Other threads print theirs as before.
pub fn quietly<T>(work: impl FnOnce() -> T) -> T {
    install_hook();
    let _restore = Restore(IS_QUIET.replace(true));
    work()
}

/// Whether this thread is replaying a run whose output was already shown.
pub fn is_quiet() -> bool {
    IS_QUIET.get()
}

struct Restore(bool);

impl Drop for Restore {
    fn drop(&mut self) {
        IS_QUIET.set(self.0);
    }
}
