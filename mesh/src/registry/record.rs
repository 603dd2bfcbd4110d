//! The records of an index and their encoding, as `docs/reference/wire.md` describes it.

use alloc::{string::ToString, vec::Vec};

use semver::Version;
use septa_core::{
    PeerId,
    machine::Violation,
    protobuf::{Reader, Value, Writer},
};

use super::{
    Artifact, FullName, Name, Need, Owners, Package, PublishError,
    owner_list::{Digest, Known, Member},
};
use crate::hash::{ContentId, MAX_SIZE};

/// Maximum length of an encoded record, in bytes. Bounds the text and the dependencies of a release.
pub const MAX_RECORD_LEN: usize = 8 * 1024;

/// Length of a part of the details of a release, in bytes.
const PART_LEN: usize = 8000;
/// Maximum number of such parts. Stops one release from pushing all others out of an index.
const MAX_PARTS: usize = 64;
pub(super) const MAX_DETAILS_LEN: usize = MAX_PARTS * PART_LEN;

// The kinds of record.
const RELEASE: u32 = 1;
const YANK: u32 = 2;
const ADMIT: u32 = 3;
const REMOVE: u32 = 4;
const OWNERS: u32 = 5;
const DETAILS: u32 = 6;
const KEPT_YANKS: u32 = 7;
const STOLEN: u32 = 8;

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
const STEP: u32 = 10;
const TIME: u32 = 11;
const MEMBER: u32 = 12;
const PART: u32 = 13;
const PARTS: u32 = 14;
const BYTES: u32 = 15;
const PUBLISHER: u32 = 16;
const FLOOR: u32 = 17;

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
    /// Hides the releases of a key, and ignores its heads. Only counts from the owner.
    ///
    /// [`Follower::append`](super::Follower::append) adds the records that keep the key's yanks and changes of owners.
    Remove(PeerId),
    /// Lists the owners of a name; see [`Follower::set_owner`](super::Follower::set_owner).
    Owners(Owners),
    /// Holds a part of the [details](Self::details) of a release.
    Details(Details),
    /// Keeps yanks of a removed key. Only counts from the owner.
    KeptYanks(KeptYanks),
    /// Voids the yanks of a key that is removed before or with this record. Only counts from the owner.
    Stolen(PeerId),
}

/// Yanked versions of one package, which stay yanked although the key that yanked them is removed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeptYanks {
    /// The removed key.
    pub(super) key: PeerId,
    /// The package, with the publisher of the releases.
    pub(super) name: FullName,
    pub(super) versions: Vec<Version>,
}

/// A part of the [details](Record::details) of a release.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Details {
    pub(super) id: ContentId,
    pub(super) part: usize,
    pub(super) parts: usize,
    pub(super) bytes: Vec<u8>,
}

/// An encoded record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Entry<'a> {
    pub(super) kind: u32,
    pub(super) body: &'a [u8],
}

impl Record {
    /// Returns the records that attach `bytes` to the author's releases with the content `id`.
    ///
    /// Every follower has the [details](super::Catalogue::details) without fetching the content. For a crate they hold
    /// its line in cargo's index. The first details of a content stay.
    ///
    /// # Errors
    /// There are more than 512,000 bytes.
    pub fn details(id: ContentId, bytes: &[u8]) -> Result<Vec<Self>, PublishError> {
        let parts = Some(bytes.len().div_ceil(PART_LEN)).filter(|parts| *parts <= MAX_PARTS);
        let parts = parts.ok_or(PublishError::DetailsTooLong)?;
        let chunks = bytes.chunks(PART_LEN).enumerate();
        Ok(chunks.map(|(part, bytes)| Self::Details(Details { id, part, parts, bytes: bytes.into() })).collect())
    }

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
        let mut body = Vec::new();
        let mut index = Vec::new();
        let mut out = Writer::new(&mut body);
        let (kind, _) = match self {
            Self::Release(package, artifact) => (RELEASE, write_release(&mut out, package, artifact)),
            Self::Yank(name, version) => (YANK, write_version(&mut out, name, version)),
            Self::Admit(name, key) => (ADMIT, out.string(NAME, name.as_str()).bytes(KEY, key.as_bytes())),
            Self::Remove(key) => (REMOVE, out.bytes(KEY, key.as_bytes())),
            Self::Owners(list) => (OWNERS, write_owners(&mut out, list)),
            Self::Details(Details { id, part, parts, bytes }) => {
                out.bytes(ID, id.as_bytes()).uint64(PART, *part as u64).uint64(PARTS, *parts as u64);
                (DETAILS, out.bytes(BYTES, bytes))
            }
            Self::KeptYanks(yanks) => (KEPT_YANKS, write_kept_yanks(&mut out, yanks)),
            Self::Stolen(key) => (STOLEN, out.bytes(KEY, key.as_bytes())),
        };
        Entry { kind, body: &body }.write(&mut index);
        index
    }
}

impl Entry<'_> {
    pub(super) fn is_release(&self) -> bool {
        self.kind == RELEASE
    }

    pub(super) fn is_owners(&self) -> bool {
        self.kind == OWNERS
    }

    pub(super) fn is_kept_yanks(&self) -> bool {
        self.kind == KEPT_YANKS
    }

    /// Whether it is a release, its details or a yank, which leave a full index.
    pub(super) fn is_about_package(&self) -> bool {
        matches!(self.kind, RELEASE | YANK | DETAILS)
    }

    /// The package and the version, if it is a release.
    pub(super) fn released(&self) -> Option<(Name, Version)> {
        let fields = self.is_release().then(|| Fields::new(self.body))??;
        fields.name().zip(fields.version())
    }

    pub(super) fn write(&self, index: &mut Vec<u8>) {
        Writer::new(index).bytes(self.kind, self.body);
    }

    pub(super) fn encoded_len(&self) -> usize {
        let mut encoded = Vec::new();
        self.write(&mut encoded);
        encoded.len()
    }

    /// Returns `None` for a kind of record that a later version has added.
    pub(crate) fn decode(&self) -> Result<Option<Record>, Violation> {
        let read: fn(Fields<'_>) -> Option<Record> = match self.kind {
            RELEASE => |fields| Some(Record::Release(fields.package()?, fields.artifact()?)),
            YANK => |fields| Some(Record::Yank(fields.name()?, fields.version()?)),
            ADMIT => |fields| Some(Record::Admit(fields.name()?, fields.key()?)),
            REMOVE => |fields| Some(Record::Remove(fields.key()?)),
            // Followers that do not know these kinds pass them on unchecked, and must not be blamed for them.
            OWNERS => return Ok(Fields::new(self.body).and_then(|fields| fields.owners()).map(Record::Owners)),
            DETAILS => return Ok(Fields::new(self.body).and_then(|fields| fields.details()).map(Record::Details)),
            KEPT_YANKS => return Ok(Fields::new(self.body).and_then(|it| it.kept_yanks()).map(Record::KeptYanks)),
            STOLEN => return Ok(Fields::new(self.body).and_then(|fields| fields.key()).map(Record::Stolen)),
            _ => return Ok(None),
        };
        Fields::new(self.body).and_then(read).filter(|record| record.validate().is_ok()).map(Some).ok_or(Violation)
    }
}

/// Includes the characters that break a line or reverse the text after them.
pub(super) fn is_control(c: char) -> bool {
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

fn write_owners<'w, 'v>(out: &'w mut Writer<'v>, list: &Owners) -> &'w mut Writer<'v> {
    out.string(NAME, list.package.as_str()).uint64(STEP, list.step);
    if let Some(time) = list.time {
        out.uint64(TIME, time);
    }
    for Member { name, until, known } in &list.members {
        let mut body = Vec::new();
        let mut member = Writer::new(&mut body);
        match until {
            Some(until) => write_version(&mut member, name, until),
            None => member.string(NAME, name.as_str()),
        };
        if let Some(Known { digests, floor }) = known {
            member.bytes(BYTES, digests.as_flattened());
            if let Some(floor) = floor {
                member.string(FLOOR, &floor.to_string());
            }
        }
        out.bytes(MEMBER, &body);
    }
    if let Some(changed) = &list.changed {
        out.string(PUBLISHER, changed.as_str());
    }
    out
}

fn write_kept_yanks<'w, 'v>(out: &'w mut Writer<'v>, yanks: &KeptYanks) -> &'w mut Writer<'v> {
    out.string(NAME, yanks.name.package.as_str());
    for version in &yanks.versions {
        out.string(VERSION, &version.to_string());
    }
    out.bytes(KEY, yanks.key.as_bytes()).string(PUBLISHER, yanks.name.publisher.as_str())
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
        Name::exact(self.last(NAME)?.string().ok()?).ok()
    }

    fn version(&self) -> Option<Version> {
        self.last(VERSION)?.string().ok()?.parse().ok()
    }

    fn publisher(&self) -> Option<Name> {
        Name::exact(self.last(PUBLISHER)?.string().ok()?).ok()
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

    fn number(&self, field: u32) -> Option<u64> {
        self.last(field)?.uint64().ok()
    }

    fn owners(&self) -> Option<Owners> {
        let members = self.all(MEMBER).map(|value| Self::new(value.bytes().ok()?)?.member()).collect::<Option<_>>()?;
        let changed = self.publisher();
        Some(Owners { step: self.number(STEP)?, time: self.number(TIME), members, package: self.name()?, changed })
    }

    fn member(&self) -> Option<Member> {
        let until = self.version();
        let known = self.known().filter(|_| until.is_some());
        Some(Member { name: self.name()?, until, known })
    }

    fn known(&self) -> Option<Known> {
        let (digests, _) = self.last(BYTES)?.bytes().ok()?.as_chunks();
        let mut digests: Vec<Digest> = digests.to_vec();
        digests.sort_unstable();
        Some(Known { digests, floor: self.last(FLOOR).and_then(|floor| floor.string().ok()?.parse().ok()) })
    }

    fn kept_yanks(&self) -> Option<KeptYanks> {
        let name = FullName { publisher: self.publisher()?, package: self.name()? };
        let versions = self.all(VERSION).map(|version| version.string().ok()?.parse().ok()).collect::<Option<_>>()?;
        Some(KeptYanks { key: self.key()?, name, versions })
    }

    fn details(&self) -> Option<Details> {
        let parts = usize::try_from(self.number(PARTS)?).ok().filter(|parts| *parts <= MAX_PARTS)?;
        let part = usize::try_from(self.number(PART)?).ok().filter(|part| *part < parts)?;
        let id = ContentId::from_bytes(self.last(ID)?.bytes().ok()?.try_into().ok()?);
        Some(Details { id, part, parts, bytes: self.last(BYTES)?.bytes().ok()?.into() })
    }

    fn artifact(&self) -> Option<Artifact> {
        let hash = |field| self.last(field)?.bytes().ok()?.try_into().ok();
        let size = self.number(SIZE)?;
        Some(Artifact { id: ContentId::from_bytes(hash(ID)?), size, sha256: hash(SHA256)? })
    }
}
