//! The application's handle to the shared state.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use septa_cluster::{Decode, Encode, Error, Instance, Tag};

use super::shared::Shared;

/// A small map of which every member holds a copy. Cheap to clone.
///
/// A write takes effect here at once, and on the other members soon. Of two writes to one key, the later clock wins.
/// The map is lost when the last member stops, unless there are [snapshots](super::ClusterOptions::snapshots).
#[derive(Clone)]
pub struct State(pub(super) Arc<Shared>);

impl State {
    /// Reads a key. `None` if it has no value.
    ///
    /// # Errors
    /// The value has another [type or version](super::Tag).
    pub fn get<V: Decode>(&self, key: &str) -> Result<Option<V>, Error> {
        // Values are encoded and decoded outside the lock, because that runs code of the application.
        Tag::read_state(key, self.0.read(|instance| instance.state().get(key).cloned()).as_ref())
    }

    /// Writes a key. The tag adds 8 bytes to the value.
    ///
    /// # Errors
    /// See [`Error`]. Nothing has changed.
    pub fn set<V: Encode + ?Sized>(&self, key: &str, value: &V) -> Result<(), Error> {
        let stored = Tag::attach(value)?;
        Ok(self.0.write(|cluster, now| cluster.instance_mut().set_state(now, key, &stored))??)
    }

    /// Removes a key. Its old value never returns while one member lives.
    ///
    /// # Errors
    /// See [`Error`]. Nothing has changed.
    pub fn remove(&self, key: &str) -> Result<(), Error> {
        self.0.write(|cluster, now| cluster.remove_state(now, key))?
    }

    /// Waits until a snapshot has all that this instance has written, so that it survives a crash of all members.
    ///
    /// # Errors
    /// There is no store, it has failed, or the instance has stopped. The writes stay, and are saved once that works.
    pub async fn flush(&self) -> Result<(), Error> {
        let flush = self.0.write(|cluster, now| cluster.instance_mut().flush(now))?;
        let mut result = None;
        let is_decided = |cluster: &septa_cluster::Cluster| {
            result = cluster.instance().flushed(flush);
            result.is_some()
        };
        self.0.machine.until_room("snapshots", is_decided).await;
        Ok(result.ok_or(Error::Closed)??)
    }

    /// Returns the whole state as one snapshot, for a backup. It needs no store.
    ///
    /// To restore it, put it into an empty store, under a name that ends in `.snapshot`.
    #[doc(alias("backup"))]
    pub fn export(&self) -> Bytes {
        self.0.read(Instance::export_state)
    }

    /// Returns the keys that begin with `prefix`, in order. It visits all keys.
    pub fn keys(&self, prefix: &str) -> Vec<String> {
        self.0.read(|instance| {
            instance.state().iter().filter(|(key, _)| key.starts_with(prefix)).map(|(key, _)| key.to_owned()).collect()
        })
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State").finish_non_exhaustive()
    }
}
