//! Recognizes address books, so that a wrong path cannot destroy another file.

use alloc::string::String;

use crate::text_file::{self, NotText};

/// The start of every file, without spaces.
const BEGINNING: &str = "{\"version\":";
/// Keys of a file and its entries, to recognize one that a person has rearranged.
const KEYS: [&str; 4] = ["\"peers\":", "\"bans\":", "\"peer\":", "\"subject\":"];

/// Whether a file with this start can be an address book, intact or damaged. Some KiB are enough.
pub fn is_book(start: &[u8]) -> bool {
    // A power cut can leave an empty file, or zeros in place of text.
    if start.iter().all(|byte| *byte == 0 || byte.is_ascii_whitespace()) {
        return true;
    }
    // Without its zeros, a book in UTF-16 without a mark is recognized, and reading it names that cause.
    let mut text: String = text_file::decode_lossy(start).split_whitespace().collect();
    if text_file::decode(start) == Err(NotText::UnmarkedUtf16) {
        text.retain(|character| character != '\0');
    }
    // Other formats write a program's version as a string.
    let has_version = |rest: &str| rest.chars().next().is_none_or(|first| first.is_ascii_digit());
    text.strip_prefix(BEGINNING).map_or_else(|| BEGINNING.starts_with(&text), has_version)
        || (text.starts_with('{') && KEYS.iter().any(|key| text.contains(key)))
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn a_book_is_recognised_however_damaged_and_other_files_are_not() {
        let utf16: Vec<u8> = "{\r\n \"version\": 1".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for book in [
            &b""[..],
            b"\0\0\0",
            b"{",
            b"{\n  \"vers",
            b"{\n  \"version\": 1,\n",
            b"{\"version\":2,\"saved\":0}\n",
            b"\xef\xbb\xbf{\r\n  \"version\": 1,\r\n",
            &utf16,
            b"{ \"peers\": [ {}, ",
        ] {
            assert!(is_book(book), "{book:?}");
        }
        for other in [
            &b"\x08\x01\x12\x40\0\0\0\0"[..],
            b"-----BEGIN PRIVATE KEY-----\n",
            b"NOISE_XX_25519_ChaChaPoly_SHA256 00",
            b"{\"name\":\"app\",\"version\":\"1.0.0\"}",
            b"{\"version\":\"1.0.0\"}",
            b"{\"Identity\":{\"PeerID\":\"12D3KooW\"}}",
            b"[]",
            b"notes",
            b"\x89PNG\r\n",
        ] {
            assert!(!is_book(other), "{other:?}");
        }
    }
}
