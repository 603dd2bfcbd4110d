//! The releases and yanks of one package.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    vec::Vec,
};

use semver::Version;
use septa_core::PeerId;

use crate::registry::{Name, Release, owner_list::Member};

/// Remembers which keys have made each statement, because a statement counts until all of them are removed.
#[derive(Default, Debug)]
pub(super) struct History {
    /// Sorted by version and key. Releases of one version have the same content.
    releases: Vec<Arc<Release>>,
    yanks: BTreeMap<Version, Vec<PeerId>>,
    /// The versions that another owner of the name has yanked.
    pub(super) yanked_by_others: BTreeSet<Version>,
    /// The yanks that the registry's owner has kept, each with the removed keys that made it.
    kept_yanks: BTreeMap<Version, BTreeSet<PeerId>>,
    /// The entry of the publisher, if it has lost the name.
    former: Option<Member>,
    /// The versions that the publisher has released after it lost the name.
    late_releases: BTreeSet<Version>,
    /// The versions that the publisher has yanked after it lost the name.
    late_yanks: BTreeSet<Version>,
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

    /// False if the yank was kept before.
    pub(super) fn keep_yank(&mut self, version: Version, key: PeerId) -> bool {
        self.kept_yanks.entry(version).or_default().insert(key)
    }

    pub(super) fn is_yank_kept(&self, version: &Version, key: &PeerId) -> bool {
        self.kept_yanks.get(version).is_some_and(|keys| keys.contains(key))
    }

    pub(super) fn void_kept_yanks(&mut self, key: &PeerId) {
        self.kept_yanks.retain(|_, keys| {
            keys.remove(key);
            !keys.is_empty()
        });
    }

    /// Decides which records came too late, given the publisher's entry as a former owner.
    pub(super) fn set_former(&mut self, package: &Name, former: Option<&Member>) {
        self.former = former.cloned();
        self.late_releases.clear();
        self.late_yanks.clear();
        let Some(former) = former else { return };

        let releases = self.releases.iter().filter(|release| !former.had_release(release));
        self.late_releases.extend(releases.map(|release| release.version.clone()));
        self.late_yanks.extend(self.yanks.keys().filter(|version| !former.had_yank(package, version)).cloned());
    }

    pub(super) fn former(&self) -> Option<&Member> {
        self.former.as_ref()
    }

    pub(super) fn is_late(&self, version: &Version) -> bool {
        self.late_releases.contains(version)
    }

    pub(super) fn of<'a>(&'a self, version: &Version) -> impl Iterator<Item = &'a Arc<Release>> {
        let first = self.releases.partition_point(|release| release.version < *version);
        self.releases.iter().skip(first).take_while(move |release| release.version == *version)
    }

    pub(super) fn is_yanked(&self, version: &Version, removed: &BTreeSet<PeerId>) -> bool {
        self.has_yank(version, removed)
            || self.kept_yanks.contains_key(version)
            || self.yanked_by_others.contains(version)
    }

    /// Whether `key` has signed a yank of the version, and it counts unless the key is removed.
    pub(super) fn is_yanked_by(&self, version: &Version, key: &PeerId) -> bool {
        self.yanks.get(version).is_some_and(|keys| keys.contains(key)) && !self.late_yanks.contains(version)
    }

    fn has_yank(&self, version: &Version, removed: &BTreeSet<PeerId>) -> bool {
        self.yanks.get(version).is_some_and(|keys| keys.iter().any(|key| !removed.contains(key)))
            && !self.late_yanks.contains(version)
    }

    /// The versions that this publisher has yanked.
    pub(super) fn yanks(&self, removed: &BTreeSet<PeerId>) -> impl Iterator<Item = &Version> {
        self.yanks.keys().filter(|version| self.has_yank(version, removed))
    }

    /// The versions that this publisher has yanked, but not published.
    pub(super) fn yanks_of_others(&self, removed: &BTreeSet<PeerId>) -> impl Iterator<Item = &Version> {
        self.yanks(removed).filter(|version| self.of(version).next().is_none())
    }

    /// Whether the publisher has left a release unyanked. Other owners play no part, because this decides who they are.
    pub(super) fn has_own_available(&self, removed: &BTreeSet<PeerId>) -> bool {
        let mut versions = self.visible(removed).map(|release| &release.version);
        versions.any(|version| !self.has_yank(version, removed) && !self.kept_yanks.contains_key(version))
    }

    /// One release of each version that is neither removed nor late, the highest first.
    pub(super) fn visible<'a>(&'a self, removed: &BTreeSet<PeerId>) -> impl Iterator<Item = &'a Arc<Release>> {
        let versions = self.releases.chunk_by(|one, other| one.version == other.version).rev();
        let admitted = versions.filter_map(|releases| releases.iter().find(|release| !removed.contains(&release.key)));
        admitted.filter(|release| !self.is_late(&release.version))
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
