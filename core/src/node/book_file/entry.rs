//! The entries of an address book file, one per line.

use alloc::{
    borrow::ToOwned,
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::time::Duration;

use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IntoDeserializer, value},
};

use super::damage::Error;
use crate::{
    PeerId,
    node::{BanPhase, BanReason, BanRecord, BanSubject, Changes, KnownPeer, Misbehaviour, Snapshot, WallTime},
};

/// The format version that is written.
pub(super) const VERSION: u32 = 2;

/// The first line. Files of version 1 also have a version, but hold everything in the same object.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) version: u32,
}

/// Ends a snapshot and starts each block of changes: the time by which the bans above have advanced.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Passed {
    pub(super) passed: Duration,
    pub(super) saved: WallTime,
}

/// Removes an entry above.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Removal {
    RemovedPeer(PeerId),
    RemovedBan(BanSubject),
}

/// A [`BanRecord`] whose cause is a field of its own. Earlier releases ignore an unknown field, but lose a ban with
/// an unknown reason.
#[derive(Serialize, Deserialize)]
struct BanLine {
    subject: BanSubject,
    reason: BanReason,
    /// Text, so that a cause of a later release does not cost the ban either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<String>,
    offences: u32,
    saved: WallTime,
    phase: BanPhase,
}

impl BanLine {
    fn new(&BanRecord { subject, reason, offences, saved, phase }: &BanRecord) -> Self {
        let cause = reason.cause().map(|cause| cause.label().to_owned());
        Self { subject, reason: reason.without_cause(), cause, offences, saved, phase }
    }

    fn into_record(self) -> BanRecord {
        let Self { subject, reason, cause, offences, saved, phase } = self;
        let parse = |text: String| Misbehaviour::deserialize(IntoDeserializer::<value::Error>::into_deserializer(text));
        let cause = cause.filter(|_| reason == BanReason::Score).and_then(|text| parse(text).ok());
        BanRecord { subject, reason: cause.map_or(reason, BanReason::of), offences, saved, phase }
    }
}

/// An entry that was read.
pub(super) enum Entry {
    Passed(Passed),
    Peer(KnownPeer),
    Ban(BanRecord),
    Removal(Removal),
}

impl Entry {
    /// Reads the entry at the start of `text`, and returns its length. An error refers to the kind of entry that it
    /// resembles.
    pub(super) fn read(text: &str) -> Result<(Self, usize), serde_json::Error> {
        // Most entries are peers. No entry has all fields of another kind.
        let no_peer = match one(text) {
            Ok((peer, len)) => return Ok((Self::Peer(peer), len)),
            Err(error) => error,
        };
        let no_ban = match one(text) {
            Ok((ban, len)) => return Ok((Self::Ban(BanLine::into_record(ban)), len)),
            Err(error) => error,
        };
        let passed = one(text).map(|(passed, len)| (Self::Passed(passed), len));
        let other = passed.or_else(|_| one(text).map(|(removal, len)| (Self::Removal(removal), len)));
        other.map_err(|_| if no_peer.to_string().starts_with("missing field `peer`") { no_ban } else { no_peer })
    }
}

/// Reads the value at the start of `text`, and returns its length.
pub(super) fn one<T: DeserializeOwned>(text: &str) -> Result<(T, usize), serde_json::Error> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter();
    match values.next() {
        Some(value) => value.map(|value| (value, values.byte_offset())),
        // There is no value, and this returns the error for that.
        None => serde_json::from_str(text).map(|value| (value, text.len())),
    }
}

/// Returns the cause of an error without its position, and without the middle of a long quotation.
pub(super) fn cause(error: &serde_json::Error) -> String {
    /// Characters that are kept at each end.
    const KEPT: usize = 100;
    let text = error.to_string();
    let text = text.rsplit_once(" at line ").map_or(&*text, |(cause, _)| cause);
    let mut starts = text.char_indices().map(|(start, _)| start);
    match (starts.nth(KEPT), starts.nth_back(KEPT - 1)) {
        (Some(end), Some(start)) => format!("{}...{}", &text[..end], &text[start..]),
        _ => text.to_owned(),
    }
    .replace('\n', "\\n")
}

/// Returns a complete file.
///
/// # Errors
/// It would be longer than `max_len` bytes.
pub fn write_snapshot(snapshot: &Snapshot, max_len: u64) -> Result<Vec<u8>, Error> {
    let mut out = Lines { bytes: Vec::new(), max_len };
    out.write(&Header { version: VERSION })?;
    snapshot.peers.iter().try_for_each(|known| out.write(known))?;
    snapshot.bans.iter().try_for_each(|record| out.write(&BanLine::new(record)))?;
    let saved = snapshot.bans.first().map_or(WallTime::default(), |record| record.saved);
    out.write(&Passed { passed: Duration::ZERO, saved })?;
    Ok(out.bytes)
}

/// Returns the lines to append to a file that [allows it](super::Contents::base).
///
/// # Errors
/// They would be longer than `max_len` bytes.
pub fn write_changes(changes: &Changes, max_len: u64) -> Result<Vec<u8>, Error> {
    let mut out = Lines { bytes: Vec::new(), max_len };
    out.write(&Passed { passed: changes.passed, saved: changes.saved })?;
    // Bans come first: if the machine crashes midway, losing peers is better than losing bans.
    changes.bans.iter().try_for_each(|record| out.write(&BanLine::new(record)))?;
    changes.removed_bans.iter().try_for_each(|subject| out.write(&Removal::RemovedBan(*subject)))?;
    changes.peers.iter().try_for_each(|known| out.write(known))?;
    changes.removed_peers.iter().try_for_each(|peer| out.write(&Removal::RemovedPeer(*peer)))?;
    Ok(out.bytes)
}

struct Lines {
    bytes: Vec<u8>,
    max_len: u64,
}

impl Lines {
    fn write(&mut self, entry: &impl Serialize) -> Result<(), Error> {
        let line = serde_json::to_vec(entry).map_err(|error| Error::Damaged(cause(&error)))?;
        if self.bytes.len().saturating_add(line.len()) as u64 >= self.max_len {
            return Err(Error::TooLong);
        }
        self.bytes.extend(line);
        self.bytes.push(b'\n');
        Ok(())
    }
}
