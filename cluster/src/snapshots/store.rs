//! The interface to the place that keeps snapshots.

use alloc::{boxed::Box, format, string::String, vec::Vec};
use core::{fmt, pin::Pin};

use bytes::Bytes;

use super::format::{self as layout, DAMAGED, Defect};
use crate::state::Versions;

/// Maximum length of a snapshot, in bytes. A store must not read a longer one, which could fill memory.
pub const MAX_SNAPSHOT_LEN: u64 = 1 << 30;

/// The result of a call to a [`SnapshotStore`]. Its error is a text for people, which should name the store.
pub type StoreFuture<'s, T> = Pin<Box<dyn Future<Output = Result<T, String>> + Send + 's>>;

/// A flat set of named objects, such as a directory or a prefix in a bucket. Members can share one.
pub trait SnapshotStore: fmt::Debug + Send + Sync {
    /// Returns the names of all objects, including every finished put. A store that is out of reach must fail, and
    /// never look empty. Names of folders, with a `/` at their end, help to find a misplaced backup.
    fn list(&self) -> StoreFuture<'_, Vec<String>>;

    /// Reads an object. `None` if there is none.
    fn get<'s>(&'s self, name: &'s str) -> StoreFuture<'s, Option<Bytes>>;

    /// Stores an object durably. Readers must see all of it or nothing.
    fn put<'s>(&'s self, name: &'s str, content: Bytes) -> StoreFuture<'s, ()>;

    /// Deletes an object. Succeeds if there is none.
    fn delete<'s>(&'s self, name: &'s str) -> StoreFuture<'s, ()>;
}

/// A call to the store that an instance waits for. A new one means that the previous one has ended or timed out.
#[derive(Clone, PartialEq, Eq)]
pub struct StoreCall {
    pub(super) id: u64,
    pub(super) cluster: [u8; 32],
    pub(super) operation: Operation,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Operation {
    List,
    Get(String),
    Put(String, Bytes),
    Delete(String),
}

/// The result of a [`StoreCall`], for [`Instance::handle_store`](crate::Instance::handle_store).
pub struct StoreReply {
    pub(super) id: u64,
    pub(super) result: Result<Reply, String>,
}

pub(super) enum Reply {
    Listed(Vec<String>),
    Got(String, Option<Result<Content, Defect>>),
    Put(String, Content),
    Deleted,
}

/// The entries of an intact snapshot.
pub(super) struct Content {
    pub(super) entries: Bytes,
    pub(super) versions: Versions,
}

impl Content {
    fn new(entries: Bytes) -> Result<Self, Defect> {
        Ok(Self { versions: Versions::of(&entries).map_err(|_| DAMAGED)?, entries })
    }
}

impl StoreCall {
    /// Makes the call, and computes the checksums. Any thread can do that.
    pub async fn run(self, store: &dyn SnapshotStore) -> StoreReply {
        let result = match self.operation {
            Operation::List => store.list().await.map(Reply::Listed),
            Operation::Get(name) => {
                let open = |bytes: Bytes| Content::new(bytes.slice_ref(layout::open(&self.cluster, &bytes)?));
                store.get(&name).await.map(|found| Reply::Got(name.clone(), found.map(open)))
            }
            Operation::Put(name, entries) => put(store, &self.cluster, name, entries).await,
            Operation::Delete(name) => store.delete(&name).await.map(|()| Reply::Deleted),
        };
        StoreReply { id: self.id, result }
    }
}

async fn put(store: &dyn SnapshotStore, cluster: &[u8; 32], name: String, entries: Bytes) -> Result<Reply, String> {
    let snapshot = layout::seal(cluster, &entries);
    if snapshot.len() as u64 > MAX_SNAPSHOT_LEN {
        return Err(format!("the state exceeds {MAX_SNAPSHOT_LEN} bytes"));
    }
    store.put(&name, snapshot.into()).await?;
    Ok(Reply::Put(name, Content::new(entries)?))
}

/// Omits the state.
impl fmt::Debug for StoreCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreCall").field("id", &self.id).finish_non_exhaustive()
    }
}

impl fmt::Debug for StoreReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreReply").field("id", &self.id).field("error", &self.result.as_ref().err()).finish()
    }
}
