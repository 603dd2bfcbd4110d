//! The application's handle to a cache.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use septa_cluster::{
    Decode, Encode, Error, LoadError, Lookup, LookupStep,
    cache::{Bucket, Command, Outcome},
};
use septa_core::log;

use super::{batch, calls::Call, shared::Shared};
use crate::time::{after, within};

/// A named cache whose entries are spread over the members, by default two copies of each. Cheap to clone.
///
/// It may forget anything at any time. After a failure, an older or removed value may be seen until its time to live
/// ends. Any future can be dropped; a write that has begun may still take effect.
#[derive(Clone)]
pub struct Cache(Arc<Inner>);

struct Inner {
    shared: Arc<Shared>,
    bucket: Bucket,
    /// Whether the log has a warning that a loaded value was not stored.
    has_warned: AtomicBool,
}

impl Cache {
    pub(super) fn new(shared: Arc<Shared>, bucket: Bucket) -> Self {
        Self(Arc::new(Inner { shared, bucket, has_warned: AtomicBool::new(false) }))
    }

    /// Reads a key. `None` if it has no value, or one of another [type or version](super::Tag).
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn get<V: Decode>(&self, key: impl AsRef<[u8]>) -> Result<Option<V>, Error> {
        self.call().run(Command::Get { key: key.as_ref(), tag: V::tag().number() }).await?.into_value()
    }

    /// Writes a key, and waits until the owners that answer have it. Replaces a value of any type.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn put<V: Encode + ?Sized>(&self, key: impl AsRef<[u8]>, value: &V) -> Result<(), Error> {
        let value = value.encode().map_err(Error::Encode)?;
        self.call().run(Command::Put { key: key.as_ref(), tag: V::tag().number(), value: &value }).await.map(drop)
    }

    /// Reads many keys, and returns their values in the same order.
    ///
    /// The keys of one owner share a message, up to 256 keys or 32 KiB. Each is read as by [`get`](Self::get), so they
    /// are not read at one moment.
    ///
    /// # Errors
    /// That of the first key that fails.
    #[doc(alias("mget", "pipeline", "batch"))]
    pub async fn get_many<V: Decode>(
        &self,
        keys: impl IntoIterator<Item: AsRef<[u8]>>,
    ) -> Result<Vec<Option<V>>, Error> {
        let keys = Vec::from_iter(keys);
        let tag = V::tag().number();
        let commands = Vec::from_iter(keys.iter().map(|key| Command::Get { key: key.as_ref(), tag }));
        batch::run(&self.0.shared, &self.0.bucket, &commands).await?.into_iter().map(Outcome::into_value).collect()
    }

    /// Writes many keys, in as few messages as [`get_many`](Self::get_many). Of two entries with one key, the last counts.
    ///
    /// # Errors
    /// That of the first key that fails. Any of the others may have been written.
    #[doc(alias = "mset")]
    pub async fn put_many<'v, V: Encode + ?Sized + 'v>(
        &self,
        entries: impl IntoIterator<Item = (impl AsRef<[u8]>, &'v V)>,
    ) -> Result<(), Error> {
        let encoded = entries.into_iter().map(|(key, value)| Ok((key, value.encode().map_err(Error::Encode)?)));
        let entries = encoded.collect::<Result<Vec<_>, Error>>()?;
        let tag = V::tag().number();
        // Writes that run at once have no order.

        let mut seen = BTreeSet::new();
        let mut commands = Vec::new();
        for (key, value) in entries.iter().rev() {
            if seen.insert(key.as_ref()) {
                commands.push(Command::Put { key: key.as_ref(), tag, value });
            }
        }
        batch::run(&self.0.shared, &self.0.bucket, &commands).await.map(drop)
    }

    /// Removes a key. A load that has already begun cannot bring it back.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn remove(&self, key: impl AsRef<[u8]>) -> Result<(), Error> {
        self.call().run(Command::Remove { key: key.as_ref() }).await.map(drop)
    }

    /// Removes all keys of this cache, on all members.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn clear(&self) -> Result<(), Error> {
        self.call().run(Command::Clear).await.map(drop)
    }

    /// Reads a key. On a miss, calls `load` and stores its result, unless the key was written in between.
    ///
    /// Of this instance's callers, one at a time loads a key and the others get its value. The loader runs inside its
    /// caller's future, so it can borrow. If it fails, panics, times out or is dropped, only that caller is affected,
    /// and the next one runs its own loader.
    ///
    /// The loaded value is returned even if it cannot be stored: because it is too long, no owner answers, or the
    /// instance has left.
    ///
    /// # Errors
    /// See [`LoadError`]. With [`stale_if_error`](super::CacheOptions::stale_if_error), an expired value stands in
    /// for a loader that fails or times out.
    pub async fn get_or_load<V: Decode, E, F: Future<Output = Result<V, E>>>(
        &self,
        key: impl AsRef<[u8]>,
        load: impl FnOnce() -> F,
    ) -> Result<V, LoadError<E>> {
        let runtime = &**self.0.shared.node.runtime();
        let key = key.as_ref();
        let deadline = after(runtime, self.0.bucket.load_timeout);
        let mut call = self.call();
        let mut lookup = Lookup::default();
        let mut _work = None;

        loop {
            let outcome = call.run(lookup.command(key)).await;
            match lookup.handle::<E>(outcome)? {
                // Between two requests, the machine has none for which a shutdown would wait.
                LookupStep::Request => _work = Some(self.0.shared.node.begin_work()),
                LookupStep::Found(value) => return Ok(value),
                LookupStep::Load => break,
            }
        }

        let value = match within(runtime, deadline, load()).await {
            Some(Ok(value)) => value,
            failure => {
                call.fail();
                let error = failure.and_then(Result::err).map_or(LoadError::TimedOut, LoadError::Loader);
                return lookup.into_stale().ok_or(error);
            }
        };

        let stored = match value.encode() {
            Ok(bytes) => call.fill(&bytes).await,
            Err(reason) => Err(Error::Encode(reason)),
        };
        if let Err(cause @ (Error::Encode(_) | Error::Cache(_))) = stored
            && !self.0.has_warned.swap(true, Relaxed)
        {
            log!(WARN, "a loaded value was not cached", cache = self.0.bucket.name, cause = cause);
        }
        Ok(value)
    }

    fn call(&self) -> Call<'_> {
        Call::new(&self.0.shared, &self.0.bucket)
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Cache").field(&self.0.bucket).finish()
    }
}
