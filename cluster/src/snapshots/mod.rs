//! Saves the state to a store, and loads it from there.
//!
//! A snapshot is named by the digest of its state. A member merges all snapshots that it does not know, stores the
//! result, and only then deletes those that it has merged. So the union of a store never shrinks, and members can share
//! one without a lock.
//!
//! A large state is not stored whole each time. One whole snapshot stays as the base, and members replace a small one
//! beside it, which has all changes since.

pub mod backup;
pub(crate) mod format;
mod inventory;
mod keys;
mod name;
mod saver;
mod start;
mod store;

pub(crate) use keys::Fingerprints;
pub use saver::{Flush, NotSaved};
pub(crate) use saver::{Local, Saver};
pub use store::{MAX_SNAPSHOT_LEN, SnapshotStore, StoreCall, StoreFuture, StoreReply};
