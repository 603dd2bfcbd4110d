//! Reads the fields of a protobuf message.

use septa_core::{
    machine::Violation,
    protobuf::{Reader, Value},
};

/// Passes each field of a message of at most `max_len` bytes to `take`, which returns `None` for a malformed one.
pub(crate) fn read<'m>(
    message: &'m [u8],
    max_len: usize,
    mut take: impl FnMut(u32, Value<'m>) -> Option<()>,
) -> Result<(), Violation> {
    if message.len() > max_len {
        return Err(Violation);
    }
    Reader::new(message)
        .try_for_each(|field| field.ok().and_then(|(number, value)| take(number, value)))
        .ok_or(Violation)
}
