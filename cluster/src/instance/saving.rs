//! The commands for snapshots of the state.

use bytes::Bytes;
use septa_core::{Instant, group::Group};

use super::Instance;
use crate::{
    snapshots::{Fingerprints, Flush, Local, NotSaved, Saver, StoreCall, StoreReply, format::seal},
    state::Versions,
};

impl Instance {
    /// Makes the instance load the state from a store before it is ready, and save it there. Call it before any input.
    pub fn enable_snapshots(&mut self, now: Instant) {
        self.saver.get_or_insert_with(|| Saver::new(self.name_hash, now, self.topics.run).into());
    }

    /// Sets the keys of the instance's gate, by which it tells its snapshots from those of another cluster with the same
    /// name. Call it before any input. [`Cluster`](crate::Cluster) does.
    pub fn mark_snapshots(&mut self, group: &Group) {
        self.keys = Fingerprints::new(group, &self.name_hash);
    }

    /// See [`ClusterOptions::require_snapshot`](crate::ClusterOptions::require_snapshot).
    pub(crate) fn require_snapshot(&mut self) {
        if let Some(saver) = &mut self.saver {
            saver.require_snapshot();
        }
    }

    /// Returns this instance's whole state as one snapshot, for a backup. It needs no store.
    ///
    /// To restore it, put it into an empty store, under a name that ends in `.snapshot`.
    #[doc(alias("backup"))]
    pub fn export_state(&self) -> Bytes {
        seal(&self.name_hash, &self.state.export(&Versions::default(), self.keys.note())).into()
    }

    /// Returns a call to [run](StoreCall::run). Poll it after every input, like events.
    pub fn poll_store(&mut self) -> Option<StoreCall> {
        self.saver.as_mut()?.poll_call()
    }

    /// Takes the result of a call to the store.
    pub fn handle_store(&mut self, now: Instant, reply: StoreReply) {
        self.wake(now);
        let has_cluster = self.members.has_active_neighbour();
        if let Some(saver) = &mut self.saver {
            let local = Local { state: &mut self.state, clock: &mut self.clock, keys: &self.keys, has_cluster };
            saver.handle_reply(now, reply, local);
        }
        self.review_problems(now);
        self.settle(now);
    }

    /// Begins to save the state as it is now. [`flushed`](Self::flushed) has the result.
    pub fn flush(&mut self, now: Instant) -> Flush {
        self.saver.as_mut().map_or(Flush(0), |saver| saver.flush(now))
    }

    /// Whether the instance has a store for its snapshots.
    pub fn has_store(&self) -> bool {
        self.saver.is_some()
    }

    /// Returns the result of a [`flush`](Self::flush), once there is one. Ask after each reply of the store and each event.
    ///
    /// # Errors
    /// The instance has no store, or the store has failed. The instance keeps trying.
    pub fn flushed(&self, flush: Flush) -> Option<Result<(), NotSaved>> {
        let Some(saver) = &self.saver else {
            return Some(Err(NotSaved("this instance keeps no snapshots; start it with `snapshots`".into())));
        };
        saver.flushed(flush).map(|result| result.map_err(NotSaved))
    }

    /// Whether the save that belongs to leaving has failed.
    pub(crate) fn is_unsaved(&self) -> bool {
        matches!(self.last_save.and_then(|flush| self.flushed(flush)), Some(Err(_)))
    }

    /// Whether the save that belongs to leaving still runs.
    pub(crate) fn is_saving(&self) -> bool {
        self.last_save.is_some_and(|flush| self.flushed(flush).is_none())
    }

    /// An instance that could not load the state, and has none, has nothing to lose.
    pub(super) fn save_for_leaving(&mut self, now: Instant) {
        let saver = self.saver.as_mut().filter(|saver| saver.is_loaded() || self.state.digest() != 0);
        self.last_save = saver.map(|saver| saver.flush(now));
    }

    pub(super) fn save_soon(&mut self, now: Instant) {
        if let Some(saver) = &mut self.saver {
            saver.handle_write(now);
        }
    }
}
