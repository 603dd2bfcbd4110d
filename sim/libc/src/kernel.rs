//! The safe interface that answers a thread's calls of libc.

use std::{cell::Cell, os::fd::RawFd, path::Path, time::Duration};

thread_local! {
    // It has no destructor and no lazy initialiser, because libc is also called while a thread starts and ends.
    static KERNEL: Cell<Option<&'static dyn Kernel>> = const { Cell::new(None) };
}

/// Takes the place of the operating system for a thread. Its methods reach the real one, and must not panic.
pub trait Kernel {
    /// Returns the time of a clock.
    fn now(&self, clock: Clock) -> Duration;

    /// Fills a buffer with random bytes.
    fn fill_random(&self, buffer: &mut [u8]);

    /// Blocks the thread until the futex at this address is woken, or the timeout has passed. Returns true if it was woken.
    fn wait(&self, futex: Option<usize>, timeout: Option<Duration>) -> bool;

    /// Wakes up to `count` threads that wait for a futex, and returns their number.
    fn wake(&self, futex: usize, count: usize) -> usize;

    /// Handles a call of `epoll_wait`, which then returns without events.
    fn wait_for_events(&self, timeout: Option<Duration>);

    /// Receives each `eventfd` that the thread creates.
    fn eventfd_created(&self, _fd: RawFd) {}

    /// Returns true if it has taken these bytes, and false if they go to the real descriptor.
    fn write(&self, fd: RawFd, bytes: &[u8]) -> bool;

    /// Decides whether the call is made, or fails.
    fn allows(&self, escape: Escape<'_>) -> bool;
}

/// The clocks that a [`Kernel`] replaces.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Clock {
    /// The clock of `Instant`.
    Monotonic,
    /// The clock of `SystemTime`.
    Realtime,
}

/// A call that leaves the simulation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Escape<'p> {
    /// It opens a socket.
    Socket,
    /// It resolves a host name.
    Lookup,
    /// It starts a thread.
    Thread,
    /// It starts a process.
    Process,
    /// It opens or examines a file, or creates a folder.
    File(&'p Path),
}

/// Sets the kernel of this thread, where `None` is the real one. Returns the previous one.
pub fn set_kernel(kernel: Option<&'static dyn Kernel>) -> Option<&'static dyn Kernel> {
    KERNEL.replace(kernel)
}

/// Calls the kernel of this thread. Returns `None` if that is the real one.
pub(crate) fn with_kernel<T>(call: impl FnOnce(&dyn Kernel) -> T) -> Option<T> {
    let kernel = KERNEL.take()?;
    let result = call(kernel);
    KERNEL.set(Some(kernel));
    Some(result)
}
