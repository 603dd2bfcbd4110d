//! Serde types as the bytes of messages.

#[cfg(feature = "typed")]
pub(crate) mod cbor;
#[cfg(feature = "typed")]
mod codec;
mod error;

#[cfg(feature = "typed")]
pub use codec::Format;
pub use error::FormatError;
