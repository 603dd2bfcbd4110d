//! A topic whose messages are a serde type.

use std::{fmt, marker::PhantomData};

use septa_core::{Format, FormatError, PeerId};
use septa_mesh::topics::{Message, PublishError, RecvError};
use serde::{Serialize, de::DeserializeOwned};

use super::Topic;
use crate::decoding::decode;

/// A [`Topic`] whose messages have the type `T`. Cheap to clone.
///
/// A message that is not a `T` is still forwarded, since other subscribers may have a newer type. Its author is not told.
#[must_use = "dropping the topic leaves it"]
pub struct TypedTopic<T> {
    topic: Topic,
    format: Format,
    message: PhantomData<fn(T) -> T>,
}

impl Topic {
    /// Gives the messages of this topic the type `T`.
    pub fn typed<T>(self, format: Format) -> TypedTopic<T> {
        TypedTopic { topic: self, format, message: PhantomData }
    }
}

impl<T: Serialize> TypedTopic<T> {
    /// Publishes a value, as [`Topic::publish`] does.
    ///
    /// # Errors
    /// See [`PublishError`]. Nothing was sent.
    pub async fn publish(&self, message: &T) -> Result<usize, PublishError> {
        let data = self.format.encode(message).map_err(PublishError::Unencodable)?;
        self.topic.publish(data).await
    }
}

impl<T: DeserializeOwned> TypedTopic<T> {
    /// Works like [`Topic::next`], and returns the author with the value, or with the reason why it is no `T`.
    pub async fn next(&self) -> Option<(PeerId, Result<T, FormatError>)> {
        Some(self.decode(&self.topic.next().await?))
    }

    /// Works like [`next`](Self::next), and reports a gap before the message.
    ///
    /// # Errors
    /// See [`Topic::recv`].
    pub async fn recv(&self) -> Result<(PeerId, Result<T, FormatError>), RecvError> {
        Ok(self.decode(&self.topic.recv().await?))
    }

    fn decode(&self, message: &Message) -> (PeerId, Result<T, FormatError>) {
        (message.from, decode(self.format, &message.data))
    }
}

impl<T> TypedTopic<T> {
    /// Returns the topic of bytes, which has the peers and the diagnosis.
    pub fn untyped(&self) -> &Topic {
        &self.topic
    }
}

impl<T> Clone for TypedTopic<T> {
    fn clone(&self) -> Self {
        self.topic.clone().typed(self.format)
    }
}

impl<T> fmt::Debug for TypedTopic<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedTopic").field(&self.topic.name()).field(&self.format).finish()
    }
}
