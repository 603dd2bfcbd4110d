//! The application's rules for values.

use alloc::sync::Arc;
use core::{cmp::Ordering, fmt};

use septa_core::PeerId;

use super::Key;

type IsValid = dyn Fn(&Key, &[u8]) -> bool + Send + Sync;
type Compare = dyn Fn(&Key, &[u8], &[u8]) -> Ordering + Send + Sync;
type CanPut = dyn Fn(&Key, &PeerId) -> bool + Send + Sync;

/// Decides which values are valid for a key, and which of two is better.
///
/// Its functions run inside the machine, so they must neither block nor use the DHT. They get the bytes of any peer.
/// On an async node, a panic refuses the value; on a `Host`, it unwinds into your loop.
#[derive(Clone)]
#[must_use]
pub struct Validator {
    pub(super) is_valid: Arc<IsValid>,
    pub(super) compare: Arc<Compare>,
    pub(super) can_put: Arc<CanPut>,
}

impl Validator {
    /// Accepts the values for which `is_valid` returns true. It checks all that this node puts, gets or stores.
    pub fn new(is_valid: impl Fn(&Key, &[u8]) -> bool + Send + Sync + 'static) -> Self {
        Self {
            is_valid: Arc::new(is_valid),
            compare: Arc::new(|_, _, _| Ordering::Equal),
            can_put: Arc::new(|_, _| true),
        }
    }

    /// Accepts every value.
    pub fn any() -> Self {
        Self::new(|_, _| true)
    }

    /// Ranks two valid values: `compare` returns [`Ordering::Greater`] if the first is better.
    ///
    /// A server refuses a value that is worse than its own, and a get returns the best. By default all values rank
    /// the same, so the latest put wins.
    #[doc(alias = "Select")]
    pub fn selector(mut self, compare: impl Fn(&Key, &[u8], &[u8]) -> Ordering + Send + Sync + 'static) -> Self {
        self.compare = Arc::new(compare);
        self
    }

    /// Stores a value only if `can_put` returns true for the peer that sends it. Other peers cannot repair it either.
    #[doc(alias = "StoreInserts")]
    pub fn senders(mut self, can_put: impl Fn(&Key, &PeerId) -> bool + Send + Sync + 'static) -> Self {
        self.can_put = Arc::new(can_put);
        self
    }
}

impl fmt::Debug for Validator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Validator").finish_non_exhaustive()
    }
}
