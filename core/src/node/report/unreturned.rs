//! Links the report of a loss with the calls that can still return that loss.

use core::sync::atomic::Ordering::Relaxed;

use crate::sync::{Arc, AtomicUsize};

/// Counts the messages or streams of a loss that no call has returned to the application.
///
/// The report and the owner of the lost data share the count. A message would not do, because a stream can return its
/// error after its connection has left the node.
///
/// The default has no count. It belongs to a loss that is not the sender's to handle, such as that of a response.
#[derive(Clone, Default, Debug)]
pub(crate) struct Unreturned(Option<Arc<AtomicUsize>>);

impl Unreturned {
    /// Adds to the count, and creates the count if there is none.
    pub(crate) fn add(&mut self, count: usize) {
        self.0.get_or_insert_with(|| Arc::new(AtomicUsize::new(0))).fetch_add(count, Relaxed);
    }

    /// Notes that a call has returned one message, or the error of one stream.
    pub(crate) fn return_one(self) {
        if let Some(count) = self.0 {
            let _ = count.try_update(Relaxed, Relaxed, |count| count.checked_sub(1));
        }
    }

    /// Notes that a call has returned the whole loss.
    pub(crate) fn return_all(self) {
        if let Some(count) = self.0 {
            count.store(0, Relaxed);
        }
    }

    pub(crate) fn has_count(&self) -> bool {
        self.0.is_some()
    }

    /// Whether the application has yet to get a part of the loss.
    pub(crate) fn is_open(&self) -> bool {
        self.0.as_ref().is_some_and(|count| count.load(Relaxed) > 0)
    }

    /// Whether nothing else has the count, so that it can no longer fall.
    pub(crate) fn is_last(&self) -> bool {
        self.0.as_ref().is_some_and(|count| Arc::strong_count(count) == 1)
    }
}

/// Two reports of the same loss are equal, whether or not a call has returned it.
impl PartialEq for Unreturned {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Unreturned {}
