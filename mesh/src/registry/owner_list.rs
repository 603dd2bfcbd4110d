//! A list of the owners of a name, and what it remembers of former ones.

use alloc::{string::ToString, vec::Vec};
use core::cmp::Reverse;

use semver::Version;

use super::{Name, Release};

/// A short hash of a release, its details or a yank. A former owner would need about 2^54 attempts to pass off another one.
pub(super) type Digest = [u8; 8];

/// All owners of the name of a package, after one change. The order of the fields ranks rival lists.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Owners {
    /// Number of changes before this one.
    pub(super) step: u64,
    /// The author's clock, in milliseconds since 1970. `None` marks a ruling of the registry's owner.
    pub(super) time: Option<u64>,
    pub(super) members: Vec<Member>,
    pub(super) package: Name,
    /// The member that the author meant to change. Rulings, first claims and lists of earlier releases name none.
    pub(super) changed: Option<Name>,
}

/// A publisher that owns a name, or did.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Member {
    pub(super) name: Name,
    /// The highest version that counts of a former owner.
    pub(super) until: Option<Version>,
    /// The records of a former owner that count. Lists of earlier releases lack it.
    pub(super) known: Option<Known>,
}

/// The releases, details and yanks of an owner that were known at its removal.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Known {
    /// Sorted.
    pub(super) digests: Vec<Digest>,
    /// All records up to this version count, because the list had no room for their digests.
    pub(super) floor: Option<Version>,
}

impl Owners {
    /// The current owners, the earliest member first.
    pub(super) fn owners(&self) -> impl Iterator<Item = &Name> {
        self.members.iter().filter(|member| !member.is_former()).map(|member| &member.name)
    }

    pub(super) fn former(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_former())
    }

    pub(super) fn member(&self, name: &Name) -> Option<&Member> {
        self.members.iter().find(|member| member.name == *name)
    }

    pub(super) fn is_owner(&self, name: &Name) -> bool {
        self.member(name).is_some_and(|member| !member.is_former())
    }

    /// Replaces the member of the same name, or adds it as the last.
    pub(super) fn set(&mut self, member: Member) {
        match self.members.iter_mut().find(|known| known.name == member.name) {
            Some(known) => *known = member,
            None => self.members.push(member),
        }
    }
}

impl Member {
    pub(super) fn owner(name: &Name) -> Self {
        Self { name: name.clone(), until: None, known: None }
    }

    pub(super) fn is_former(&self) -> bool {
        self.until.is_some()
    }

    /// Whether the member has published this release while it was an owner.
    pub(super) fn had_release(&self, release: &Release) -> bool {
        self.until.as_ref().is_none_or(|until| release.version <= *until)
            && self.known.as_ref().is_none_or(|known| known.has(&release.version, release_digest(release)))
    }

    /// Whether the member has attached these details while it was an owner.
    pub(super) fn had_details(&self, release: &Release, details: &[u8]) -> bool {
        self.known.as_ref().is_none_or(|known| known.has(&release.version, details_digest(release, details)))
    }

    /// Whether the member has made this yank while it was an owner.
    pub(super) fn had_yank(&self, package: &Name, version: &Version) -> bool {
        self.known.as_ref().is_none_or(|known| known.has(version, yank_digest(package, version)))
    }
}

impl Known {
    /// Keeps the digests of the `limit` records with the highest versions.
    pub(super) fn new(mut records: Vec<(&Version, Digest)>, limit: usize) -> Self {
        records.sort_by_key(|record| Reverse(*record));
        let floor = records.get(limit).map(|(version, _)| (*version).clone());
        let mut digests = Vec::from_iter(records.iter().take(limit).map(|(_, digest)| *digest));
        digests.sort_unstable();
        Self { digests, floor }
    }

    fn has(&self, version: &Version, digest: Digest) -> bool {
        self.floor.as_ref().is_some_and(|floor| version <= floor) || self.digests.binary_search(&digest).is_ok()
    }
}

/// Covers the content, or a former owner could give newcomers other bytes for an old version.
pub(super) fn release_digest(release: &Release) -> Digest {
    let mut hasher = hasher_for(&release.name.package, &release.version);
    hasher.update(release.id.as_bytes()).update(&release.sha256);
    for need in &release.needs {
        hasher.update(need.key.as_bytes()).update(hasher_for(&need.package, &need.at_least).finalize().as_bytes());
    }
    digest(&hasher)
}

/// The details of a crate name its dependencies, so other ones would make cargo build other code.
pub(super) fn details_digest(release: &Release, details: &[u8]) -> Digest {
    digest(hasher_for(&release.name.package, &release.version).update(blake3::hash(details).as_bytes()))
}

pub(super) fn yank_digest(package: &Name, version: &Version) -> Digest {
    digest(&hasher_for(package, version))
}

fn hasher_for(package: &Name, version: &Version) -> blake3::Hasher {
    let mut hasher = blake3::Hasher::new();
    hasher.update([package.as_str(), "@", &version.to_string(), "\n"].concat().as_bytes());
    hasher
}

fn digest(hasher: &blake3::Hasher) -> Digest {
    hasher.finalize().as_bytes().first_chunk().copied().unwrap_or_default()
}
