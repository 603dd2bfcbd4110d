//! Serde types as the bytes of messages.

#[cfg(feature = "typed")]
pub(crate) mod cbor;
#[cfg(feature = "typed")]
mod cbor_decoder;
#[cfg(feature = "typed")]
mod cbor_number;
#[cfg(feature = "typed")]
mod codec;
mod error;
#[cfg(feature = "typed")]
mod exact;
#[cfg(test)]
mod tests;

#[cfg(feature = "typed")]
pub use codec::Format;
pub use error::FormatError;
