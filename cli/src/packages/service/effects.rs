//! Tells the user what a change of owners or keys has done to existing names and releases.

use std::collections::{BTreeMap, BTreeSet};

use septa_driver::registry::{Catalogue, Name, Registry, Release};

use super::Job;
use crate::short_list::named;

/// How `get` treats a release.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    Available,
    /// The name alone stands for the releases of other publishers.
    FullNameOnly,
    Yanked,
    Late,
    KeyRemoved,
}

/// The releases and owners of a registry at one time.
pub(super) struct Snapshot {
    /// In the order of the catalogue's log, which only grows.
    releases: Vec<(String, Standing)>,
    owners: BTreeMap<Name, Vec<Name>>,
    /// The releases that are not withdrawn, but have a dependency that no release fits.
    unresolvable: BTreeSet<String>,
}

impl Snapshot {
    pub(super) fn of(registry: &Registry) -> Self {
        registry.inspect(|catalogue| {
            let names = BTreeSet::from_iter(catalogue.log().iter().map(|release| &release.name.package));
            let bare = names.iter().filter_map(|name| catalogue.versions(&name.as_str().parse().ok()?).ok());
            let by_bare_name = BTreeSet::from_iter(bare.flatten().map(|release| (&release.name, &release.version)));
            let releases = catalogue.log().iter().map(|release| {
                let has_bare_name = by_bare_name.contains(&(&release.name, &release.version));
                (release.to_string(), standing(catalogue, release, has_bare_name))
            });
            let owners = names.iter().map(|name| ((*name).clone(), catalogue.owners(name)));
            Self { releases: releases.collect(), owners: owners.collect(), unresolvable: unresolvable(catalogue) }
        })
    }

    /// Returns a warning for each kind of change. Releases that have arrived meanwhile are no change.
    fn changes_of_releases(&self, after: &Self) -> Vec<String> {
        use Standing::{Available, FullNameOnly, KeyRemoved, Late, Yanked};

        let mut groups = BTreeMap::<_, BTreeSet<_>>::new();
        for ((release, old), (_, new)) in self.releases.iter().zip(&after.releases) {
            let effect = match (*old, *new) {
                (old, new) if old == new => continue,
                (Available, FullNameOnly) => "can now be found only by the full name",
                (_, Available | FullNameOnly) => "can now be chosen; an owner can yank what should stay withdrawn",
                (Available | FullNameOnly, Yanked) => {
                    "can no longer be chosen, because an earlier yank now counts; an owner can publish a new version"
                }
                (Available | FullNameOnly, Late) => "can no longer be chosen, because the publisher is a former owner",
                (Available | FullNameOnly, KeyRemoved) => "can no longer be chosen, because the key is removed",
                _ => continue,
            };
            groups.entry(effect).or_default().insert(release);
        }
        let changes = groups.into_iter().map(|(effect, releases)| format!("{} {effect}", named(releases.into_iter())));
        changes.chain(self.broken_dependents(after)).collect()
    }

    /// Returns a warning of the releases that have lost the last release that fits one of their dependencies.
    pub(super) fn broken_dependents(&self, after: &Self) -> Option<String> {
        let broken = Vec::from_iter(after.unresolvable.difference(&self.unresolvable));
        let effect = "can now be fetched only by a lock file, because no release fits a dependency";
        (!broken.is_empty()).then(|| format!("{} {effect}", named(broken.iter())))
    }

    fn changes_of_owners(&self, after: &Self) -> Option<String> {
        let list = |owners: &[Name]| match owners {
            [] => "no owner".to_owned(),
            _ => Vec::from_iter(owners.iter().map(Name::as_str)).join(" and "),
        };
        let changes = Vec::from_iter(self.owners.iter().filter_map(|(name, old)| {
            let new = after.owners.get(name).filter(|new| *new != old)?;
            Some(format!("{name} (from {} to {})", list(old), list(new)))
        }));
        (!changes.is_empty()).then(|| format!("the owners have changed for {}", named(changes.iter())))
    }
}

impl Job<'_> {
    /// Warns of the releases that `get` treats differently than `before`.
    pub(super) async fn report_releases(&self, registry: &Registry, before: &Snapshot) {
        for warning in before.changes_of_releases(&Snapshot::of(registry)) {
            self.events.warn(warning).await;
        }
    }

    /// Works like [`report_releases`](Self::report_releases), and first lists the names whose owners have changed.
    pub(super) async fn report_owners_and_releases(&self, registry: &Registry, before: &Snapshot) {
        let after = Snapshot::of(registry);
        for warning in before.changes_of_owners(&after).into_iter().chain(before.changes_of_releases(&after)) {
            self.events.warn(warning).await;
        }
    }
}

fn standing(catalogue: &Catalogue, release: &Release, has_bare_name: bool) -> Standing {
    if catalogue.is_removed(&release.key) {
        Standing::KeyRemoved
    } else if catalogue.is_late(release) {
        Standing::Late
    } else if catalogue.is_yanked(&release.name, &release.version) {
        Standing::Yanked
    } else if has_bare_name {
        Standing::Available
    } else {
        Standing::FullNameOnly
    }
}

fn unresolvable(catalogue: &Catalogue) -> BTreeSet<String> {
    let available = catalogue.log().iter().filter(|release| standing(catalogue, release, true) == Standing::Available);
    let broken = available.filter(|release| release.needs.iter().any(|need| catalogue.satisfy(need).is_none()));
    broken.map(ToString::to_string).collect()
}
