//! Decides who owns the name of a package, and whose releases the name alone stands for.
//!
//! The result depends only on the set of known records, so all followers reach the same.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::ToString,
    sync::Arc,
    vec,
    vec::Vec,
};

use semver::Version;
use septa_core::PeerId;

use super::{Catalogue, History};
use crate::registry::{FullName, Name, Owners, PublishError, Release, record::Member};

/// The packages whose names differ only in `-` and `_`, of all publishers. People and cargo confuse such names.
#[derive(Default, Debug)]
pub(super) struct Family {
    /// Each package with the place of its history.
    pub(super) packages: Vec<(FullName, usize)>,
    /// Each list of owners with the key that has signed it.
    pub(super) lists: BTreeSet<(Owners, PeerId)>,
}

impl Catalogue {
    /// The publishers that can publish a package of this name. Empty if any publisher can.
    ///
    /// Names that differ only in `-` and `_` have the same owners.
    pub fn owners(&self, package: &Name) -> Vec<Name> {
        let members = self.members(package);
        members.into_iter().filter(|member| self.is_active(member)).map(|member| member.name).collect()
    }

    /// The crates that cargo gets for this name, including yanked ones, the highest version first.
    ///
    /// These are the owners' crates. If the owners have none, a publisher from before owners existed keeps the name.
    pub fn crates(&self, package: &Name) -> Vec<&Arc<Release>> {
        let crates_of = |members: &[Member]| {
            Vec::from_iter(self.releases_of(members, package).into_iter().filter(|release| release.is_crate()))
        };
        let owned = crates_of(&self.members(package));
        if !owned.is_empty() {
            return owned;
        }
        let fits = |release: &Release| release.name.package == *package && release.is_crate();
        crates_of(&self.presumed(package, |release| fits(release) && self.predates_owners(&release.name)))
    }

    /// The releases of the owners, if the name has a list of them.
    pub(super) fn owned(&self, package: &Name) -> Vec<&Arc<Release>> {
        self.list(package).map(|list| self.releases_of(&list.members, package)).unwrap_or_default()
    }

    /// Checks that the publisher of a new release can use its name and version.
    pub(super) fn check_name(&self, release: &Release) -> Result<(), PublishError> {
        let FullName { publisher, package } = &release.name;
        let owners = self.owners(&release.name.package);
        if owners.is_empty() || owners.contains(publisher) {
            let is_rival = |known: &&Arc<Release>| known.version == release.version && known.name != release.name;
            let rival = self.owned(package).into_iter().find(is_rival);
            return rival.map_or(Ok(()), |rival| Err(PublishError::PublishedByOther(rival.to_string())));
        }

        // A full name still finds such a package, but cargo has no full names.
        let is_reachable = !release.is_crate() || self.crates(package).iter().any(|known| known.name == release.name);
        let is_allowed = is_reachable && self.predates_owners(&release.name);
        is_allowed.then_some(()).ok_or(PublishError::NameTaken(package.clone(), owners))
    }

    /// Returns the list with which `author` takes a name, unless the name has an owner or several publishers.
    pub(in crate::registry) fn claim(&self, author: PeerId, package: &Name, time: Option<u64>) -> Option<Owners> {
        let name = self.name_of(&author)?;
        let is_free = match self.list(package) {
            Some(list) => self.is_orphaned(list),
            None => self.visible(package).all(|(release, _)| release.name.publisher == *name),
        };
        is_free.then(|| self.next_list(package, Member::owner(name), time))
    }

    /// Returns the list with which `author` adds or removes an owner. `None` if that would change nothing.
    pub(in crate::registry) fn change_owner(
        &self,
        author: PeerId,
        name: &FullName,
        is_owner: bool,
        time: u64,
    ) -> Result<Option<Owners>, PublishError> {
        let FullName { publisher, package } = name;
        let owners = self.owners(&name.package);
        let is_listed = self.members(package).contains(&Member::owner(publisher));

        if self.family(package).is_none() {
            return Err(PublishError::NotPublished(package.to_string()));
        } else if author != self.owner && !owners.contains(&self.publisher(author)?) {
            return Err(PublishError::NameTaken(package.clone(), owners));
        } else if !is_listed && !self.is_active(&Member::owner(publisher)) {
            return Err(PublishError::UnknownPublisher(publisher.clone()));
        } else if !is_owner && owners == [publisher.clone()] {
            return Err(PublishError::LastOwner(publisher.clone()));
        } else if is_listed == is_owner && (!is_owner || self.list(package).is_some()) {
            return Ok(None);
        }

        let own = self.visible(package).filter(|(release, _)| release.name.publisher == *publisher);
        let highest = own.map(|(release, _)| &release.version).max().cloned().unwrap_or(Version::new(0, 0, 0));
        let member = Member { name: publisher.clone(), until: (!is_owner).then_some(highest) };
        Ok(Some(self.next_list(package, member, (author != self.owner).then_some(time))))
    }

    /// Returns a ruling for each name whose owners are clear, but have none yet.
    pub(in crate::registry) fn confirmations(&self) -> impl Iterator<Item = Owners> {
        self.families.keys().filter_map(|package| match self.list(package) {
            Some(list) => list.time.map(|_| Owners { time: None, ..list.clone() }),
            None => self.claim(self.visible(package).next()?.0.key, package, None),
        })
    }

    /// Lets the yank of one owner withdraw the release of another.
    pub(super) fn share_yanks(&mut self, package: &Name) {
        let members = BTreeSet::from_iter(self.members(package).into_iter().map(|member| member.name));
        let packages = self.family(package).map(|family| family.packages.clone()).unwrap_or_default();
        let mut yanked = BTreeMap::<_, BTreeSet<_>>::new();
        for (name, place) in packages.iter().filter(|(name, _)| members.contains(&name.publisher)) {
            let versions = self.histories.get(*place).into_iter().flat_map(|all| all.yanks_of_others(&self.removed));
            yanked.entry(&name.package).or_default().extend(versions.cloned());
        }
        for (name, place) in &packages {
            let versions = yanked.get(&name.package).filter(|_| members.contains(&name.publisher));
            if let Some(history) = self.histories.get_mut(*place) {
                history.yanked_by_others = versions.cloned().unwrap_or_default();
                self.stale.insert(*place);
            }
        }
    }

    fn family(&self, package: &Name) -> Option<&Family> {
        self.families.get(&package.folded())
    }

    /// The current list of owners. Of the lists for one step, a ruling counts, or else the earliest of an owner.
    fn list(&self, package: &Name) -> Option<&Owners> {
        self.family(package)?.lists.iter().fold(None, |last: Option<&Owners>, (next, key)| {
            let step = last.map_or(0, |last| last.step.saturating_add(1));
            let can_change =
                |name| last.is_none_or(|last| last.members.contains(&Member::owner(name)) || self.is_orphaned(last));
            let counts = match next.time {
                None => next.step >= step,
                // Skipping steps would let a former owner outbid every later list.
                Some(_) => next.step == step && self.name_of(key).is_some_and(can_change),
            };
            if counts { Some(next) } else { last }
        })
    }

    fn next_list(&self, package: &Name, member: Member, time: Option<u64>) -> Owners {
        let mut members = self.members(package);
        match members.iter_mut().find(|known| known.name == member.name) {
            Some(known) => *known = member,
            None => members.push(member),
        }
        let step = self.list(package).map_or(0, |last| last.step.saturating_add(1));
        Owners { step, time, members, package: package.folded() }
    }

    fn members(&self, package: &Name) -> Vec<Member> {
        self.list(package).map_or_else(|| self.presumed(package, |_| true), |list| list.members.clone())
    }

    /// Chooses among publishers whose records show no order: the first admitted that has not yanked everything.
    fn presumed(&self, package: &Name, fits: impl Fn(&Release) -> bool) -> Vec<Member> {
        let first = self.visible(package).filter(|(release, _)| fits(release)).min_by_key(|(release, history)| {
            let rank = self.admissions.get(&release.name.publisher).map(|admission| admission.rank);
            (!history.has_own_available(&self.removed), rank)
        });
        first.map_or(vec![], |(release, _)| vec![Member::owner(&release.name.publisher)])
    }

    /// The highest release of each package of a family, with its history.
    fn visible(&self, package: &Name) -> impl Iterator<Item = (&Arc<Release>, &History)> {
        let places = self.family(package).into_iter().flat_map(|family| &family.packages);
        let histories = places.filter_map(|(_, place)| self.histories.get(*place));
        histories.filter_map(|history| Some((history.visible(&self.removed).next()?, history)))
    }

    /// The highest version first. If two members have published one version, a current owner's counts, and
    /// then the earlier member's. So handing a name over undoes a mistaken release.
    fn releases_of(&self, members: &[Member], package: &Name) -> Vec<&Arc<Release>> {
        let mut releases = BTreeMap::new();
        let (current, former): (Vec<_>, Vec<_>) = members.iter().partition(|member| member.until.is_none());
        for Member { name, until } in current.into_iter().chain(former) {
            let history = self.history(&FullName { publisher: name.clone(), package: package.clone() });
            for release in history.into_iter().flat_map(|history| history.visible(&self.removed)) {
                if until.as_ref().is_none_or(|until| release.version <= *until) {
                    releases.entry(&release.version).or_insert(release);
                }
            }
        }
        releases.into_values().rev().collect()
    }

    /// Whether the package exists, although its publisher has neither claimed the name nor been given it.
    fn predates_owners(&self, name: &FullName) -> bool {
        let mut lists = self.family(&name.package).into_iter().flat_map(|family| &family.lists);
        let has_claimed = lists.any(|(list, key)| list.time.is_some() && self.names.get(key) == Some(&name.publisher));
        let mut members = self.list(&name.package).into_iter().flat_map(|list| &list.members);
        self.history(name).is_some() && !has_claimed && !members.any(|member| member.name == name.publisher)
    }

    fn is_orphaned(&self, list: &Owners) -> bool {
        !list.members.iter().any(|member| self.is_active(member))
    }

    fn is_active(&self, member: &Member) -> bool {
        member.until.is_none() && self.admissions.get(&member.name).is_some_and(|admission| admission.keys > 0)
    }
}
