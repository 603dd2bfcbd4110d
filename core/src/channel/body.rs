//! The types that an application can send as a message.

use alloc::{string::String, vec::Vec};

use bytes::Bytes;

use super::Payload;

/// The bytes of a message, borrowed or owned.
#[derive(Clone, Debug)]
pub struct MessageBody<'m>(Repr<'m>);

#[derive(Clone, Debug)]
enum Repr<'m> {
    Borrowed(Payload<'m>),
    Owned(Bytes),
}

impl MessageBody<'_> {
    /// Returns the bytes to send.
    #[inline]
    pub fn payload(&self) -> Payload<'_> {
        match &self.0 {
            Repr::Borrowed(payload) => *payload,
            Repr::Owned(bytes) => Payload::Shared(bytes),
        }
    }
}

/// A type that can be sent as a message: everything that converts into a [`Payload`], text, and owned bytes.
///
/// Borrowed types are `&[u8]`, `&[u8; N]`, `&Vec<u8>`, `&Bytes`, `&str` and `&String`. Owned types are `Vec<u8>`,
/// `Bytes`, `String` and `[u8; N]`. Long owned messages are not copied, except for arrays.
pub trait IntoMessage<'m> {
    /// Converts it into the bytes of a message.
    fn into_message(self) -> MessageBody<'m>;
}

impl<'m, P: Into<Payload<'m>>> IntoMessage<'m> for P {
    fn into_message(self) -> MessageBody<'m> {
        MessageBody(Repr::Borrowed(self.into()))
    }
}

impl<'m> IntoMessage<'m> for &'m str {
    fn into_message(self) -> MessageBody<'m> {
        self.as_bytes().into_message()
    }
}

impl<'m> IntoMessage<'m> for &'m String {
    fn into_message(self) -> MessageBody<'m> {
        self.as_bytes().into_message()
    }
}

impl<'m> IntoMessage<'m> for Bytes {
    fn into_message(self) -> MessageBody<'m> {
        MessageBody(Repr::Owned(self))
    }
}

impl<'m> IntoMessage<'m> for Vec<u8> {
    fn into_message(self) -> MessageBody<'m> {
        Bytes::from(self).into_message()
    }
}

impl<'m> IntoMessage<'m> for String {
    fn into_message(self) -> MessageBody<'m> {
        self.into_bytes().into_message()
    }
}

impl<'m, const N: usize> IntoMessage<'m> for [u8; N] {
    fn into_message(self) -> MessageBody<'m> {
        Bytes::copy_from_slice(&self).into_message()
    }
}
