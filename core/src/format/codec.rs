//! Encodes and decodes values in either format.

use alloc::{
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::fmt;

use serde::{Serialize, de::DeserializeOwned};

use super::{FormatError, cbor};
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

    fn error(self, cause: &str) -> FormatError {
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
