//! Finds the entries of a damaged address book, for example one with a typing error.

use alloc::{borrow::ToOwned, string::String, vec::Vec};

use super::{
    damage::{Error, UnreadLines},
    entry::{Entry, Header, VERSION, cause, one},
    headroom::Headroom,
    replay::Replay,
};
use crate::text_file::SUBSTITUTE;

/// Maximum number of separately reported places. Stops a large file of garbage from filling memory. The last place then
/// extends to the end of the unreadable part.
const MAX_UNREAD: usize = 100;
/// Maximum nesting of objects in an entry; those that are written have 4 levels. Each byte is parsed once for each
/// object around it, so this stops nested objects from taking quadratic time.
const MAX_DEPTH: usize = 8;
/// Bytes that are parsed to find out why an entry is faulty. An unclosed one has no end of its own.
const MAX_EXAMINED: usize = 64 * 1024;
/// The text around the entries, apart from brackets and numbers.
const FRAME: [&str; 3] = ["\"version\"", "\"peers\"", "\"bans\""];

/// The result.
pub(super) struct Salvaged {
    pub(super) replay: Replay,
    pub(super) unread: Vec<UnreadLines>,
}

/// The results so far, and the position of the scan.
struct Scan<'t> {
    text: &'t str,
    found: Salvaged,
    /// A position, and the number of its line.
    line: (usize, usize),
}

/// Reads every entry of either version, however a person has arranged the file.
pub(super) fn salvage(text: &str, room: &mut Headroom) -> Result<Salvaged, Error> {
    let found = Salvaged { replay: Replay::default(), unread: Vec::new() };
    let mut scan = Scan { text, found, line: (0, 1) };
    let mut read_to = 0;
    let mut from = 0_usize;
    let mut has_end = false;

    while let Some(start) = scan.rest(from).find('{').map(|distance| from.saturating_add(distance)) {
        let candidate = object(scan.rest(start)).filter(|found| has_key(found) && !is_frame(found));
        room.take(candidate.map_or(0, str::len), scan.found.replay.len())?;
        let Some(Ok((entry, len))) = candidate.map(Entry::read) else {
            // Either a faulty entry, or the object around all entries.
            from = start.saturating_add(1);
            continue;
        };

        scan.skip(read_to, start);
        from = start.saturating_add(len);
        read_to = from;
        has_end |= matches!(entry, Entry::Passed(_));
        scan.found.replay.add(entry);
    }

    scan.skip(read_to, text.len());
    if !has_end && one::<Header>(text).is_ok_and(|(header, _)| header.version == VERSION) {
        scan.tell(text.len(), text.len(), |_| "the rest of the book is missing".to_owned());
    }
    Ok(scan.found)
}

impl<'t> Scan<'t> {
    fn rest(&self, from: usize) -> &'t str {
        self.text.get(from..).unwrap_or_default()
    }

    /// Reports the text between two positions as unreadable, unless it only frames the entries.
    fn skip(&mut self, from: usize, to: usize) {
        let gap = self.text.get(from..to).unwrap_or_default();
        if let Some((first, last)) = content(gap) {
            self.tell(from.saturating_add(first), from.saturating_add(last), |text| {
                if gap.contains(SUBSTITUTE) {
                    return "it is not UTF-8 text: save the file as UTF-8".to_owned();
                }
                // Parsing the object around the first piece yields the reason.
                let start = from.saturating_add(gap.get(..first).and_then(|before| before.rfind('{')).unwrap_or(first));
                let examined = (start..=text.len().min(start.saturating_add(MAX_EXAMINED)))
                    .rev()
                    .find_map(|end| text.get(start..end));
                let error = Entry::read(examined.unwrap_or_default()).err();
                error.map_or_else(|| "it belongs to no entry".to_owned(), |error| cause(&error))
            });
        }
    }

    /// Calls `why` with the text, unless the list is full.
    fn tell(&mut self, from: usize, to: usize, why: impl FnOnce(&str) -> String) {
        let first = self.line_at(from);
        let last = self.line_at(to);
        let is_full = self.found.unread.len() >= MAX_UNREAD;
        match self.found.unread.last_mut() {
            Some(unread) if is_full => unread.last = last,
            _ => self.found.unread.push(UnreadLines { first, last, why: why(self.text) }),
        }
    }

    /// Positions must be passed in ascending order.
    fn line_at(&mut self, place: usize) -> usize {
        let (from, line) = self.line;
        let passed = self.text.get(from..place).unwrap_or_default();
        self.line = (from.max(place), line.saturating_add(passed.matches('\n').count()));
        self.line.1
    }
}

/// Returns the positions of the first and the last piece of a gap that are not part of the frame.
fn content(gap: &str) -> Option<(usize, usize)> {
    let mut from = 0_usize;
    let mut found = None;
    while let Some(rest) = gap.get(from..).filter(|rest| !rest.is_empty()) {
        if let Some(frame) = FRAME.iter().find(|frame| rest.starts_with(**frame)) {
            from = from.saturating_add(frame.len());
            continue;
        }

        let character = rest.chars().next()?;
        if !(character.is_whitespace() || character.is_ascii_digit() || "{}[]:,\0".contains(character)) {
            found = Some((found.map_or(from, |(first, _)| first), from));
        }
        from = from.saturating_add(character.len_utf8());
    }
    found
}

/// Returns the object that `text` starts with, unless it has no end or exceeds [`MAX_DEPTH`].
fn object(text: &str) -> Option<&str> {
    let mut bytes = text.bytes().enumerate();
    let mut depth = 0_usize;
    let mut is_quoted = false;

    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'"' => is_quoted = !is_quoted,
            b'\\' if is_quoted => _ = bytes.next(),
            _ if is_quoted => {}
            b'{' if depth < MAX_DEPTH => depth = depth.saturating_add(1),
            // Past a backslash, searches that began inside strings would join this one, in any number.
            b'{' | b'\\' => return None,
            b'}' if depth == 1 => return text.get(..=at),
            b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    None
}

/// Whether an object has a key that some kind of entry needs. Much cheaper than a failed parse.
fn has_key(object: &str) -> bool {
    ["\"last_seen\"", "\"saved\"", "\"removed_"].iter().any(|key| object.contains(key))
}

/// Whether an object begins like the one around all entries of version 1.
fn is_frame(object: &str) -> bool {
    object.get(1..).is_some_and(|keys| FRAME.iter().any(|key| keys.trim_start().starts_with(key)))
}
