//! CBOR by `cbor4ii`, as in rust-libp2p, with limits for untrusted input.

use alloc::{
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::any::type_name;

use cbor4ii::{
    core::{dec, enc},
    serde::{DecodeError, EncodeError, Serializer},
};
use serde::{Serialize, de::DeserializeOwned};

use super::cbor_decoder::Decoder;

/// The tag with which some encoders begin, and which means nothing.
const SELF_DESCRIBED: &[u8] = &[0xd9, 0xd9, 0xf7];
/// Levels of nesting, including the innermost value, as in `serde_json`. Stops a peer from overflowing the stack.
pub(super) const MAX_DEPTH: usize = 128;
/// Saves a short message the first reallocations, as in `serde_json`.
const INITIAL_CAPACITY: usize = 128;

/// The error of [`Reader`] and [`Writer`], which cannot fail. It makes the error types of this module unique.
#[derive(Debug, thiserror::Error)]
pub(super) enum Marker {}

pub(super) type Error = DecodeError<Marker>;

/// Whether a serializer or deserializer with the error type `E` belongs to this module.
///
/// Serde passes no context to a value, but the error type survives all its adapters, such as `flatten`. Names are
/// compared because `TypeId` needs a `'static` bound that serde does not give.
pub(crate) fn is_own_error<E>() -> bool {
    [type_name::<EncodeError<Marker>>(), type_name::<Error>()].contains(&type_name::<E>())
}

pub(super) fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, String> {
    let mut serializer = Serializer::new(Writer(Vec::with_capacity(INITIAL_CAPACITY)));
    match value.serialize(&mut serializer) {
        Ok(()) => Ok(serializer.into_inner().0),
        Err(EncodeError::Custom(cause)) => Err(cause.into()),
        Err(error) => Err(error.to_string()),
    }
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let bytes = bytes.strip_prefix(SELF_DESCRIBED).unwrap_or(bytes);
    let mut decoder = Decoder::new(bytes);
    let value = T::deserialize(&mut decoder).map_err(describe)?;
    if !decoder.is_at_end() {
        return Err("more bytes follow the value".into());
    }
    Ok(value)
}

/// Puts the usual errors into words, since `cbor4ii` displays their debug form.
fn describe(error: Error) -> String {
    match error {
        DecodeError::Custom(cause) => cause.into(),
        DecodeError::Core(dec::Error::Mismatch { name, found }) => format!("expected {name}, found {}", kind(found)),
        DecodeError::Core(dec::Error::CastOverflow { name }) => format!("a number does not fit into {name}"),
        DecodeError::Core(dec::Error::RequireLength { name, .. }) => format!("a {name} has the wrong length"),
        DecodeError::Core(dec::Error::Eof { .. }) => "the input ends inside a value".into(),
        DecodeError::Core(dec::Error::DepthOverflow { .. }) => "recursion limit exceeded".into(),
        DecodeError::Core(error) => error.to_string(),
    }
}

/// Names a value by its first byte (RFC 8949, section 3.1).
fn kind(first: u8) -> &'static str {
    match first >> 5 {
        0 => "an integer",
        1 => "a negative integer",
        2 => "bytes",
        3 => "text",
        4 => "a list",
        5 => "a map",
        6 => "a tag",
        _ => "a float, a boolean or null",
    }
}

struct Writer(Vec<u8>);

impl enc::Write for Writer {
    type Error = Marker;

    #[inline]
    fn push(&mut self, input: &[u8]) -> Result<(), Marker> {
        // Each element of a `Vec<u8>` takes one or two bytes. Copying a slice of unknown length is a call.
        match *input {
            [byte] => self.0.push(byte),
            [first, second] => self.0.extend([first, second]),
            _ => self.0.extend_from_slice(input),
        }
        Ok(())
    }
}

pub(super) struct Reader<'de> {
    pub(super) rest: &'de [u8],
    pub(super) levels_left: usize,
}

impl<'de> dec::Read<'de> for Reader<'de> {
    type Error = Marker;

    #[inline]
    fn fill<'short>(&'short mut self, want: usize) -> Result<dec::Reference<'de, 'short>, Marker> {
        Ok(dec::Reference::Long(self.rest.get(..want).unwrap_or(self.rest)))
    }

    #[inline]
    fn advance(&mut self, len: usize) {
        self.rest = self.rest.get(len..).unwrap_or_default();
    }

    #[inline]
    fn step_in(&mut self) -> bool {
        let Some(left) = self.levels_left.checked_sub(1) else { return false };
        self.levels_left = left;
        true
    }

    #[inline]
    fn step_out(&mut self) {
        self.levels_left = self.levels_left.saturating_add(1);
    }
}
