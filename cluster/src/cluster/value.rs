//! The stored form of values, and the tags that tell their types apart.

use alloc::{borrow::Cow, string::String, vec::Vec};

use bytes::Bytes;

use super::error::Error;

/// Identifies the type and version of a stored value. A reader that expects another tag gets an error from the state,
/// and a miss from a cache.
///
/// It depends only on the arguments of [`Tag::new`], so it survives renamed types and new compilers.
///
/// A write replaces a value with any tag. To keep the values of two versions, put the version in the key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tag(u64);

impl Tag {
    /// The tag of text and bytes, which are stored as they are.
    pub const BYTES: Self = Self(0);

    /// Creates a tag. Raise `version` whenever the fields of the type or their meaning change.
    pub const fn new(name: &str, version: u32) -> Self {
        Self(0xcbf2_9ce4_8422_2325).followed_by(name.as_bytes()).followed_by(&version.to_be_bytes())
    }

    /// The number for a [`Command`](crate::cache::Command) of the cache.
    pub const fn number(self) -> u64 {
        self.0
    }

    /// Returns a value as the state holds it: after its tag.
    ///
    /// # Errors
    /// [`Error::Encode`].
    pub fn attach<V: Encode + ?Sized>(value: &V) -> Result<Vec<u8>, Error> {
        Ok([V::tag().0.to_be_bytes().as_slice(), &value.encode().map_err(Error::Encode)?].concat())
    }

    /// Reads a value as the state holds it. `None` if it has another type or version.
    pub fn detach<V: Decode>(stored: &Bytes) -> Option<V> {
        V::decode(stored.slice_ref(stored.strip_prefix(&V::tag().0.to_be_bytes())?))
    }

    /// Works like [`detach`](Self::detach), for the value that the state has at `key`, if any.
    ///
    /// # Errors
    /// [`Error::OtherType`].
    pub fn read_state<V: Decode>(key: &str, stored: Option<&Bytes>) -> Result<Option<V>, Error> {
        stored.map(|stored| Self::detach(stored).ok_or_else(|| Error::OtherType(key.into()))).transpose()
    }

    /// FNV-1a, which can run at compile time. Names come from the program, so no attacker searches for collisions.
    pub(super) const fn followed_by(mut self, mut bytes: &[u8]) -> Self {
        while let [byte, rest @ ..] = bytes {
            self.0 = (self.0 ^ *byte as u64).wrapping_mul(0x100_0000_01b3);
            bytes = rest;
        }
        self
    }
}

/// A value that can be stored: text, bytes, or a `Value` as JSON.
#[diagnostic::on_unimplemented(note = "derive `Serialize` and `Deserialize`, and implement `cluster::Value`")]
pub trait Encode {
    /// Returns the name and version of this type.
    fn tag() -> Tag;

    /// Returns the stored form.
    ///
    /// # Errors
    /// The format cannot express this value. The text gives the reason.
    fn encode(&self) -> Result<Cow<'_, [u8]>, String>;
}

/// A value that can be read back.
#[diagnostic::on_unimplemented(note = "read a `String`, `Vec<u8>` or `Bytes`, or implement `cluster::Value`")]
pub trait Decode: Encode + Sized {
    /// Reads the stored form. `None` if it is no value of this type.
    fn decode(bytes: Bytes) -> Option<Self>;
}

macro_rules! stored_as_bytes {
    ($($type:ty $(where $len:ident)?),+) => {
        $(impl$(<const $len: usize>)? Encode for $type {
            fn tag() -> Tag {
                Tag::BYTES
            }

            fn encode(&self) -> Result<Cow<'_, [u8]>, String> {
                Ok(Cow::Borrowed(self.as_ref()))
            }
        })+
    };
}

stored_as_bytes!(str, String, [u8], [u8; N] where N, Vec<u8>, Bytes);

impl Decode for String {
    fn decode(bytes: Bytes) -> Option<Self> {
        Self::from_utf8(bytes.into()).ok()
    }
}

impl Decode for Vec<u8> {
    fn decode(bytes: Bytes) -> Option<Self> {
        Some(bytes.into())
    }
}

impl Decode for Bytes {
    fn decode(bytes: Bytes) -> Option<Self> {
        Some(bytes)
    }
}
