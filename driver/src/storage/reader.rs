//! Reads an address book, as far as possible if it is damaged.

use septa_core::node::Snapshot;

use super::{
    damage::UnreadLines,
    entry::{Entry, Header, VERSION, cause, one},
    replay::Replay,
    salvage::{Salvaged, salvage},
};
use crate::text_file;

/// The content of a file.
pub(super) struct Book {
    pub(super) snapshot: Snapshot,
    /// Lines that could not be read. Their entries are missing from the snapshot.
    pub(super) unread: Vec<UnreadLines>,
    /// Length of the snapshot that the file begins with, if changes can be appended.
    pub(super) base: Option<u64>,
}

/// Reads a file of any version. An error tells why none of it can be read.
pub(super) fn read(bytes: &[u8]) -> Result<Book, String> {
    let decoded = text_file::decode(bytes);
    let not_text = decoded.as_ref().err().copied();
    let text = decoded.unwrap_or_else(|_| text_file::decode_lossy(bytes).into());
    // A power cut can leave zeros in place of text.
    let text = text.trim_end_matches('\0');
    let header = one::<Header>(text).map(|(header, _)| header.version);
    let located = |error: serde_json::Error| format!("line {}: {}", error.line(), cause(&error));
    let whole = match (header, not_text) {
        (Ok(1 | VERSION) | Err(_), Some(error)) => Err(error.to_string()),
        (Ok(1), _) => serde_json::from_str(text)
            .map(|snapshot| Book { snapshot, unread: Vec::new(), base: None })
            .map_err(located),
        // An editor may have saved the file in another encoding.
        (Ok(VERSION), _) => {
            read_lines(text).map(|book| Book { base: book.base.filter(|_| text.as_bytes() == bytes), ..book })
        }
        (Ok(version), _) => {
            return Err(format!("it has version {version}, and this release reads versions 1 and {VERSION} only"));
        }
        (Err(error), _) => Err(located(error)),
    };
    whole.or_else(|why| read_damaged(text, why))
}

/// Reads a file of version 2. An error tells the first thing that is wrong with it.
fn read_lines(text: &str) -> Result<Book, String> {
    let (mut replay, mut base, mut end, mut is_torn) = (Replay::default(), None, 0, false);
    for (index, line) in text.split_inclusive('\n').enumerate() {
        end += line.len();
        if index == 0 {
            // An entry after the header would be lost.
            let header = one::<Header>(line).ok().filter(|(_, len)| line[*len..].trim().is_empty());
            header.ok_or("line 1: it must hold the version and nothing else")?;
        }
        if index == 0 || line.trim().is_empty() {
            continue;
        }
        match Entry::read(line) {
            Ok((entry, len)) if line[len..].trim().is_empty() => {
                if matches!(entry, Entry::Passed(_)) {
                    base.get_or_insert(end);
                }
                replay.add(entry);
            }
            // The machine crashed during this write, so no caller was told that it succeeded.
            Err(error) if error.is_eof() && !line.ends_with('\n') && base.is_some() => is_torn = true,
            Ok(_) => return Err(format!("line {}: text follows the entry", index + 1)),
            Err(error) if error.is_eof() && !line.ends_with('\n') => break,
            Err(error) => return Err(format!("line {}: {}", index + 1, cause(&error))),
        }
    }
    let base = u64::try_from(base.ok_or("it ends in the middle")?).ok();
    let (snapshot, are_alike) = replay.finish();
    Ok(Book { snapshot, unread: Vec::new(), base: base.filter(|_| are_alike && !is_torn && text.ends_with('\n')) })
}

fn read_damaged(text: &str, why: String) -> Result<Book, String> {
    let Salvaged { replay, unread } = salvage(text);
    if replay.is_empty() {
        return Err(why);
    }
    Ok(Book { snapshot: replay.finish().0, unread, base: None })
}
