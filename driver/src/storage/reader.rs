//! Reads an address book, as far as possible if it is damaged.

use septa_core::node::Snapshot;

use super::{
    damage::UnreadLines,
    entry::{Entry, Header, VERSION, cause, one},
    headroom::{Headroom, OutOfMemory},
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

/// Why no part of a file was read.
#[derive(Debug)]
pub(super) enum Refusal {
    Damaged(String),
    OutOfMemory,
}

impl From<OutOfMemory> for Refusal {
    fn from(_: OutOfMemory) -> Self {
        Self::OutOfMemory
    }
}

/// Reads a file of any version.
pub(super) fn read(bytes: &[u8]) -> Result<Book, Refusal> {
    read_within(bytes, &mut Headroom::of_process())
}

pub(super) fn read_within(bytes: &[u8], room: &mut Headroom) -> Result<Book, Refusal> {
    let decoded = text_file::decode(bytes);
    let not_text = decoded.as_ref().err().copied();
    let text = decoded.unwrap_or_else(|_| text_file::decode_lossy(bytes).into());
    // A power cut can leave zeros in place of text.
    let text = text.trim_end_matches('\0');
    // An error can quote any string of the file, and a string ends within its line.
    room.take(text.split('\n').map(str::len).max().unwrap_or(0), 0)?;
    let header = one::<Header>(text).map(|(header, _)| header.version);
    let located = |error: serde_json::Error| format!("line {}: {}", error.line(), cause(&error));
    let why = match (header, not_text) {
        (Ok(1 | VERSION) | Err(_), Some(error)) => error.to_string(),
        // Entry by entry, it may still fit.
        (Ok(1), _) if room.take(text.len(), 0).is_err() => "it has no entry".to_owned(),
        (Ok(1), _) => match serde_json::from_str(text) {
            Ok(snapshot) => return Ok(Book { snapshot, unread: Vec::new(), base: None }),
            Err(error) => located(error),
        },
        (Ok(VERSION), _) => match read_lines(text, room) {
            Err(Refusal::Damaged(why)) => why,
            // An editor may have saved the file in another encoding.
            read => return read.map(|book| Book { base: book.base.filter(|_| text.as_bytes() == bytes), ..book }),
        },
        (Ok(version), _) => {
            let why = format!("it has version {version}, and this release reads versions 1 and {VERSION} only");
            return Err(Refusal::Damaged(why));
        }
        (Err(error), _) => located(error),
    };
    let Salvaged { replay, unread } = salvage(text, room)?;
    if replay.len() == 0 {
        return Err(Refusal::Damaged(why));
    }
    Ok(Book { snapshot: replay.finish().0, unread, base: None })
}

/// Reads a file of version 2. An error tells the first thing that is wrong with it.
fn read_lines(text: &str, room: &mut Headroom) -> Result<Book, Refusal> {
    let (mut replay, mut base, mut end, mut is_torn) = (Replay::default(), None, 0, false);
    for (index, line) in text.split_inclusive('\n').enumerate() {
        let damaged = |why: &str| Refusal::Damaged(format!("line {}: {why}", index + 1));
        room.take(line.len(), replay.len())?;
        end += line.len();
        if index == 0 {
            // An entry after the header would be lost.
            let header = one::<Header>(line).ok().filter(|(_, len)| line[*len..].trim().is_empty());
            header.ok_or_else(|| damaged("it must hold the version and nothing else"))?;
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
            Ok(_) => return Err(damaged("text follows the entry")),
            Err(error) if error.is_eof() && !line.ends_with('\n') => break,
            Err(error) => return Err(damaged(&cause(&error))),
        }
    }
    let base = u64::try_from(base.ok_or_else(|| Refusal::Damaged("it ends in the middle".to_owned()))?).ok();
    let (snapshot, are_alike) = replay.finish();
    Ok(Book { snapshot, unread: Vec::new(), base: base.filter(|_| are_alike && !is_torn && text.ends_with('\n')) })
}
