//! The events that ask the program to end: Ctrl-C, SIGTERM, SIGHUP, and a reader that closes the output.

use std::{
    io,
    process::exit,
    sync::{Mutex, OnceLock, PoisonError},
    thread,
    time::Duration,
};

use tokio::sync::Notify;

use crate::{console, failure::Failure, terminal};

/// How long the program has to end gracefully.
pub(crate) const GRACE: Duration = Duration::from_secs(5);

/// Why the program should end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Stop {
    /// A signal from a person or the system.
    Signal,
    /// The reader closed the output, as `head` does when it has read enough.
    ReaderGone,
}

static REQUEST: OnceLock<Stop> = OnceLock::new();
static REQUESTED: Notify = Notify::const_new();
static EXTRA_GRACE: Mutex<Duration> = Mutex::new(Duration::ZERO);
static WATCHED: OnceLock<()> = OnceLock::new();

/// Starts handling signals. The first asks the program to end within [`GRACE`], and a second ends it immediately.
///
/// Before this call, every signal does. This runs in a thread of its own, so it works even if all others are busy.
pub(crate) fn watch() -> Result<(), Failure> {
    let cannot =
        |error: io::Error| Failure::new(format_args!("cannot start: {error}"), "check the limits of this process");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(cannot)?;
    let signals = {
        let _entered = runtime.enter();
        Signals::new().map_err(cannot)?
    };
    thread::Builder::new()
        .name("signals".to_owned())
        .spawn(move || runtime.block_on(enforce(signals)))
        .map_err(cannot)?;
    let _ = WATCHED.set(());
    Ok(())
}

/// Adds to the [`GRACE`] of a later signal, for a node that hands off its data or spans first.
pub(crate) fn extend_grace(by: Duration) {
    let mut extra = EXTRA_GRACE.lock().unwrap_or_else(PoisonError::into_inner);
    *extra = extra.saturating_add(by);
}

/// Lets SIGHUP end the program gracefully, too. Must be called within a tokio runtime.
///
/// Only for a command that uses a terminal, because a handler undoes `nohup`.
pub(crate) fn watch_hangup() {
    #[cfg(unix)]
    if let Ok(mut hangup) = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()) {
        tokio::spawn(async move {
            if hangup.recv().await.is_some() {
                request(Stop::Signal);
            }
        });
    }
}

/// Waits until the program is asked to end.
pub(crate) async fn stop_requested() -> Stop {
    loop {
        let requested = REQUESTED.notified();
        if let Some(stop) = requested_stop() {
            return stop;
        }
        requested.await;
    }
}

/// Returns the reason if the program was asked to end.
pub(crate) fn requested_stop() -> Option<Stop> {
    REQUEST.get().copied()
}

/// Handles a reader that closed standard output. Without a node, there is nothing to close gracefully.
pub(crate) fn reader_gone() {
    if WATCHED.get().is_none() {
        exit(0);
    }
    request(Stop::ReaderGone);
}

fn request(stop: Stop) {
    let _ = REQUEST.set(stop);
    REQUESTED.notify_waiters();
    console::STDOUT.hurry();
    console::STDERR.hurry();
}

/// Ends the process if it does not end by itself.
async fn enforce(mut signals: Signals) {
    let code = tokio::select! {
        code = signals.next() => {
            request(Stop::Signal);
            code
        }
        _ = stop_requested() => 0,
    };
    let grace = GRACE.saturating_add(*EXTRA_GRACE.lock().unwrap_or_else(PoisonError::into_inner));
    let second = tokio::time::timeout(grace, signals.next()).await;
    terminal::restore();
    exit(second.unwrap_or(code));
}

/// The signals that end a program.
#[cfg(unix)]
struct Signals {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
}

#[cfg(unix)]
impl Signals {
    fn new() -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        Ok(Self { interrupt: signal(SignalKind::interrupt())?, terminate: signal(SignalKind::terminate())? })
    }

    /// Waits for the next signal, and returns the exit code of a program that it ends.
    async fn next(&mut self) -> i32 {
        tokio::select! {
            biased;
            _ = self.terminate.recv() => 143,
            _ = self.interrupt.recv() => 130,
        }
    }
}

/// Ctrl-C.
#[cfg(not(unix))]
struct Signals(tokio::signal::windows::CtrlC);

#[cfg(not(unix))]
impl Signals {
    fn new() -> io::Result<Self> {
        tokio::signal::windows::ctrl_c().map(Self)
    }

    async fn next(&mut self) -> i32 {
        self.0.recv().await;
        130
    }
}
