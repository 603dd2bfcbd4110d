//! A stream that returns to its lender when a handler drops it.

use std::{
    mem,
    sync::{Arc, OnceLock},
};

use septa_core::connection::{StreamId, Tracking, codes};

use super::{cancellation::cancelled, shared::Shared, stream::Stream};

/// Lets the caller of a handler decide how a stream ends, although the handler owns it.
pub(crate) struct Loan {
    shared: Arc<Shared>,
    id: StreamId,
    returned: Arc<OnceLock<Stream>>,
}

impl Stream {
    /// Keeps the stream open after this handle is dropped, as long as the result lives.
    pub(crate) fn lend(&mut self) -> Loan {
        self.is_accepted = true;

        let returned = Arc::default();
        self.lender = Arc::downgrade(&returned);
        Loan { shared: self.shared.clone(), id: self.id, returned }
    }
}

impl Loan {
    /// Waits until the stream is reset, or its connection has ended.
    pub(crate) fn cancelled(&self) -> impl Future<Output = ()> + Send + use<> {
        cancelled(self.shared.clone(), self.id)
    }

    /// Keeps a shutdown from waiting for the stream, because the borrower waits for that shutdown.
    pub(crate) fn excuse(&self) {
        self.shared.update(|inner| {
            if let Ok(core) = inner.core() {
                core.stream(self.id).set_tracking(Tracking::Reported);
            }
        });
    }

    /// Returns the stream if the borrower has dropped it. Otherwise it is the borrower's from now on.
    pub(crate) fn end(mut self) -> Option<Stream> {
        Arc::into_inner(mem::take(&mut self.returned))?.into_inner()
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        // Without a call of `end`, the borrower has panicked.
        if let Some(stream) = self.returned.get() {
            stream.cut_off(codes::stream::HANDLER_FAILED);
        }
    }
}
