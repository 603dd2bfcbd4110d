//! Bytes as text whose first character identifies the base (the multibase table).
//!
//! Decodes all bases of the table except base45, proquint, emoji and raw bytes.

#[cfg(test)]
mod tests;

use core::fmt::{self, Write};

const COUNTING: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz";
const BASE32: &[u8] = b"abcdefghijklmnopqrstuvwxyz234567";
const Z_BASE32: &[u8] = b"ybndrfg8ejkmcpqxot1uwisza345h769";
const BASE58_BITCOIN: &[u8] = b"123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";
const BASE58_FLICKR: &[u8] = b"123456789abcdefghijkmnopqrstuvwxyzABCDEFGHJKLMNPQRSTUVWXYZ";
const BASE64: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const BASE64_URL: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

struct Base {
    alphabet: &'static [u8],
    digits: Digits,
    /// Whether the letters of the alphabet are upper case.
    upper: bool,
    /// Whether `=` pads the last group of digits.
    padded: bool,
}

#[derive(Clone, Copy)]
enum Digits {
    /// Each digit encodes this number of bits (RFC 4648).
    Bits(u32),
    /// The digits form one number of this radix. Each leading zero byte is a zero digit.
    Number(u32),
}

impl Base {
    fn of(prefix: char) -> Option<Self> {
        let (alphabet, digits) = match prefix {
            '0' => (COUNTING, Digits::Bits(1)),
            '7' => (COUNTING, Digits::Bits(3)),
            '9' => (COUNTING, Digits::Number(10)),
            'f' | 'F' => (COUNTING, Digits::Bits(4)),
            'v' | 'V' | 't' | 'T' => (COUNTING, Digits::Bits(5)),
            'b' | 'B' | 'c' | 'C' => (BASE32, Digits::Bits(5)),
            'h' => (Z_BASE32, Digits::Bits(5)),
            'k' | 'K' => (COUNTING, Digits::Number(36)),
            'z' => (BASE58_BITCOIN, Digits::Number(58)),
            'Z' => (BASE58_FLICKR, Digits::Number(58)),
            'm' | 'M' => (BASE64, Digits::Bits(6)),
            'u' | 'U' => (BASE64_URL, Digits::Bits(6)),
            _ => return None,
        };
        let upper = matches!(prefix, 'F' | 'V' | 'T' | 'B' | 'C' | 'K');
        Some(Self { alphabet, digits, upper, padded: matches!(prefix, 't' | 'T' | 'c' | 'C' | 'M' | 'U') })
    }

    fn digit(&self, char: u8) -> Option<u32> {
        let char = match (self.upper, char.is_ascii_lowercase()) {
            (true, true) => return None,
            (true, false) => char.to_ascii_lowercase(),
            (false, _) => char,
        };
        let value = u32::try_from(self.alphabet.iter().position(|digit| *digit == char)?).ok()?;
        let radix = match self.digits {
            Digits::Bits(width) => 1_u32.checked_shl(width)?,
            Digits::Number(radix) => radix,
        };
        (value < radix).then_some(value)
    }
}

/// Decodes `text` to the front of `out`.
///
/// Returns `None` if the base is unknown, a character is not in its alphabet, the bits left over are not zero, or
/// `out` is too small. An overlong text takes no more time than one that just fits.
pub(crate) fn decode<'o>(text: &str, out: &'o mut [u8]) -> Option<&'o [u8]> {
    let mut chars = text.chars();
    let base = Base::of(chars.next()?)?;
    let mut digits = chars.as_str();
    if base.padded {
        let group: usize = if matches!(base.digits, Digits::Bits(5)) { 8 } else { 4 };
        if !digits.len().is_multiple_of(group) {
            return None;
        }
        let filled = digits.len().saturating_sub(group.saturating_sub(1));
        let end = digits.bytes().skip(filled).position(|char| char == b'=');
        if let Some(end) = end {
            let (kept, padding) = digits.split_at_checked(filled.saturating_add(end))?;
            padding.bytes().all(|char| char == b'=').then_some(())?;
            digits = kept;
        }
    }
    let digits = digits.bytes().map(|char| base.digit(char));
    match base.digits {
        Digits::Bits(width) => unpack(digits, width, out),
        Digits::Number(radix) => convert(digits, radix, out),
    }
}

/// Decodes base32 of either case without padding or prefix, as [`decode`] does.
pub(crate) fn decode_base32<'o>(digits: &str, out: &'o mut [u8]) -> Option<&'o [u8]> {
    let digit = |char: u8| BASE32.iter().position(|digit| *digit == char.to_ascii_lowercase());
    unpack(digits.bytes().map(|char| u32::try_from(digit(char)?).ok()), 5, out)
}

fn unpack(digits: impl Iterator<Item = Option<u32>>, width: u32, out: &mut [u8]) -> Option<&[u8]> {
    let mut free = out.iter_mut();
    let mut len = 0_usize;
    let mut bits = 0_u32;
    let mut count = 0_u32;

    for digit in digits {
        bits = bits.checked_shl(width)? | digit?;
        count = count.saturating_add(width);
        if count >= 8 {
            count = count.saturating_sub(8);
            let [byte, ..] = bits.checked_shr(count)?.to_le_bytes();
            *free.next()? = byte;
            len = len.saturating_add(1);
            bits &= 1_u32.checked_shl(count)?.wrapping_sub(1);
        }
    }
    if count < width && bits == 0 { out.get(..len) } else { None }
}

fn convert(digits: impl Iterator<Item = Option<u32>>, radix: u32, out: &mut [u8]) -> Option<&[u8]> {
    // The number grows from the front of `out`, its lowest byte first.
    let mut zeros = 0_usize;
    let mut len = 0_usize;
    for digit in digits {
        let mut carry = digit?;
        if carry == 0 && len == 0 {
            zeros = zeros.saturating_add(1);
            // Otherwise a long sequence of zeros would be read to its end.
            out.get(..zeros)?;
            continue;
        }

        for byte in out.get_mut(..len)? {
            carry = carry.saturating_add(u32::from(*byte).saturating_mul(radix));
            [*byte, ..] = carry.to_le_bytes();
            carry >>= 8;
        }

        while carry > 0 {
            [*out.get_mut(len)?, ..] = carry.to_le_bytes();
            len = len.saturating_add(1);
            carry >>= 8;
        }
    }

    let total = len.saturating_add(zeros);
    out.get_mut(len..total)?.fill(0);
    let number = out.get_mut(..total)?;
    number.reverse();
    Some(number)
}

/// Writes `bytes` in lower-case base32 without padding or prefix.
pub(crate) fn encode_base32(bytes: &[u8], out: &mut impl Write) -> fmt::Result {
    for chunk in bytes.chunks(5) {
        let byte = |index| u64::from(chunk.get(index).copied().unwrap_or(0));
        let bits = (byte(0) << 32) | (byte(1) << 24) | (byte(2) << 16) | (byte(3) << 8) | byte(4);
        let digits = [bits >> 35, bits >> 30, bits >> 25, bits >> 20, bits >> 15, bits >> 10, bits >> 5, bits];
        for digit in digits.iter().take(chunk.len().saturating_mul(8).div_ceil(5)) {
            let digit = usize::try_from(digit & 31).ok().and_then(|index| BASE32.get(index));
            out.write_char(digit.copied().map_or('a', char::from))?;
        }
    }
    Ok(())
}
