//! Output that its writer sends by itself, once it has released its other locks.

use std::{sync::Arc, task::Poll};

use super::{inner::Inner, shared::Shared};

/// Keeps writes from waking the task of their connection. Dropping it leaves their output to that task.
///
/// It holds back only the first connection. The tasks of any others can then encrypt in parallel.
#[derive(Default)]
pub(crate) struct Cork(Option<Arc<Shared>>);

impl Cork {
    /// Works like [`Shared::transfer`], but takes over output for which that would wake the task.
    pub(super) fn transfer<T>(&mut self, shared: &Arc<Shared>, write: impl FnOnce(&mut Inner) -> Poll<T>) -> Poll<T> {
        if self.0.is_some() {
            return shared.transfer(write);
        }

        shared.update_then(write, |inner, written| {
            if inner.with_schedule(|schedule, core| schedule.claim(core)) {
                self.0 = Some(shared.clone());
            }
            written
        })
    }

    /// Sends the output on this thread, as far as the socket accepts it.
    pub(crate) fn flush(mut self) {
        if let Some(shared) = &self.0
            && shared.try_flush_after(|_| ()).is_ok()
        {
            self.0 = None;
        }
    }
}

impl Drop for Cork {
    fn drop(&mut self) {
        if let Some(shared) = &self.0 {
            shared.leave_to_task();
        }
    }
}
