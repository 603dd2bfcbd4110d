//! Decodes text files as editors save them: in UTF-8, or in UTF-16 with a byte-order mark.

use alloc::{borrow::Cow, string::String};

/// The bytes are not text in UTF-8, or in UTF-16 with a byte-order mark.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NotText {
    /// The file is in another encoding, such as a code page of Windows, or is not text.
    #[error("line {line} is not UTF-8 text: {}", self.advice())]
    Invalid {
        /// The first line with invalid bytes, counted from 1.
        line: usize,
    },
    /// The file is in UTF-16, and does not begin with a byte-order mark.
    #[error("the file is in UTF-16 without a byte-order mark: {}", self.advice())]
    UnmarkedUtf16,
}

crate::error_hints!(NotText {
    _ => "save the file as UTF-8",
});

/// Returns the text of a file, without the byte-order mark.
///
/// # Errors
/// The file is in another encoding, or is not text.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    // ASCII in UTF-16 is valid UTF-8 too, so only a parser would fail, with a puzzling error.
    if let [1..=0x7f, 0, 1..=0x7f, 0, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] = bytes {
        return Err(NotText::UnmarkedUtf16);
    }

    let (text, _, has_invalid) = encoding_rs::UTF_8.decode(bytes);
    if has_invalid {
        let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        return Err(NotText::Invalid { line: valid.split('\n').count() });
    }
    Ok(text)
}

/// Stands for invalid text. JSON allows it nowhere, unlike U+FFFD.
pub(crate) const SUBSTITUTE: &str = "\u{1a}";

/// Works like [`decode`], with [`SUBSTITUTE`] in place of invalid text.
pub(crate) fn decode_lossy(bytes: &[u8]) -> String {
    encoding_rs::UTF_8.decode(bytes).0.replace(char::REPLACEMENT_CHARACTER, SUBSTITUTE)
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
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
            assert_eq!(decode_lossy(&bytes), TEXT);
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn utf16_without_a_mark_is_named() {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(decode(&utf16(TEXT, order)), Err(NotText::UnmarkedUtf16));
            assert_eq!(decode(&utf16("seed 3", order)), Err(NotText::UnmarkedUtf16));
        }
        assert_eq!(decode(b"{\0\0\0").as_deref(), Ok("{\0\0\0"), "a power cut can leave zeros");
    }

    #[test]
    fn other_bytes_are_refused_by_line() {
        assert_eq!(decode(b"seed 3\n# caf\xe9\n"), Err(NotText::Invalid { line: 2 }));
        assert_eq!(decode(b"\xff\xfea\0\n\0\x00\xd8b\0"), Err(NotText::Invalid { line: 2 }), "half a pair");
        assert_eq!(decode(b"\xff\xfea\0b"), Err(NotText::Invalid { line: 1 }), "half a unit");
        assert_eq!(decode_lossy(b"caf\xe9"), "caf\u{1a}");
    }
}
