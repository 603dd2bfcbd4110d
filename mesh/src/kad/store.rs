//! The interface of an application's own store.

use core::{fmt, task::Poll};

use septa_core::{Instant, PeerId};

use super::{Key, Record};

/// Holds the values of a server in place of the built-in store; see [`Values::store`](super::Values::store).
///
/// The machine validates and selects, and ignores expired records. The store has to bound its size and to delete them.
/// An [`Instant`] means nothing after a restart, so save the time from `now` to [`Record::expires`] as a date.
///
/// The methods run inside the machine, so they must neither block nor use the DHT. For slow work, return
/// [`Poll::Pending`], and pass the result to [`finish_read`](super::Kademlia::finish_read) or
/// [`finish_write`](super::Kademlia::finish_write) within 10 s. At most 256 requests wait, and 32 of one peer. The puts
/// of one key come one at a time.
///
/// On an async node, a panic refuses the request, and the store stays in use. On a `Host`, it unwinds into your loop.
#[doc(alias("RecordStore", "Datastore"))]
pub trait Store: Send + Sync {
    /// Returns the record of `key`.
    fn read(&mut self, now: Instant, id: StoreId, key: &Key) -> Poll<Option<Record>>;

    /// Stores a record in place of the one with its key. False refuses it. The `sender` can be this node.
    fn write(&mut self, now: Instant, id: StoreId, sender: PeerId, record: Record) -> Poll<bool>;
}

impl fmt::Debug for dyn Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store").finish_non_exhaustive()
    }
}

/// Identifies a call of a [`Store`] whose result comes later.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct StoreId(pub(super) u64);
