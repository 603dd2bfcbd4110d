//! Decides whether a caller gets a cached value or loads it.

use core::{marker::PhantomData, mem};

use bytes::Bytes;

use super::{
    error::{Error, LoadError},
    value::Decode,
};
use crate::cache::{self, Command, Outcome};

/// A read of a key that is loaded from its source on a miss, by one caller at a time.
///
/// [Request](super::Cluster::request) its [`command`](Self::command), and pass the outcome to [`handle`](Self::handle).
#[derive(Debug)]
pub struct Lookup<V> {
    is_removing: bool,
    has_removed: bool,
    stale: Option<Bytes>,
    value: PhantomData<fn() -> V>,
}

/// The next step of a [`Lookup`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LookupStep<V> {
    /// Request the next [`command`](Lookup::command).
    Request,
    /// The cache has this value.
    Found(V),
    /// Load the value. After [`Outcome::Load`], then request [`Command::Fill`] or [fail](crate::Instance::fail_load).
    Load,
}

impl<V: Decode> Lookup<V> {
    /// Returns the command to request. `key` must be the same each time.
    pub fn command<'k>(&self, key: &'k [u8]) -> Command<'k> {
        if self.is_removing { Command::Remove { key } } else { Command::GetOrLoad { key, tag: V::tag().number() } }
    }

    /// Handles the outcome of the command, or its refusal.
    ///
    /// # Errors
    /// The lookup has ended, and the value is not to be loaded.
    pub fn handle<E>(&mut self, outcome: Result<Outcome, Error>) -> Result<LookupStep<V>, LoadError<E>> {
        if mem::take(&mut self.is_removing) {
            return Ok(LookupStep::Request);
        }
        match outcome {
            Ok(Outcome::Value(bytes)) => Ok(V::decode(bytes).map_or_else(|| self.remove_once(), LookupStep::Found)),
            Ok(Outcome::Load { stale }) => {
                self.stale = stale;
                Ok(LookupStep::Load)
            }
            Ok(Outcome::Failed(error)) => self.handle(Err(error.into())),
            Ok(_) | Err(Error::Closed | Error::Cache(cache::Error::Left)) => Ok(LookupStep::Load),
            Err(Error::Cache(cache::Error::LoadTimedOut)) => Err(LoadError::TimedOut),
            Err(error) => Err(LoadError::Refused(error)),
        }
    }

    /// Returns the expired value that [stands in](super::CacheOptions::stale_if_error) for a load that has failed.
    pub fn into_stale(self) -> Option<V> {
        self.stale.and_then(V::decode)
    }

    /// The type has changed without its tag. The old value would block the key until it expires.
    fn remove_once(&mut self) -> LookupStep<V> {
        self.is_removing = !mem::replace(&mut self.has_removed, true);
        if self.is_removing { LookupStep::Request } else { LookupStep::Load }
    }
}

impl<V> Default for Lookup<V> {
    fn default() -> Self {
        Self { is_removing: false, has_removed: false, stale: None, value: PhantomData }
    }
}
