//! The stored form of values, and the tags that tell their types apart.

use std::borrow::Cow;

use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};

/// Identifies the type and version of a stored value. A reader that expects another tag finds no value.
///
/// It depends only on the arguments of [`Tag::new`], so it survives renamed types and new compilers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tag(pub(super) u64);

impl Tag {
    /// The tag of text and bytes, which are stored as they are.
    pub const BYTES: Self = Self(0);

    /// Creates a tag. Raise `version` whenever the fields of the type or their meaning change.
    pub const fn new(name: &str, version: u32) -> Self {
        Self(0xcbf2_9ce4_8422_2325).followed_by(name.as_bytes()).followed_by(&version.to_be_bytes())
    }

    /// FNV-1a, which can run at compile time. Names come from the program, so no attacker searches for collisions.
    const fn followed_by(mut self, mut bytes: &[u8]) -> Self {
        while let [byte, rest @ ..] = bytes {
            self.0 = (self.0 ^ *byte as u64).wrapping_mul(0x100_0000_01b3);
            bytes = rest;
        }
        self
    }
}

/// A type that is stored as JSON. For another format, implement [`Encode`] and [`Decode`] instead.
///
/// ```
/// use septa_driver::cluster::{Tag, Value};
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Price {
///     cents: u64,
/// }
///
/// impl Value for Price {
///     const TAG: Tag = Tag::new("Price", 1);
/// }
/// ```
pub trait Value: Serialize + DeserializeOwned {
    /// The name and version of this type.
    const TAG: Tag;
}

/// A value that can be stored: text, bytes, or a [`Value`].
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
    /// Reads the stored form. `None` if it is no value of this type, which the reader sees as a miss.
    fn decode(bytes: Bytes) -> Option<Self>;
}

impl<T: Value> Encode for T {
    fn tag() -> Tag {
        T::TAG
    }

    fn encode(&self) -> Result<Cow<'_, [u8]>, String> {
        serde_json::to_vec(self).map(Cow::Owned).map_err(|error| error.to_string())
    }
}

impl<T: Value> Decode for T {
    fn decode(bytes: Bytes) -> Option<Self> {
        serde_json::from_slice(&bytes).ok()
    }
}

impl<T: Value> Value for Vec<T> {
    const TAG: Tag = T::TAG.followed_by(b"list");
}

impl<T: Value> Value for Option<T> {
    const TAG: Tag = T::TAG.followed_by(b"optional");
}

macro_rules! stored_as_json {
    ($($name:literal: $($type:ty),+;)+) => {
        $($(impl Value for $type {
            const TAG: Tag = Tag::new($name, 0);
        })+)+
    };
}

// Integers share a tag, because a literal without a suffix is an `i32`. `u8` is left out, so that `Vec<u8>` is bytes.
stored_as_json! {
    "bool": bool;
    "integer": i16, i32, i64, u16, u32, u64, usize;
    "float": f32, f64;
    "list of text": Vec<String>;
    "optional text": Option<String>;
    "json": serde_json::Value;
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
