//! The only lines that the library prints. `septa_free` and an exit have no result or event with which to report a loss.

use std::io::{self, Write};

use crate::Error;

const ADVICE: &str = "call septa_shutdown_gracefully and wait for SEPTA_STOPPED";

/// Prints the first of the losses of a freed host, if there are any.
pub(super) fn warn_of_losses(losses: &[Error]) {
    let Some((first, others)) = losses.split_first() else { return };
    let more = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
    let loss = format!("{first}{more}").replace(char::is_control, "\u{fffd}");
    print(&format!("septa: {ADVICE} before septa_free: {loss}\n"));
}

/// Prints that the program has ended with unconfirmed data.
pub(super) fn warn_of_exit() {
    print(&format!("septa: {ADVICE} before the exit: accepted data may not have arrived\n"));
}

fn print(line: &str) {
    if is_stderr_ready() {
        // There is nowhere to report that this has failed.
        let _ = io::stderr().write_all(line.as_bytes());
    }
}

/// Whether a line can be written without blocking, and without a `SIGPIPE`, which would end a C program.
#[cfg(unix)]
fn is_stderr_ready() -> bool {
    let mut stderr = libc::pollfd { fd: libc::STDERR_FILENO, events: libc::POLLOUT, revents: 0 };
    // SAFETY: the pointer is to one live `pollfd`.
    unsafe { libc::poll(&raw mut stderr, 1, 0) };
    stderr.revents == libc::POLLOUT
}

#[cfg(not(unix))]
fn is_stderr_ready() -> bool {
    true
}
