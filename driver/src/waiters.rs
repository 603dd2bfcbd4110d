//! Lists of wakers.

use std::{collections::BTreeMap, task::Waker};

/// Wakers collected under a lock, to be woken in order after it is released. The usual one or none need no allocation.
#[derive(Debug, Default)]
pub(crate) enum Woken {
    #[default]
    Empty,
    One(Waker),
    Many(Vec<Waker>),
}

impl Woken {
    pub(crate) fn push(&mut self, waker: Waker) {
        match self {
            Self::Empty => *self = Self::One(waker),
            Self::One(_) | Self::Many(_) => self.push_another(waker),
        }
    }

    #[cold]
    fn push_another(&mut self, waker: Waker) {
        *self = match std::mem::take(self) {
            Self::Empty => Self::One(waker),
            Self::One(first) => Self::Many(vec![first, waker]),
            Self::Many(mut wakers) => {
                wakers.push(waker);
                Self::Many(wakers)
            }
        }
    }

    /// Wakes all of them.
    #[inline]
    pub(crate) fn wake(self) {
        match self {
            Self::Empty => {}
            Self::One(waker) => waker.wake(),
            Self::Many(wakers) => wake_each(wakers),
        }
    }
}

#[inline(never)]
fn wake_each(wakers: Vec<Waker>) {
    for waker in wakers {
        waker.wake();
    }
}

impl Extend<Waker> for Woken {
    fn extend<I: IntoIterator<Item = Waker>>(&mut self, wakers: I) {
        for waker in wakers {
            self.push(waker);
        }
    }
}

/// One waker for each waiting future, woken in the order in which they began to wait.
///
/// Bounded by the number of futures that exist: each removes itself when it is dropped.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    wakers: BTreeMap<u64, Waker>,
    last_key: u64,
}

impl Waiters {
    /// Registers the future that owns `key`, which it keeps for its next call.
    pub(crate) fn wait(&mut self, key: &mut Option<u64>, waker: &Waker) {
        let key = *key.get_or_insert_with(|| {
            self.last_key = self.last_key.wrapping_add(1);
            self.last_key
        });
        self.wakers.insert(key, waker.clone());
    }

    /// Removes the future that owns `key`.
    pub(crate) fn forget(&mut self, key: Option<u64>) {
        if let Some(key) = key {
            self.wakers.remove(&key);
        }
    }

    /// Moves all wakers to `woken`, to be woken when no lock is held.
    pub(crate) fn wake_into(&mut self, woken: &mut Woken) {
        // Usually no future waits, and even an empty map takes time to iterate and drop.
        if !self.wakers.is_empty() {
            woken.extend(std::mem::take(&mut self.wakers).into_values());
        }
    }
}

/// Stores `waker`, without cloning it if `slot` already wakes the same task.
pub(crate) fn set_waker(slot: &mut Option<Waker>, waker: &Waker) {
    match slot {
        Some(present) => present.clone_from(waker),
        None => *slot = Some(waker.clone()),
    }
}
