//! The error of encoding and decoding.

use alloc::boxed::Box;

/// A value cannot be encoded, or bytes are not a value of the expected type.
///
/// Its text can quote the input. It is short and has no control characters, so it is safe to print.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct FormatError(pub(super) Box<str>);
