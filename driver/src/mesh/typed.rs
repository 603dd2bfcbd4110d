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
        self.topic.publish(unambiguous(self.format, data)).await
    }
}

/// Rewrites a message that the other format would read as another value, because a topic does not name its format.
///
/// Only short numbers have that problem: the digits of JSON are also the first bytes of CBOR's small negative numbers.
fn unambiguous(format: Format, data: Vec<u8>) -> Vec<u8> {
    const NEGATIVE_IN_4_BYTES: u8 = 0x3a;

    match (format, &data[..]) {
        (Format::Json, [b'0'..=b'7'] | [b'8', _] | [b'9', _, _]) => [b" ", &data[..]].concat(),
        (Format::Cbor, &[first @ b'0'..=b'7']) => vec![NEGATIVE_IN_4_BYTES, 0, 0, 0, first & 0x1f],
        (Format::Cbor, &[b'8', low]) => vec![NEGATIVE_IN_4_BYTES, 0, 0, 0, low],
        (Format::Cbor, &[b'9', high, low]) => vec![NEGATIVE_IN_4_BYTES, 0, 0, high, low],
        _ => data,
    }
}

impl<T: DeserializeOwned> TypedTopic<T> {
    /// Works like [`Topic::recv`], and returns the author with the value, or with the reason why it is no `T`.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_number_of_one_format_is_a_number_of_the_other() {
        for (format, other) in [(Format::Json, Format::Cbor), (Format::Cbor, Format::Json)] {
            for number in (-16_000..=1000).chain([-65_536, -65_537]) {
                let data = unambiguous(format, format.encode(&number).unwrap());
                assert_eq!(format.decode::<i32>(&data).ok(), Some(number));
                assert_eq!(other.decode::<i32>(&data).ok(), None, "{number} in {format}");
            }
        }
    }
}
