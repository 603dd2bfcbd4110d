//! The releases and yanks of one package.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    vec::Vec,
};

use semver::Version;
use septa_core::PeerId;

use crate::registry::Release;

/// Remembers which keys have made each statement, because a statement counts until all of them are removed.
#[derive(Default, Debug)]
pub(super) struct History {
    /// Sorted by version and key. Releases of one version have the same content.
    releases: Vec<Arc<Release>>,
    yanks: BTreeMap<Version, Vec<PeerId>>,
    /// The versions that another owner of the name has yanked.
    pub(super) yanked_by_others: BTreeSet<Version>,
}

impl History {
    pub(super) fn has(&self, release: &Release) -> bool {
        self.of(&release.version).any(|known| known.key == release.key)
    }

    pub(super) fn insert(&mut self, release: &Arc<Release>) {
        let place = self.releases.partition_point(|r| (&r.version, r.key) < (&release.version, release.key));
        self.releases.insert(place, release.clone());
    }

    /// False if the key has yanked the version before.
    pub(super) fn yank(&mut self, version: Version, key: PeerId) -> bool {
        let keys = self.yanks.entry(version).or_default();
        let is_new = !keys.contains(&key);
        keys.extend(is_new.then_some(key));
        is_new
    }

    pub(super) fn of<'a>(&'a self, version: &Version) -> impl Iterator<Item = &'a Arc<Release>> {
        let first = self.releases.partition_point(|release| release.version < *version);
        self.releases.iter().skip(first).take_while(move |release| release.version == *version)
    }

    pub(super) fn is_yanked(&self, version: &Version, removed: &BTreeSet<PeerId>) -> bool {
        self.has_yank(version, removed) || self.yanked_by_others.contains(version)
    }

    fn has_yank(&self, version: &Version, removed: &BTreeSet<PeerId>) -> bool {
        self.yanks.get(version).is_some_and(|keys| keys.iter().any(|key| !removed.contains(key)))
    }

    /// The versions that this publisher has yanked, but not published.
    pub(super) fn yanks_of_others(&self, removed: &BTreeSet<PeerId>) -> impl Iterator<Item = &Version> {
        self.yanks.keys().filter(|version| self.has_yank(version, removed) && self.of(version).next().is_none())
    }

    /// Whether the publisher has left a release unyanked. Other owners play no part, because this decides who they are.
    pub(super) fn has_own_available(&self, removed: &BTreeSet<PeerId>) -> bool {
        self.visible(removed).any(|release| !self.has_yank(&release.version, removed))
    }

    /// One release of each version that is not removed, the highest first.
    pub(super) fn visible<'a>(&'a self, removed: &BTreeSet<PeerId>) -> impl Iterator<Item = &'a Arc<Release>> {
        let versions = self.releases.chunk_by(|one, other| one.version == other.version).rev();
        versions.filter_map(|releases| releases.iter().find(|release| !removed.contains(&release.key)))
    }

    pub(super) fn available<'a>(&'a self, removed: &BTreeSet<PeerId>) -> impl Iterator<Item = &'a Arc<Release>> {
        self.visible(removed).filter(move |release| !self.is_yanked(&release.version, removed))
    }
}

/// Returns the first of `releases`, which descend; a pre-release only if there is no other.
pub(super) fn newest<'a>(releases: impl Iterator<Item = &'a Arc<Release>>) -> Option<&'a Arc<Release>> {
    let mut releases = releases.peekable();
    let highest = releases.peek().copied();
    releases.find(|release| release.version.pre.is_empty()).or(highest)
}
