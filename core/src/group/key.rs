//! The key of a group, and the forms in which people save it.

use alloc::{boxed::Box, string::String, vec::Vec};
use core::{fmt, str::FromStr};

use zeroize::{ZeroizeOnDrop, Zeroizing};

use crate::Seed;

const KEY_LEN: usize = 32;

/// The 32 secret bytes that the members of a group share, wiped when dropped.
///
/// They must be random: any peer that connects gets a proof, against which it can try passwords offline.
// Boxed, so that moving a key leaves no copy behind.
#[derive(Clone)]
pub struct Key(Box<Zeroizing<[u8; KEY_LEN]>>);

/// The text or file holds no key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("not a group key: expected 32 random bytes in hex or base64; {}", self.advice())]
#[non_exhaustive]
pub struct InvalidKey;

crate::error_hints!(InvalidKey {
    _ => "`openssl rand -hex 32` makes one",
});

impl Key {
    /// Creates a key from `bytes`, which must be unpredictable.
    pub fn from_bytes(bytes: [u8; KEY_LEN]) -> Self {
        Self(Box::new(Zeroizing::new(bytes)))
    }

    /// Creates a new key.
    pub fn generate(mut seed: Seed) -> Self {
        let mut key = Self::from_bytes([0; KEY_LEN]);
        seed.secret_stream().fill(key.0.as_mut_slice());
        key
    }

    /// Reads the content of a file: the 32 bytes themselves, or hex or base64 in UTF-8 or UTF-16.
    ///
    /// White space, quotes, a byte order mark and `0x` are ignored. [`str::parse`] accepts the same text.
    ///
    /// # Errors
    /// The content is anything else, such as a password or a part of a key.
    pub fn from_saved(content: &[u8]) -> Result<Self, InvalidKey> {
        match content.try_into() {
            // A password can have 32 bytes, too. Random bytes practically never read as text.
            Ok(bytes) if !is_text(content) => Ok(Self::from_bytes(bytes)),
            _ => Self::from_text(content),
        }
    }

    /// Returns ASCII text without its byte order mark, white space and quotes.
    pub(crate) fn significant(text: &[u8]) -> Zeroizing<Vec<u8>> {
        // Allocated once, because growing would leave a copy behind.
        let mut digits = Zeroizing::new(Vec::with_capacity(text.len()));
        // Dropping zeros turns UTF-16, which PowerShell writes, into ASCII.
        digits.extend(without_mark(text).iter().copied().filter(|byte| !b"\0\t\n\r \"'".contains(byte)));
        digits
    }

    fn from_text(text: &[u8]) -> Result<Self, InvalidKey> {
        let digits = Self::significant(text);
        match (digits.len(), digits.as_slice()) {
            (64, hex) | (66, [b'0', b'x' | b'X', hex @ ..]) => Self::decode(hex, 4, hex_digit),
            (43, base64) | (44, [base64 @ .., b'=']) => Self::decode(base64, 6, base64_digit),
            _ => Err(InvalidKey),
        }
    }

    fn decode(digits: &[u8], width: u32, value: fn(u8) -> Option<u32>) -> Result<Self, InvalidKey> {
        let mut key = Self::from_bytes([0; KEY_LEN]);
        let mut digits = digits.iter().copied();
        let mut bits = 0_u32;
        let mut count = 0_u32;

        for byte in key.0.iter_mut() {
            while count < 8 {
                bits = bits.wrapping_shl(width) | digits.next().and_then(value).ok_or(InvalidKey)?;
                count = count.saturating_add(width);
            }
            count = count.saturating_sub(8);
            [*byte, ..] = bits.wrapping_shr(count).to_le_bytes();
        }
        Ok(key)
    }

    /// Returns the key as 64 hexadecimal digits, for saving it.
    pub fn to_hex(&self) -> Zeroizing<String> {
        let mut text = Zeroizing::new(String::with_capacity(2 * KEY_LEN));
        let nibbles = self.0.iter().flat_map(|byte| [*byte >> 4, *byte & 15]);
        text.extend(nibbles.filter_map(|nibble| char::from_digit(nibble.into(), 16)));
        text
    }

    pub(crate) fn as_bytes(&self) -> &[u8; KEY_LEN] {
        &self.0
    }
}

impl ZeroizeOnDrop for Key {}

impl FromStr for Key {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        Self::from_text(text.as_bytes())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

fn without_mark(text: &[u8]) -> &[u8] {
    match text {
        [0xef, 0xbb, 0xbf, rest @ ..] | [0xff, 0xfe, rest @ ..] | [0xfe, 0xff, rest @ ..] => rest,
        _ => text,
    }
}

fn is_text(content: &[u8]) -> bool {
    let is_binary = |character: char| character.is_control() && !"\0\t\n\r".contains(character);
    str::from_utf8(without_mark(content)).is_ok_and(|text| !text.contains(is_binary))
}

fn hex_digit(digit: u8) -> Option<u32> {
    char::from(digit).to_digit(16)
}

/// Accepts both alphabets of RFC 4648.
fn base64_digit(digit: u8) -> Option<u32> {
    match digit {
        b'+' | b'-' => Some(62),
        b'/' | b'_' => Some(63),
        _ => (b'A'..=b'Z').chain(b'a'..=b'z').chain(b'0'..=b'9').position(|known| known == digit)?.try_into().ok(),
    }
}
