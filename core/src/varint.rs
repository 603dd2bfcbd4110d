//! Unsigned varints in the multiformats profile: minimal, at most nine bytes.
//!
//! Protobuf has a laxer profile of its own; see [`crate::protobuf`].

#[cfg(test)]
mod tests;

use alloc::vec::Vec;

/// Maximum length of a varint in bytes ("unsigned-varint", practical maximum).
pub const MAX_LEN: usize = 9;

/// Greatest value that [`MAX_LEN`] bytes hold: 63 bits.
pub const MAX_VALUE: u64 = u64::MAX >> 1;

/// Why the bytes are not an acceptable varint. Nothing was consumed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A shorter encoding of the same value exists.
    #[error("the varint is not minimal")]
    NotMinimal,
    /// The varint does not end within [`MAX_LEN`] bytes.
    #[error("the varint is longer than 9 bytes")]
    TooLong,
    /// The value exceeds the caller's maximum.
    #[error("the varint is greater than {max}")]
    TooLarge {
        /// The greatest value allowed.
        max: u64,
    },
}

/// Returns the number of bytes that [`encode`] uses for `value`.
#[inline]
pub const fn len(value: u64) -> usize {
    let mut len: usize = 1;
    let mut rest = if value > MAX_VALUE { MAX_VALUE } else { value } >> 7;
    while rest > 0 {
        rest >>= 7;
        len = len.saturating_add(1);
    }
    len
}

/// Writes `value` to the front of `out` and returns the bytes used.
///
/// A value above [`MAX_VALUE`] has no encoding and is written as [`MAX_VALUE`]; no length or code
/// comes near it.
#[inline]
pub fn encode(value: u64, out: &mut [u8; MAX_LEN]) -> &[u8] {
    let mut rest = value.min(MAX_VALUE);
    let len = len(rest);
    for byte in out.iter_mut().take(len) {
        *byte = low_bits(rest) | 0x80;
        rest >>= 7;
    }
    let used = out.get_mut(..len).unwrap_or_default();
    if let Some(last) = used.last_mut() {
        *last &= 0x7f;
    }
    used
}

/// Appends `value` to `out`, encoded as by [`encode`].
#[inline]
pub fn encode_to(value: u64, out: &mut Vec<u8>) {
    match u8::try_from(value) {
        Ok(byte @ ..0x80) => out.push(byte),
        _ => out.extend_from_slice(encode(value, &mut [0; MAX_LEN])),
    }
}

/// Decodes a varint of at most `max` from the front of `data`, and returns its value and length.
///
/// Returns `None` if more bytes are needed. Fails at the first byte that proves the varint invalid, so a peer cannot
/// stall a reader with a length that could never be accepted. Bytes after the varint do not affect the result.
#[inline]
pub fn decode(data: &[u8], max: u64) -> Result<Option<(u64, usize)>, Error> {
    match data.first() {
        Some(&byte @ ..0x80) if u64::from(byte) <= max => Ok(Some((byte.into(), 1))),
        _ => decode_any(data, max),
    }
}

#[inline(never)]
fn decode_any(data: &[u8], max: u64) -> Result<Option<(u64, usize)>, Error> {
    let mut value: u64 = 0;
    let mut shift: u32 = 0;
    for (index, byte) in data.iter().take(MAX_LEN).enumerate() {
        value |= u64::from(byte & 0x7f).checked_shl(shift).unwrap_or(0);
        if byte & 0x80 == 0 {
            return match (*byte, index) {
                (0, 1..) => Err(Error::NotMinimal),
                _ if value > max => Err(Error::TooLarge { max }),
                _ => Ok(Some((value, index.saturating_add(1)))),
            };
        }
        shift = shift.saturating_add(7);
        // A minimal varint that continues must set at least one higher bit.
        let least = value | 1_u64.checked_shl(shift).unwrap_or(0);
        if least > max && least <= MAX_VALUE {
            return Err(Error::TooLarge { max });
        }
    }
    if data.len() >= MAX_LEN { Err(Error::TooLong) } else { Ok(None) }
}

#[inline]
pub(crate) fn low_bits(value: u64) -> u8 {
    value.to_le_bytes().first().copied().unwrap_or(0) & 0x7f
}
