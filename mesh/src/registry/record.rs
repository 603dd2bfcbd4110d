//! The records of an index and their encoding, as `docs/reference/wire.md` describes it.

use alloc::{string::ToString, vec::Vec};

use semver::Version;
use septa_core::{
    PeerId,
    machine::Violation,
    protobuf::{Reader, Value, Writer},
};

use super::{Artifact, Name, Need, Package, PublishError};
use crate::hash::{ContentId, MAX_SIZE};

/// Maximum length of an encoded record, in bytes. Bounds the text and the dependencies of a release.
pub const MAX_RECORD_LEN: usize = 8 * 1024;

// The kinds of record.
const RELEASE: u32 = 1;
const YANK: u32 = 2;
const ADMIT: u32 = 3;
const REMOVE: u32 = 4;

// The fields, which have the same numbers in all records and in a dependency.
const NAME: u32 = 1;
const VERSION: u32 = 2;
const KEY: u32 = 3;
const ID: u32 = 4;
const SIZE: u32 = 5;
const SHA256: u32 = 6;
const DESCRIPTION: u32 = 7;
const WORD: u32 = 8;
const NEED: u32 = 9;

/// A statement of a publisher. None can be taken back, so an old or stolen index undoes nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Record {
    /// Publishes a version.
    Release(Package, Artifact),
    /// Withdraws a version of one of the publisher's packages from searching and resolving.
    Yank(Name, Version),
    /// Lets a key publish under a name. Only counts from the owner. Keys with the same name share their packages.
    Admit(Name, PeerId),
    /// Hides the releases of a key, voids its yanks, and ignores its heads. Only counts from the owner.
    Remove(PeerId),
}

/// An encoded record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Entry<'a> {
    pub(super) kind: u32,
    pub(super) body: &'a [u8],
}

impl Record {
    /// Checks what the types do not. The length is a matter of the index.
    pub(super) fn validate(&self) -> Result<(), PublishError> {
        let Self::Release(package, artifact) = self else { return Ok(()) };
        if package.needs.iter().map(|need| &need.at_least).chain([&package.version]).any(|v| !v.build.is_empty()) {
            Err(PublishError::BuildMetadata)
        } else if package.words.iter().chain([&package.description]).any(|text| text.contains(is_control)) {
            Err(PublishError::ControlCharacter)
        } else if artifact.size > MAX_SIZE {
            Err(PublishError::TooLarge)
        } else {
            Ok(())
        }
    }

    /// Returns an index that has only this record. Indexes can be concatenated.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let (mut body, mut index) = (Vec::new(), Vec::new());
        let mut out = Writer::new(&mut body);
        let (kind, _) = match self {
            Self::Release(package, artifact) => (RELEASE, write_release(&mut out, package, artifact)),
            Self::Yank(name, version) => (YANK, write_version(&mut out, name, version)),
            Self::Admit(name, key) => (ADMIT, out.string(NAME, name.as_str()).bytes(KEY, key.as_bytes())),
            Self::Remove(key) => (REMOVE, out.bytes(KEY, key.as_bytes())),
        };
        Entry { kind, body: &body }.write(&mut index);
        index
    }
}

impl Entry<'_> {
    pub(super) fn is_release(&self) -> bool {
        self.kind == RELEASE
    }

    /// Whether it is a release or a yank, which leave a full index.
    pub(super) fn is_about_package(&self) -> bool {
        matches!(self.kind, RELEASE | YANK)
    }

    /// The package and the version, if it is a release.
    pub(super) fn released(&self) -> Option<(Name, Version)> {
        let fields = self.is_release().then(|| Fields::new(self.body))??;
        fields.name().zip(fields.version())
    }

    pub(super) fn write(&self, index: &mut Vec<u8>) {
        Writer::new(index).bytes(self.kind, self.body);
    }

    /// Returns `None` for a kind of record that a later version has added.
    pub(crate) fn decode(&self) -> Result<Option<Record>, Violation> {
        let read: fn(Fields<'_>) -> Option<Record> = match self.kind {
            RELEASE => |fields| Some(Record::Release(fields.package()?, fields.artifact()?)),
            YANK => |fields| Some(Record::Yank(fields.name()?, fields.version()?)),
            ADMIT => |fields| Some(Record::Admit(fields.name()?, fields.key()?)),
            REMOVE => |fields| Some(Record::Remove(fields.key()?)),
            _ => return Ok(None),
        };
        Fields::new(self.body).and_then(read).filter(|record| record.validate().is_ok()).map(Some).ok_or(Violation)
    }
}

/// Includes the characters that break a line or reverse the text after them.
fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn write_version<'w, 'v>(out: &'w mut Writer<'v>, name: &Name, version: &Version) -> &'w mut Writer<'v> {
    out.string(NAME, name.as_str()).string(VERSION, &version.to_string())
}

fn write_release<'w, 'v>(out: &'w mut Writer<'v>, package: &Package, artifact: &Artifact) -> &'w mut Writer<'v> {
    write_version(out, &package.name, &package.version);
    out.bytes(ID, artifact.id.as_bytes()).uint64(SIZE, artifact.size).bytes(SHA256, &artifact.sha256);
    out.string(DESCRIPTION, &package.description);
    for word in &package.words {
        out.string(WORD, word);
    }
    for need in &package.needs {
        let mut body = Vec::new();
        write_version(&mut Writer::new(&mut body), &need.package, &need.at_least).bytes(KEY, need.key.as_bytes());
        out.bytes(NEED, &body);
    }
    out
}

/// The fields of a record or of a dependency.
struct Fields<'a>(Vec<(u32, Value<'a>)>);

impl<'a> Fields<'a> {
    fn new(body: &'a [u8]) -> Option<Self> {
        Reader::new(body).collect::<Result<_, _>>().ok().map(Self)
    }

    fn all(&self, field: u32) -> impl DoubleEndedIterator<Item = Value<'a>> {
        self.0.iter().filter(move |(number, _)| *number == field).map(|(_, value)| *value)
    }

    fn last(&self, field: u32) -> Option<Value<'a>> {
        self.all(field).next_back()
    }

    fn name(&self) -> Option<Name> {
        self.last(NAME)?.string().ok()?.parse().ok()
    }

    fn version(&self) -> Option<Version> {
        self.last(VERSION)?.string().ok()?.parse().ok()
    }

    fn key(&self) -> Option<PeerId> {
        PeerId::from_bytes(self.last(KEY)?.bytes().ok()?).ok()
    }

    fn need(&self) -> Option<Need> {
        Some(Need { key: self.key()?, package: self.name()?, at_least: self.version()? })
    }

    fn package(&self) -> Option<Package> {
        Some(Package {
            name: self.name()?,
            version: self.version()?,
            description: self.last(DESCRIPTION)?.string().ok()?.into(),
            words: self.all(WORD).map(|word| word.string().ok().map(Into::into)).collect::<Option<_>>()?,
            needs: self.all(NEED).map(|need| Self::new(need.bytes().ok()?)?.need()).collect::<Option<_>>()?,
        })
    }

    fn artifact(&self) -> Option<Artifact> {
        let hash = |field| self.last(field)?.bytes().ok()?.try_into().ok();
        let size = self.last(SIZE)?.uint64().ok()?;
        Some(Artifact { id: ContentId::from_bytes(hash(ID)?), size, sha256: hash(SHA256)? })
    }
}
