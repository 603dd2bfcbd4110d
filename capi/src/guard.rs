//! Turns a second thread, a panic and a forked child into errors.

use std::{
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Mutex, PoisonError, TryLockError},
};

use crate::{ErrorKind, Result, fork};

/// Holds a value for callers in another language. It never waits.
#[derive(Debug)]
pub struct Guard<T> {
    /// `None` only while the guard is dropped.
    value: Mutex<Option<T>>,
    generation: usize,
}

impl<T> Guard<T> {
    /// Binds `value` to this process.
    ///
    /// # Errors
    /// [`System`](ErrorKind::System) if forks cannot be detected.
    pub fn new(value: T) -> Result<Self> {
        fork::watch()?;
        Ok(Self { value: Mutex::new(Some(value)), generation: fork::generation() })
    }

    /// Calls `f` with the value.
    ///
    /// # Errors
    /// Those of `f`, and:
    /// * [`Busy`](ErrorKind::Busy) while another call runs.
    /// * [`Broken`](ErrorKind::Broken) if this or an earlier call has panicked.
    /// * [`Forked`](ErrorKind::Forked) in a child process, which would encrypt with the nonces of its parent.
    #[inline]
    pub fn with<R>(&self, f: impl FnOnce(&mut T) -> Result<R>) -> Result<R> {
        if self.generation != fork::generation() {
            return Err(ErrorKind::Forked.into());
        }
        // A panic poisons the mutex, so a half-changed value is never used again.
        catch(|| match self.value.try_lock() {
            Ok(mut value) => f(value.as_mut().ok_or(ErrorKind::Broken)?),
            Err(TryLockError::WouldBlock) => Err(ErrorKind::Busy.into()),
            Err(TryLockError::Poisoned(_)) => Err(ErrorKind::Broken.into()),
        })
    }
}

impl<T> Drop for Guard<T> {
    fn drop(&mut self) {
        // Still locked only if the process forked while another thread was in a call. The child's copy may then hold
        // pointers that were just freed.
        if matches!(self.value.try_lock(), Err(TryLockError::WouldBlock)) {
            mem::forget(self.value.get_mut().unwrap_or_else(PoisonError::into_inner).take());
        }
    }
}

/// Calls `f`, and turns its panic into an error.
#[inline]
pub(crate) fn catch<R>(f: impl FnOnce() -> Result<R>) -> Result<R> {
    catch_unwind(AssertUnwindSafe(f)).unwrap_or_else(|_| Err(ErrorKind::Broken.into()))
}
