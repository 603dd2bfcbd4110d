//! Keeps the replays of a failure from printing its panic hundreds of times.

use std::{cell::Cell, panic, sync::Once, thread};

thread_local!(static IS_QUIET: Cell<bool> = const { Cell::new(false) });

/// Runs `work` without printing the panics of this thread. Other threads print theirs as before.
pub(crate) fn quietly<T>(work: impl FnOnce() -> T) -> T {
    static HOOK: Once = Once::new();
    // A thread that panics cannot set a hook.
    if !thread::panicking() {
        HOOK.call_once(|| {
            let previous = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                if !IS_QUIET.get() {
                    previous(info);
                }
            }));
        });
    }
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
