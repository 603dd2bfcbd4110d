//! Encodes and decodes values in either format.

use alloc::{
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::fmt;

use serde::{Serialize, de::DeserializeOwned};

use super::{FormatError, cbor, exact::Exact};
use crate::logging::Escaped;

/// Characters that an error keeps of its cause, which can quote the input. Stops a peer from filling logs and events.
const MAX_CAUSE_LEN: usize = 200;

/// The encoding of typed messages and requests. Both ends must use the same one.
///
/// The bytes are those of rust-libp2p's `cbor` and `json` codecs. That includes a [`PeerId`](crate::PeerId) and a
/// [`Multiaddr`](crate::Multiaddr), which are bytes in CBOR and text in JSON.
///
/// Both formats name each field and variant. A receiver ignores fields that it does not know, so a new version of a type
/// can add an `Option` or a field with `#[serde(default)]`.
///
/// Hold binary data in [`Bytes`](bytes::Bytes), which CBOR copies as a whole. Serde writes a `Vec<u8>` number by number,
/// which is slower and up to twice as long. Either type reads the other's form.
///
/// # Values that change
///
/// A value arrives equal, or its sender gets an error. Serde hides these exceptions from a format:
///
/// * A struct's field with `Some(None)` arrives as `None`, unless the field has a `deserialize_with` that tells them
///   apart. The same holds for `Some(Value::Null)`, and in JSON for `Some(())`. Outside a field, they are errors.
/// * An `untagged` enum arrives as the first variant that fits. In CBOR, a unit in it is an empty list.
/// * In CBOR, a `transparent` wrapper of `serde_json::Value` turns null into an empty list.
/// * A field with `skip` arrives as its default.
///
/// Inside `flatten`, `untagged` and `tag`, serde reads ahead without knowing the types. The receiver then refuses 128-bit
/// integers, numbers as keys in JSON, and in CBOR a unit, an IP address, or a byte string for a `Vec<u8>`.
///
/// CBOR is read as other libraries write it: floats of any width, an integer for a float, and null for `()`. An `f32`
/// takes the nearest value of a wider float.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[doc(alias("codec", "serde"))]
pub enum Format {
    /// CBOR (RFC 8949), which is compact.
    Cbor,
    /// JSON, which people can read. It has no NaN or infinity, and the keys of a map must be text or numbers.
    Json,
}

impl Format {
    /// Encodes a value.
    ///
    /// # Errors
    /// The format cannot express the value, or its `Serialize` has failed.
    pub fn encode<T: Serialize + ?Sized>(self, value: &T) -> Result<Vec<u8>, FormatError> {
        let value = &Exact::new(value, self);
        let encoded = match self {
            Self::Cbor => cbor::encode(value),
            Self::Json => serde_json::to_vec(value).map_err(|error| error.to_string()),
        };
        encoded.map_err(|cause| self.error(&cause))
    }

    /// Decodes a value from untrusted bytes.
    ///
    /// It allocates nothing for a length that the input only declares. The value can still be larger than its bytes:
    /// each element of a list takes the size of its type, and can be a single byte of the input.
    ///
    /// # Errors
    /// The bytes are not exactly one value of the type, or the value is nested more than 127 levels deep.
    pub fn decode<T: DeserializeOwned>(self, bytes: &[u8]) -> Result<T, FormatError> {
        let decoded = match self {
            Self::Cbor => cbor::decode(bytes),
            Self::Json => serde_json::from_slice(bytes).map_err(|error| error.to_string()),
        };
        decoded.map_err(|cause| self.error(&cause))
    }

    /// Returns the error for a message whose decoding has panicked.
    #[doc(hidden)]
    pub fn error_of_panic(self) -> FormatError {
        self.error("the `Deserialize` of the type has panicked")
    }

    /// The format's byte in the greeting of a channel.
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Cbor => 1,
            Self::Json => 2,
        }
    }

    pub(crate) fn error(self, cause: &str) -> FormatError {
        let start: String = cause.chars().take(MAX_CAUSE_LEN).collect();
        FormatError(format!("{self}: {}", Escaped(&start)).into())
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Cbor => "CBOR",
            Self::Json => "JSON",
        })
    }
}
