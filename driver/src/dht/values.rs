//! The methods of the handle for values.

use bytes::Bytes;
use septa_core::PeerId;

use super::{Dht, Error, Key, Record, StoreId};

impl Dht {
    /// Stores a value on the servers that are closest to `key`, and returns how many others have stored it.
    ///
    /// This node republishes it until [`unpublish`](Self::unpublish), or until another put has replaced it. If the
    /// future is dropped, the value may have reached some servers.
    ///
    /// # Errors
    /// No other server has stored the value, or one has a better value. It is not republished.
    #[doc(alias("put_record", "PutValue"))]
    pub async fn put(&self, key: Key, value: impl AsRef<[u8]>) -> Result<usize, Error> {
        self.put_quorum(key, value, 1).await
    }

    /// Works like [`put`](Self::put), and needs `quorum` other servers to store the value; 0 counts as 1.
    ///
    /// # Errors
    /// After [`Error::NoQuorum`], the value is on fewer servers, and is republished.
    pub async fn put_quorum(&self, key: Key, value: impl AsRef<[u8]>, quorum: usize) -> Result<usize, Error> {
        let value = Bytes::copy_from_slice(value.as_ref());
        let query = self.query(|machine, now| machine.put(now, key.clone(), value.clone(), quorum)).await?;
        query.put.ok_or(Error::Closed)?
    }

    /// Works like [`put_quorum`](Self::put_quorum), but sends the value only to `servers`, and only once.
    ///
    /// Each has to be connected, or have an address in the node's book.
    ///
    /// # Errors
    /// See [`Error`].
    #[doc(alias = "put_record_to")]
    pub async fn put_to(
        &self,
        key: Key,
        value: impl AsRef<[u8]>,
        servers: &[PeerId],
        quorum: usize,
    ) -> Result<usize, Error> {
        let value = Bytes::copy_from_slice(value.as_ref());
        let query = self.query(|machine, now| machine.put_to(now, key.clone(), value.clone(), servers, quorum)).await?;
        query.put.ok_or(Error::Closed)?
    }

    /// Asks the servers that are closest to `key`, and returns the best value. `None` if none has a valid one.
    ///
    /// Those that have no value or a worse one are sent the result, in the background.
    ///
    /// # Errors
    /// See [`Error`].
    #[doc(alias("get_record", "GetValue"))]
    pub async fn get(&self, key: Key) -> Result<Option<Record>, Error> {
        self.query(|machine, now| machine.get(now, key.clone(), None)).await?.get.ok_or(Error::Closed)?
    }

    /// Works like [`get`](Self::get), but returns the best of the first `quorum` valid copies; 0 counts as 1.
    ///
    /// That is faster, but can miss the latest put. A copy on this node counts.
    ///
    /// # Errors
    /// [`Error::NoQuorum`] if there are copies, but too few.
    pub async fn get_quorum(&self, key: Key, quorum: usize) -> Result<Option<Record>, Error> {
        self.query(|machine, now| machine.get(now, key.clone(), Some(quorum))).await?.get.ok_or(Error::Closed)?
    }

    /// Stops republishing the value of `key`. Servers keep it until it expires.
    #[doc(alias = "remove_record")]
    pub fn unpublish(&self, key: &Key) {
        self.running.with(|machine, _| machine.unpublish(key));
    }

    /// Passes the result of a pending [`Store::read`](super::Store::read). Do not call it inside that method.
    pub fn finish_read(&self, id: StoreId, record: Option<Record>) {
        self.running.with(|machine, now| machine.finish_read(now, id, record));
    }

    /// Passes the result of a pending [`Store::write`](super::Store::write). Do not call it inside that method.
    pub fn finish_write(&self, id: StoreId, is_stored: bool) {
        self.running.with(|machine, now| machine.finish_write(now, id, is_stored));
    }
}
