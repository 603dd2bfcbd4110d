//! Everything that the admitted keys of a registry have published.

mod history;
mod owners;
pub(super) mod removals;
pub(super) mod resolve;
mod search;
mod succession;

use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    string::ToString,
    sync::Arc,
    vec::Vec,
};
use core::{fmt, mem};

use semver::Version;
use septa_core::PeerId;

use super::{Details, FullName, KeptYanks, MAX_PUBLISHERS, Name, PublishError, Record, Release};
use crate::hash::ContentId;
use history::{History, newest};
use owners::Family;
pub use search::MAX_WORDS;
use search::Words;

/// Maximum number of conflicts listed for one key. Stops a thief from filling memory with them.
pub const MAX_CONFLICTS: usize = 64;

/// Two contents for one version. The key was copied or stolen, or a backup was restored.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Conflict {
    /// The release that this node saw first.
    pub kept: Arc<Release>,
    /// The other one.
    pub refused: Arc<Release>,
}

/// The publishers and releases of one registry.
#[derive(Debug)]
pub struct Catalogue {
    owner: PeerId,
    names: BTreeMap<PeerId, Name>,
    admissions: BTreeMap<Name, Admission>,
    removed: BTreeSet<PeerId>,
    /// The removed keys whose yanks are not kept.
    stolen: BTreeSet<PeerId>,
    /// Places in `histories`, by package and publisher. `None` only serves as the start of a range.
    places: BTreeMap<(Name, Option<Name>), usize>,
    histories: Vec<History>,
    /// By their [folded](Name::folded) name.
    families: BTreeMap<Name, Family>,
    /// By author, content and number of the part.
    details: BTreeMap<(PeerId, ContentId, usize), Details>,
    words: Words,
    /// The packages and publishers that have changed since `words` was refreshed.
    stale: BTreeSet<usize>,
    stale_publishers: BTreeSet<Name>,
    stale_families: BTreeSet<Name>,
    log: Vec<Arc<Release>>,
    conflicts: Vec<Conflict>,
    refused: BTreeMap<PeerId, Vec<Arc<Release>>>,
}

/// The keys of one publisher.
#[derive(Debug)]
struct Admission {
    /// Number of publishers that were admitted earlier.
    rank: usize,
    /// Number of its keys that are not removed.
    keys: usize,
}

impl Catalogue {
    /// Creates an empty catalogue. A [`Follower`](super::Follower) has its own.
    pub fn new(owner: PeerId) -> Self {
        Self {
            owner,
            names: BTreeMap::new(),
            admissions: BTreeMap::new(),
            removed: BTreeSet::new(),
            stolen: BTreeSet::new(),
            places: BTreeMap::new(),
            histories: Vec::new(),
            families: BTreeMap::new(),
            details: BTreeMap::new(),
            words: Words::default(),
            stale: BTreeSet::new(),
            stale_publishers: BTreeSet::new(),
            stale_families: BTreeSet::new(),
            log: Vec::new(),
            conflicts: Vec::new(),
            refused: BTreeMap::new(),
        }
    }

    /// The key of the registry.
    pub fn owner(&self) -> PeerId {
        self.owner
    }

    /// The keys that can publish, with their names.
    pub fn publishers(&self) -> impl Iterator<Item = (PeerId, &Name)> {
        self.names.iter().filter(|(key, _)| !self.is_removed(key)).map(|(key, name)| (*key, name))
    }

    /// The name under which a key can publish.
    pub fn name_of(&self, key: &PeerId) -> Option<&Name> {
        self.names.get(key).filter(|_| !self.is_removed(key))
    }

    /// Whether the owner has removed the key.
    pub fn is_removed(&self, key: &PeerId) -> bool {
        self.removed.contains(key)
    }

    /// The releases of a package that are not yanked, [late](Self::is_late) or of a removed key, the highest first.
    pub fn releases<'a>(&'a self, name: &FullName) -> impl Iterator<Item = &'a Arc<Release>> + use<'a> {
        self.history(name).into_iter().flat_map(|history| history.available(&self.removed))
    }

    /// The release with this version, even if it is yanked or late, or its key is removed.
    pub fn release(&self, name: &FullName, version: &Version) -> Option<&Arc<Release>> {
        self.history(name)?.of(version).min_by_key(|release| self.is_removed(&release.key))
    }

    /// Whether the publisher, or another owner of the name, has withdrawn this version.
    pub fn is_yanked(&self, name: &FullName, version: &Version) -> bool {
        self.history(name).is_some_and(|history| history.is_yanked(version, &self.removed))
    }

    /// Whether the removed `key` has yanked the release, and its removal has kept that yank.
    pub fn is_yank_kept(&self, release: &Release, key: &PeerId) -> bool {
        self.history(&release.name).is_some_and(|history| history.is_yank_kept(&release.version, key))
    }

    /// Whether the release was unknown when its publisher was removed from the owners of the name.
    ///
    /// Searching and resolving leave such a release out, until the publisher is an owner again.
    pub fn is_late(&self, release: &Release) -> bool {
        self.history(&release.name).is_some_and(|history| history.is_late(&release.version))
    }

    /// The [details](Record::details) that the key of a release has signed for its content.
    ///
    /// Those of a former owner only count if they were known at its removal.
    pub fn details(&self, release: &Release) -> Option<Vec<u8>> {
        let part = |number| self.details.get(&(release.key, release.id, number));
        let parts = (0..part(0)?.parts).map(|number| Some(&part(number)?.bytes[..]));
        let details = parts.collect::<Option<Vec<_>>>()?.concat();
        let former = self.history(&release.name).and_then(History::former);
        former.is_none_or(|former| former.had_details(release, &details)).then_some(details)
    }

    /// All releases in the order of their arrival, including those yanked or removed since. It only grows.
    pub fn log(&self) -> &[Arc<Release>] {
        &self.log
    }

    /// The conflicts in the order of their discovery. It only grows.
    pub fn conflicts(&self) -> &[Conflict] {
        &self.conflicts
    }

    /// Adds records that `author` has signed. Those that are known or not allowed change nothing.
    pub fn extend(&mut self, author: PeerId, records: impl IntoIterator<Item = Record>) {
        for record in records {
            self.apply(author, record);
        }
        self.refresh();
    }

    /// Adds a record. False if it is known or refused. [`refresh`](Self::refresh) must follow the last one.
    pub(super) fn apply(&mut self, author: PeerId, record: Record) -> bool {
        match (record, self.names.get(&author).cloned()) {
            (Record::Release(package, artifact), Some(publisher)) => {
                self.add(Arc::new(Release::new(publisher, author, package, artifact)))
            }
            (Record::Yank(package, version), Some(publisher)) => {
                // The release can come later, from another key of this publisher.
                self.history_mut(&FullName { publisher, package }).is_some_and(|history| history.yank(version, author))
            }
            (record @ (Record::Admit(..) | Record::Remove(_) | Record::KeptYanks(_) | Record::Stolen(_)), _)
                if self.check(author, &record) != Ok(true) =>
            {
                false
            }
            (Record::Admit(name, key), _) => {
                let rank = self.admissions.len();
                let admission = self.admissions.entry(name.clone()).or_insert(Admission { rank, keys: 0 });
                admission.keys = admission.keys.saturating_add(1);
                // Its names may have had no owner for a while.
                self.stale_publishers.extend((admission.rank < rank).then(|| name.clone()));
                self.names.insert(key, name).is_none()
            }
            (Record::Remove(key), _) => {
                if let Some(admission) = self.names.get(&key).and_then(|name| self.admissions.get_mut(name)) {
                    admission.keys = admission.keys.saturating_sub(1);
                }
                self.stale_publishers.extend(self.names.get(&key).cloned());
                self.removed.insert(key)
            }
            (Record::Owners(list), name) if author == self.owner || name.is_some() && list.time.is_some() => {
                self.stale_families.insert(list.package.folded());
                let family = self.families.entry(list.package.folded()).or_default();
                family.has_former |= list.former().next().is_some();
                family.lists.insert((list, author))
            }
            (Record::KeptYanks(KeptYanks { key, name, versions }), _) => {
                let Some(history) = self.history_mut(&name) else { return false };
                let mut is_new = false;
                for version in versions {
                    is_new |= history.keep_yank(version, key);
                }
                is_new
            }
            (Record::Stolen(key), _) => {
                for history in &mut self.histories {
                    history.void_kept_yanks(&key);
                }
                self.stale_publishers.extend(self.admissions.keys().cloned());
                self.stolen.insert(key)
            }
            (Record::Details(details), Some(_)) => {
                let place = (author, details.id, details.part);
                !self.details.contains_key(&place) && self.details.insert(place, details).is_none()
            }
            (_, None) | (Record::Owners(_), _) => false,
        }
    }

    /// Checks that `author` can sign a record. False if it would change nothing.
    pub(super) fn check(&self, author: PeerId, record: &Record) -> Result<bool, PublishError> {
        match record {
            Record::Release(package, artifact) => {
                let release = Release::new(self.publisher(author)?, author, package.clone(), *artifact);
                self.check_name(&release)?;
                match self.release(&release.name, &release.version) {
                    Some(known) if !known.installs_like(&release) => Err(PublishError::VersionTaken(known.to_string())),
                    known => Ok(known.is_none_or(|known| self.is_removed(&known.key))),
                }
            }
            Record::Yank(package, version) => {
                let name = FullName { publisher: self.publisher(author)?, package: package.clone() };
                let is_owner = self.owners(package).contains(&name.publisher);
                let of_other = || self.owned(package).into_iter().find(|known| is_owner && known.version == *version);
                let release = self.release(&name, version).or_else(of_other);
                let release = release.ok_or_else(|| match self.is_former_owner(&name) {
                    true => PublishError::FormerOwner(package.clone()),
                    false => PublishError::NotPublished(format!("{name}@{version}")),
                })?;
                if self.history(&name).is_some_and(|history| history.is_yanked_by(version, &author)) {
                    return Ok(false);
                } else if self.is_former_owner(&name) && !self.is_yanked(&release.name, version) {
                    return Err(PublishError::FormerOwner(package.clone()));
                }
                // A yank that another key has made is repeated, because that key may turn out to be stolen.
                Ok(!self.is_former_owner(&name))
            }
            Record::Owners(_) => Ok(true),
            Record::Details(details) => {
                self.publisher(author)?;
                Ok(!self.details.contains_key(&(author, details.id, details.part)))
            }
            _ if author != self.owner => Err(PublishError::NotOwner),
            Record::Admit(_, key) if self.is_removed(key) => Err(PublishError::Removed(*key)),
            Record::Admit(name, key) => match self.names.get(key) {
                Some(known) if known != name => Err(PublishError::AlreadyAdmitted(known.clone())),
                None if self.names.len() >= MAX_PUBLISHERS => Err(PublishError::TooManyPublishers),
                known => Ok(known.is_none()),
            },
            Record::Remove(key) | Record::Stolen(key) if *key == self.owner => Err(PublishError::IsOwner),
            Record::Remove(key) | Record::Stolen(key) if !self.names.contains_key(key) => {
                Err(PublishError::NotAdmitted(*key))
            }
            Record::Remove(key) => Ok(!self.is_removed(key)),
            Record::KeptYanks(KeptYanks { key, .. }) | Record::Stolen(key) => Ok(!self.stolen.contains(key)),
        }
    }

    /// Whether heads of this key count.
    pub(super) fn follows(&self, key: &PeerId) -> bool {
        *key == self.owner || self.name_of(key).is_some()
    }

    fn publisher(&self, key: PeerId) -> Result<Name, PublishError> {
        let error = if self.is_removed(&key) { PublishError::Removed } else { PublishError::NotAdmitted };
        self.name_of(&key).cloned().ok_or(error(key))
    }

    fn history(&self, name: &FullName) -> Option<&History> {
        self.histories.get(*self.places.get(&(name.package.clone(), Some(name.publisher.clone())))?)
    }

    fn add(&mut self, release: Arc<Release>) -> bool {
        let known = self.release(&release.name, &release.version).cloned();
        if let Some(kept) = known.clone().filter(|known| !known.installs_like(&release)) {
            let refused = self.refused.entry(release.key).or_default();
            if refused.len() < MAX_CONFLICTS && !refused.contains(&release) {
                refused.push(release.clone());
                self.conflicts.push(Conflict { kept, refused: release.clone() });
            }
            return false;
        } else if known.is_some() && self.history(&release.name).is_some_and(|history| history.has(&release)) {
            return false;
        }

        if let Some(history) = self.history_mut(&release.name) {
            history.insert(&release);
        }
        if known.is_none_or(|known| self.is_removed(&known.key)) {
            self.log.push(release);
        }
        true
    }

    fn history_mut(&mut self, name: &FullName) -> Option<&mut History> {
        let next = self.histories.len();
        let place = *self.places.entry((name.package.clone(), Some(name.publisher.clone()))).or_insert(next);
        let family = self.families.entry(name.package.folded()).or_default();
        if place == next {
            self.histories.push(History::default());
            family.packages.push((name.clone(), place));
        }
        self.stale_families.extend(family.is_shared().then(|| name.package.folded()));
        self.stale.insert(place);
        self.histories.get_mut(place)
    }

    /// Makes a search find each changed package by its newest release. Doing so for each record would be quadratic.
    pub(super) fn refresh(&mut self) {
        let publishers = mem::take(&mut self.stale_publishers);
        if !publishers.is_empty() {
            let places = self.places.iter().filter(|((_, name), _)| name.iter().any(|name| publishers.contains(name)));
            self.stale.extend(places.map(|(_, place)| *place));
            let shared = self.families.iter().filter(|(_, family)| family.is_shared());
            self.stale_families.extend(shared.map(|(name, _)| name.clone()));
        }
        for package in mem::take(&mut self.stale_families) {
            self.apply_owners(&package);
        }
        for place in mem::take(&mut self.stale) {
            let newest = self.histories.get(place).and_then(|history| newest(history.available(&self.removed)));
            self.words.set(place, newest.cloned());
        }
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kept, refused } = self;
        write!(f, "{kept} was published twice: kept {}, refused ", kept.id)?;
        match kept.id == refused.id {
            true => write!(f, "other dependencies or checksums")?,
            false => write!(f, "{}", refused.id)?,
        }
        write!(f, " from the key {}; publish a new version, and remove the key if it was stolen", refused.key)
    }
}
