//! Typed reads and writes of the state and the caches.

use septa_core::Instant;

use super::{
    error::Error,
    membership::Cluster,
    value::{Decode, Encode, Tag},
};
use crate::{
    TopicMessage,
    cache::{Bucket, Command, Outcome, RequestId},
};

impl Cluster {
    /// Reads a key of the state. `None` if it has no value.
    ///
    /// # Errors
    /// The value has another [type or version](Tag).
    pub fn get_state<V: Decode>(&self, key: &str) -> Result<Option<V>, Error> {
        Tag::read_state(key, self.instance().state().get(key))
    }

    /// Writes a key of the state here at once, and on the other members soon. The tag adds 8 bytes to the value.
    ///
    /// # Errors
    /// See [`Error`]. Nothing has changed.
    pub fn set_state<V: Encode + ?Sized>(&mut self, now: Instant, key: &str, value: &V) -> Result<(), Error> {
        Ok(self.instance_mut().set_state(now, key, &Tag::attach(value)?)?)
    }

    /// Removes a key of the state. Its old value never returns while one member lives.
    ///
    /// # Errors
    /// See [`Error`]. Nothing has changed.
    pub fn remove_state(&mut self, now: Instant, key: &str) -> Result<(), Error> {
        Ok(self.instance_mut().delete_state(now, key)?)
    }

    /// [Publishes](crate::Instance::publish) a value. Read it with [`TopicMessage::value`].
    ///
    /// # Errors
    /// See [`Error`]. Nothing was sent.
    pub fn publish<V: Encode + ?Sized>(&mut self, topic: &str, value: &V) -> Result<(), Error> {
        Ok(self.instance_mut().publish(topic, &Tag::attach(value)?)?)
    }

    /// Starts a command of a [cache](super::CacheOptions::into_bucket). [`Output::Outcome`](super::Output) follows.
    ///
    /// # Errors
    /// The command is refused, and no outcome follows.
    pub fn request(&mut self, now: Instant, cache: &Bucket, command: Command<'_>) -> Result<RequestId, Error> {
        Ok(self.instance_mut().request(now, cache, command)?)
    }

    /// [Requests](Self::request) the value of a key. Read it with [`Outcome::into_value`].
    ///
    /// # Errors
    /// The command is refused, and no outcome follows.
    pub fn get<V: Decode>(&mut self, now: Instant, cache: &Bucket, key: impl AsRef<[u8]>) -> Result<RequestId, Error> {
        self.request(now, cache, Command::Get { key: key.as_ref(), tag: V::tag().number() })
    }

    /// [Requests](Self::request) a write of a key, which replaces a value of any type.
    ///
    /// # Errors
    /// The command is refused, and no outcome follows.
    pub fn put<V: Encode + ?Sized>(
        &mut self,
        now: Instant,
        cache: &Bucket,
        key: impl AsRef<[u8]>,
        value: &V,
    ) -> Result<RequestId, Error> {
        let value = value.encode().map_err(Error::Encode)?;
        self.request(now, cache, Command::Put { key: key.as_ref(), tag: V::tag().number(), value: &value })
    }
}

impl TopicMessage {
    /// Returns the value that was published. `None` if it has another [type or version](Tag).
    pub fn value<V: Decode>(&self) -> Option<V> {
        Tag::detach(&self.data)
    }
}

impl Outcome {
    /// Returns the value that was read. `None` if there is none, or if it cannot be decoded.
    ///
    /// # Errors
    /// The command has failed.
    pub fn into_value<V: Decode>(self) -> Result<Option<V>, Error> {
        match self {
            Self::Value(bytes) => Ok(V::decode(bytes)),
            Self::Failed(error) => Err(error.into()),
            _ => Ok(None),
        }
    }
}
