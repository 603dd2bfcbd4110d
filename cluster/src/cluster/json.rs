//! Values that are stored as JSON.

use alloc::{
    borrow::Cow,
    string::{String, ToString},
    vec::Vec,
};

use bytes::Bytes;
use septa_core::Format;
use serde::{Serialize, de::DeserializeOwned};

use super::value::{Decode, Encode, Tag};

/// A type that is stored as JSON. For another format, implement [`Encode`] and [`Decode`] instead.
///
/// ```
/// use septa_cluster::{Tag, Value};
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

impl<T: Value> Encode for T {
    fn tag() -> Tag {
        T::TAG
    }

    fn encode(&self) -> Result<Cow<'_, [u8]>, String> {
        Format::Json.encode(self).map(Cow::Owned).map_err(|error| error.to_string())
    }
}

impl<T: Value> Decode for T {
    fn decode(bytes: Bytes) -> Option<Self> {
        Format::Json.decode(&bytes).ok()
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
