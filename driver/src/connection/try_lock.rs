//! A lock that is held across system calls, and that contenders therefore do not wait for.

use std::sync::{
    Mutex, MutexGuard, PoisonError, TryLockError,
    atomic::{AtomicBool, Ordering},
};

/// A mutex whose holder learns on release whether a contender asked to be woken.
pub(super) struct TryLock<T> {
    value: Mutex<T>,
    contended: AtomicBool,
}

impl<T> TryLock<T> {
    pub(super) fn new(value: T) -> Self {
        Self { value: Mutex::new(value), contended: AtomicBool::new(false) }
    }

    /// Takes the lock if it is free. Calls `recover` first if the previous holder panicked.
    pub(super) fn try_lock(&self, recover: impl FnOnce(&mut T)) -> Option<MutexGuard<'_, T>> {
        match self.value.try_lock() {
            Ok(guard) => Some(guard),
            Err(TryLockError::Poisoned(poisoned)) => {
                let mut guard = poisoned.into_inner();
                recover(&mut guard);
                self.value.clear_poison();
                Some(guard)
            }
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// Works like [`try_lock`](Self::try_lock). If it fails, the holder's [`release`](Self::release) returns true.
    pub(super) fn contend(&self, recover: impl FnOnce(&mut T)) -> Option<MutexGuard<'_, T>> {
        // Both sides swap the flag. If the holder swaps first, this sees that the lock was released before. If the
        // holder swaps second, it finds the flag set.
        self.contended.swap(true, Ordering::AcqRel);
        self.try_lock(recover)
    }

    /// Releases the lock. True if the contender must be woken.
    #[must_use]
    pub(super) fn release(&self, guard: MutexGuard<'_, T>) -> bool {
        drop(guard);
        self.contended.swap(false, Ordering::AcqRel)
    }

    /// Waits for the lock, to tear the value down.
    pub(super) fn lock(&self) -> MutexGuard<'_, T> {
        self.value.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_contender_is_woken_and_only_once() {
        let lock = TryLock::new(());
        let guard = lock.lock();
        assert!(lock.contend(|()| {}).is_none());
        assert!(lock.release(guard));
        let guard = lock.lock();
        assert!(lock.try_lock(|()| {}).is_none());
        assert!(!lock.release(guard));
    }

    #[test]
    fn a_panic_of_the_holder_is_recovered_from_once() {
        let lock = TryLock::new(0);
        let _ = std::panic::catch_unwind(|| {
            let _guard = lock.lock();
            panic!("planted");
        });
        for _ in 0..2 {
            assert_eq!(lock.try_lock(|recoveries| *recoveries += 1).as_deref(), Some(&1));
        }
    }
}
