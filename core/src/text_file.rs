//! Decodes text files as editors save them: in UTF-8 or UTF-16, with or without a byte-order mark.

use alloc::{borrow::Cow, string::String};

/// The bytes are not text in UTF-8 or UTF-16.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("line {line} is not UTF-8 text: {}", self.advice())]
pub struct NotText {
    /// The first line with invalid bytes, counted from 1.
    pub line: usize,
}

crate::error_hints!(NotText {
    _ => "save the file as UTF-8",
});

/// The encoding of a file.
enum Encoding {
    Utf8,
    Utf16(fn([u8; 2]) -> u16),
}

/// Returns the text of a file, without the byte-order mark.
///
/// Text in UTF-16 without a mark is recognised if it begins with an ASCII character.
///
/// # Errors
/// The file is in another encoding, such as a code page of Windows, or is not text.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    match encoding(bytes) {
        (Encoding::Utf8, text) => str::from_utf8(text).map(Cow::Borrowed).map_err(|error| {
            let before = text.get(..error.valid_up_to()).unwrap_or_default();
            NotText { line: line_at(before) }
        }),
        (Encoding::Utf16(unit), text) => {
            let mut decoded = String::with_capacity(max_len(text));
            for character in char::decode_utf16(units(text, unit)) {
                decoded.push(character.map_err(|_| NotText { line: line_at(decoded.as_bytes()) })?);
            }
            if text.len() % 2 == 1 { Err(NotText { line: line_at(decoded.as_bytes()) }) } else { Ok(decoded.into()) }
        }
    }
}

/// Stands for invalid text. It takes one byte, unlike U+FFFD, and JSON allows it nowhere.
#[cfg(feature = "json")]
pub(crate) const SUBSTITUTE: char = '\u{1a}';

/// Works like [`decode`], with [`SUBSTITUTE`] in place of invalid text.
#[cfg(feature = "json")]
pub(crate) fn decode_lossy(bytes: &[u8]) -> String {
    let mut decoded = String::new();
    match encoding(bytes) {
        (Encoding::Utf8, text) => {
            decoded.reserve_exact(text.len());
            for chunk in text.utf8_chunks() {
                decoded.push_str(chunk.valid());
                decoded.extend(chunk.invalid().first().map(|_| SUBSTITUTE));
            }
        }
        (Encoding::Utf16(unit), text) => {
            decoded.reserve_exact(max_len(text));
            decoded.extend(char::decode_utf16(units(text, unit)).map(|character| character.unwrap_or(SUBSTITUTE)));
        }
    }
    decoded
}

fn encoding(bytes: &[u8]) -> (Encoding, &[u8]) {
    let little = Encoding::Utf16(u16::from_le_bytes);
    let big = Encoding::Utf16(u16::from_be_bytes);
    match bytes {
        [0xef, 0xbb, 0xbf, text @ ..] => (Encoding::Utf8, text),
        [0xff, 0xfe, text @ ..] => (little, text),
        [0xfe, 0xff, text @ ..] => (big, text),
        [1..=0x7f, 0, ..] => (little, bytes),
        [0, 1..=0x7f, ..] => (big, bytes),
        text => (Encoding::Utf8, text),
    }
}

fn units(text: &[u8], unit: fn([u8; 2]) -> u16) -> impl Iterator<Item = u16> {
    text.as_chunks().0.iter().map(move |pair| unit(*pair))
}

/// Maximum length in UTF-8 of text in UTF-16.
fn max_len(text: &[u8]) -> usize {
    (text.len() / 2).saturating_mul(3)
}

fn line_at(before: &[u8]) -> usize {
    before.iter().filter(|byte| **byte == b'\n').count().saturating_add(1)
}

#[cfg(test)]
mod tests {
    use alloc::{format, vec::Vec};

    use super::*;

    const TEXT: &str = "seed 3\r\n# caf\u{e9} \u{1f980}\r\n";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_encoding_that_editors_offer_gives_the_same_text() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.into(),
            marked.clone().into_bytes(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            utf16(TEXT, u16::to_le_bytes),
            utf16(TEXT, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
            assert_eq!(decode_lossy(&bytes), TEXT);
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn other_bytes_are_refused_by_line() {
        assert_eq!(decode(b"seed 3\n# caf\xe9\n"), Err(NotText { line: 2 }));
        assert_eq!(decode(b"\xff\xfea\0\n\0\x00\xd8b\0"), Err(NotText { line: 2 }), "half a pair");
        assert_eq!(decode(b"\xff\xfea\0b"), Err(NotText { line: 1 }), "half a unit");
        assert_eq!(decode_lossy(b"caf\xe9"), "caf\u{1a}");
    }
}
