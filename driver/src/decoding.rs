//! Keeps a panic in the application's `Deserialize` from ending more than one message.

use std::panic::catch_unwind;

use septa_core::{Format, FormatError};
use serde::de::DeserializeOwned;

pub(crate) fn decode<T: DeserializeOwned>(format: Format, bytes: &[u8]) -> Result<T, FormatError> {
    catch_unwind(|| format.decode(bytes)).unwrap_or_else(|_| Err(format.error_of_panic()))
}
