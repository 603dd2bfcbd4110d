//! Compresses and inflates without the channel's lock.

use std::sync::{Mutex, PoisonError};

use septa_core::channel::{ChannelOptions, Codec};

/// Maximum number of idle codecs: one for a task that sends, and one for a task that receives.
const MAX_KEPT: usize = 2;

/// Keeps codecs for the next messages. A thread that finds none creates another, so no thread waits.
pub(super) struct Codecs {
    options: ChannelOptions,
    kept: Mutex<Vec<Codec>>,
}

impl Codecs {
    /// `None` if the options ask for no compression.
    pub(super) fn new(options: ChannelOptions) -> Option<Self> {
        (!Codec::new(&options).is_plain()).then(|| Self { options, kept: Mutex::default() })
    }

    pub(super) fn with<T>(&self, f: impl FnOnce(&mut Codec) -> T) -> T {
        let kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let mut codec = kept.unwrap_or_else(|| Codec::new(&self.options));
        let result = f(&mut codec);
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.len() < MAX_KEPT {
            kept.push(codec);
        }
        result
    }
}
