//! The commands of the cache.

use alloc::vec::Vec;

use septa_core::{Instant, PeerId, trace::Propagator};

use super::Instance;
use crate::{
    cache::{Bucket, Command, Error, MAX_BUCKET_LEN, Outcome, RequestId},
    state,
};

impl Instance {
    /// Starts a command of the cache. Its [outcome](Self::poll_outcome) can be ready at once.
    ///
    /// # Errors
    /// The command is refused, and no outcome follows.
    pub fn request(&mut self, now: Instant, bucket: &Bucket, command: Command<'_>) -> Result<RequestId, Error> {
        self.wake(now);
        match command {
            // Other callers may be waiting for the value.
            Command::Fill { .. } => {}
            _ if self.members.is_out() => return Err(Error::Left),
            // The state carries the clear to members that are away, so its quota applies.
            Command::Clear if bucket.name.len() <= MAX_BUCKET_LEN => {
                self.state.clear(now, &mut self.clock, &bucket.name).map_err(|error| match error {
                    state::Error::Clock(skew) => Error::Clock(skew),
                    _ => Error::TooManyCleared,
                })?;
                self.save_soon(now);
            }
            _ => {}
        }
        let started = self.cache.request(now, &mut self.clock, bucket, command);
        self.settle(now);
        started
    }

    /// Continues the traces of cache calls at the members that do the same. Default: off.
    pub fn propagate_traces(&mut self, propagator: Propagator) {
        self.cache.propagator = Some(propagator);
    }

    /// Returns the outcome of a request. Poll it after every call, like events.
    pub fn poll_outcome(&mut self) -> Option<(RequestId, Outcome)> {
        self.cache.poll_outcome()
    }

    /// Gives up a request, unless it has ended. A write runs on, and a load passes to the next waiting caller.
    pub fn cancel(&mut self, id: RequestId) {
        self.cache.cancel(id);
    }

    /// Ends a load whose source has failed. Waiting callers get the expired value, or the next of them loads.
    pub fn fail_load(&mut self, id: RequestId) {
        self.cache.fail_load(id);
    }

    /// Returns the members that own a key in the current view.
    pub fn owners(&self, bucket: &str, key: &[u8]) -> Vec<PeerId> {
        self.cache.owners(bucket, key)
    }

    /// Whether this instance has a value for the key in its own memory.
    pub fn holds(&self, now: Instant, bucket: &str, key: &[u8]) -> bool {
        self.cache.holds(now, bucket, key)
    }

    /// Whether this instance has no copies of the cache to send or to receive.
    pub fn is_settled(&self) -> bool {
        self.cache.is_settled()
    }

    pub(super) fn exchange_clears(&mut self) {
        while let Some((bucket, stamp)) = self.cache.poll_cleared() {
            self.state.clear_at(&bucket, stamp);
        }
        while let Some((bucket, stamp)) = self.state.poll_cleared() {
            self.cache.handle_cleared(&bucket, stamp);
        }
    }
}
