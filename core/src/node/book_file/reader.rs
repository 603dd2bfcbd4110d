//! Reads an address book, as far as possible if it is damaged.

use alloc::{borrow::ToOwned, format, string::ToString, vec::Vec};

use super::{
    damage::{Error, UnreadLines},
    entry::{Entry, Header, VERSION, cause, one},
    headroom::Headroom,
    replay::Replay,
    salvage::{Salvaged, salvage},
};
use crate::{node::Snapshot, text_file};

/// The readable part of a file.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Contents {
    /// The entries that were read.
    pub snapshot: Snapshot,
    /// Lines that could not be read. Their entries, which can be bans, are missing from the snapshot.
    pub unread: Vec<UnreadLines>,
    /// Length of the snapshot that the file begins with, if changes can be appended.
    pub base: Option<u64>,
}

/// Reads a file of any version, as far as possible if it is damaged.
///
/// # Errors
/// No part of it was read.
pub fn read(bytes: &[u8]) -> Result<Contents, Error> {
    read_within(bytes, &mut Headroom::of_process())
}

pub(super) fn read_within(bytes: &[u8], room: &mut Headroom) -> Result<Contents, Error> {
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
            Ok(snapshot) => return Ok(Contents { snapshot, unread: Vec::new(), base: None }),
            Err(error) => located(error),
        },
        (Ok(VERSION), _) => match read_lines(text, room) {
            Err(Error::Damaged(why)) => why,
            // An editor may have saved the file in another encoding.
            read => return read.map(|book| Contents { base: book.base.filter(|_| text.as_bytes() == bytes), ..book }),
        },
        (Ok(version), _) => {
            let why = format!("it has version {version}, and this release reads versions 1 and {VERSION} only");
            return Err(Error::Damaged(why));
        }
        (Err(error), _) => located(error),
    };
    let Salvaged { replay, unread } = salvage(text, room)?;
    if replay.len() == 0 {
        return Err(Error::Damaged(why));
    }
    Ok(Contents { snapshot: replay.finish().0, unread, base: None })
}

/// Reads a file of version 2. An error tells the first thing that is wrong with it.
fn read_lines(text: &str, room: &mut Headroom) -> Result<Contents, Error> {
    let mut replay = Replay::default();
    let mut base = None;
    let mut end = 0_usize;
    let mut is_torn = false;

    for (index, line) in text.split_inclusive('\n').enumerate() {
        let damaged = |why: &str| Error::Damaged(format!("line {}: {why}", index.saturating_add(1)));
        room.take(line.len(), replay.len())?;
        end = end.saturating_add(line.len());

        let is_blank = |from: usize| line.get(from..).is_some_and(|rest| rest.trim().is_empty());
        if index == 0 {
            // An entry after the header would be lost.
            let header = one::<Header>(line).ok().filter(|(_, len)| is_blank(*len));
            header.ok_or_else(|| damaged("it must hold the version and nothing else"))?;
        }

        if index == 0 || is_blank(0) {
            continue;
        }

        match Entry::read(line) {
            Ok((entry, len)) if is_blank(len) => {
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

    let base = u64::try_from(base.ok_or_else(|| Error::Damaged("it ends in the middle".to_owned()))?).ok();
    let (snapshot, are_alike) = replay.finish();
    Ok(Contents { snapshot, unread: Vec::new(), base: base.filter(|_| are_alike && !is_torn && text.ends_with('\n')) })
}
