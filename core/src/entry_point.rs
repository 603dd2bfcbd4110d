//! Keeps code that a program does not use out of its binary.

use core::fmt;

/// A pointer to the function behind an optional part, such as WebSocket or perf.
///
/// The linker keeps every function that is called by name, even from a branch that is never taken. So only the call that
/// enables a part creates its entry point, and all others call through that. A program without that call loses the code.
#[derive(Clone, Copy)]
pub(crate) struct EntryPoint<F>(pub(crate) F);

/// Leaves out the address, which differs between runs.
impl<F> fmt::Debug for EntryPoint<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EntryPoint")
    }
}
