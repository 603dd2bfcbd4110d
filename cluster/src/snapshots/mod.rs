//! Saves the state to a store, and loads it from there.
//!
//! A snapshot is named by the digest of its state. A member merges all snapshots that it does not know, stores the
//! result, and only then deletes those that it has merged. So the union of a store never shrinks, and members can share
//! one without a lock.

pub(crate) mod format;
mod saver;
mod store;

pub(crate) use saver::Saver;
pub use saver::{Flush, NotSaved};
pub use store::{MAX_SNAPSHOT_LEN, SnapshotStore, StoreCall, StoreFuture, StoreReply};
