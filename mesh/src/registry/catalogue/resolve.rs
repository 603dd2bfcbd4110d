//! Chooses releases. The newest of a major fits every need for that major, so no solver is necessary.
//!
//! A release whose dependencies do not fit is excluded, and the choice begins again.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    string::ToString,
    sync::Arc,
    vec::Vec,
};

use semver::Version;

use super::{Catalogue, history::newest};
use crate::registry::{FullName, Major, Name, Need, Release, ResolveError, Spec};

/// Number of releases examined after which no further older release is tried. Stops a publisher of many broken
/// releases from keeping the node busy.
pub(in crate::registry) const MAX_EXAMINED: usize = 1_000_000;

impl Catalogue {
    /// Returns all releases that the name in `spec` stands for, including yanked ones, the highest version first.
    ///
    /// Without a publisher, these are the releases of the name's [owners](Self::owners).
    ///
    /// # Errors
    /// There is none, or `spec` names no publisher and several have had the package since before names had owners.
    pub fn versions(&self, spec: &Spec) -> Result<Vec<&Arc<Release>>, ResolveError> {
        let owned = if spec.publisher.is_none() { self.owned(&spec.package) } else { Vec::new() };
        if !owned.is_empty() {
            return Ok(owned);
        }
        let named = self.named(&spec.package).filter(|(name, _)| spec.publisher.is_none() || **name == spec.publisher);
        // Yanked releases count here. Otherwise a yank would silently hand a short name to another publisher.
        let candidates = Vec::from_iter(named.filter_map(|(_, place)| {
            let history = self.histories.get(place)?;
            Some((&history.visible(&self.removed).next()?.name, history))
        }));
        match candidates[..] {
            [] => Err(ResolveError::Unknown(Spec { versions: None, ..spec.clone() }.to_string())),
            [(_, history)] => Ok(history.visible(&self.removed).collect()),
            _ => Err(ResolveError::Ambiguous(candidates.into_iter().map(|(name, _)| name.clone()).collect())),
        }
    }

    /// Returns the newest release that fits `spec` and is not yanked.
    ///
    /// # Errors
    /// There is none, or as for [`versions`](Self::versions).
    pub fn find(&self, spec: &Spec) -> Result<&Arc<Release>, ResolveError> {
        let available = self.available(spec)?;
        newest(available.iter().copied().filter(|release| spec.accepts(&release.version))).ok_or_else(|| {
            let newest = newest(available.into_iter()).map(|release| release.version.to_string());
            ResolveError::NoVersion { spec: spec.to_string(), newest }
        })
    }

    /// Turns `spec` into a dependency for a new release. Without a version it needs at least the newest release.
    ///
    /// # Errors
    /// As for [`find`](Self::find), or `spec` is exact.
    pub fn need(&self, spec: &Spec) -> Result<Need, ResolveError> {
        if spec.versions.as_ref().is_some_and(|versions| versions.op == semver::Op::Exact) {
            return Err(ResolveError::Pinned);
        }
        let release = self.find(spec)?;
        let stated = spec.versions.as_ref().map(|stated| Version {
            pre: stated.pre.clone(),
            ..Version::new(stated.major, stated.minor.unwrap_or(0), stated.patch.unwrap_or(0))
        });
        // `@0` names no major.
        let at_least = stated.filter(|v| Major::of(v) == release.major()).unwrap_or_else(|| release.version.clone());
        Ok(Need { key: release.key, package: spec.package.clone(), at_least })
    }

    /// Returns the newest release that fits `need` and is not yanked.
    pub fn satisfy(&self, need: &Need) -> Option<&Arc<Release>> {
        newest(self.candidates(need).filter(|release| need.accepts(&release.version)))
    }

    /// Returns the releases for `specs`, followed by all that they depend on: one for each package and [`Major`].
    ///
    /// If the dependencies of a release cannot be met, an older release takes its place.
    ///
    /// # Errors
    /// See [`ResolveError`]. The error is that of the newest releases.
    pub fn resolve(&self, specs: &[Spec]) -> Result<Vec<Arc<Release>>, ResolveError> {
        let roots = specs.iter().map(|spec| self.find(spec).and(self.available(spec)).map(|all| (spec, all)));
        let roots = roots.collect::<Result<Vec<_>, _>>()?;
        let mut walk = Walk::default();
        let Err(Dead { error, mut culprit }) = self.walk(&roots, &mut walk) else { return Ok(walk.releases()) };

        while let Some(release) = culprit.filter(|_| walk.examined < MAX_EXAMINED) {
            walk.excluded.insert((&release.name, &release.version));
            match self.walk(&roots, &mut walk) {
                Ok(()) => return Ok(walk.releases()),
                Err(dead) => culprit = dead.culprit,
            }
        }
        Err(error)
    }

    fn walk<'a>(&'a self, roots: &[(&Spec, Vec<&'a Arc<Release>>)], walk: &mut Walk<'a>) -> Result<(), Dead<'a>> {
        walk.order = Vec::new();
        walk.chosen = BTreeMap::new();
        for (spec, available) in roots {
            let missing = || Dead { error: ResolveError::Unknown(spec.to_string()), culprit: None };
            walk.choose(available.iter().copied(), |version| spec.accepts(version), None).ok_or_else(missing)??;
        }

        for place in 0.. {
            let Some(release) = walk.order.get(place).copied() else { break };
            for need in &release.needs {
                let unmet = || Dead { error: self.unmet(release, need), culprit: Some(release) };
                walk.choose(self.candidates(need), |version| need.accepts(version), Some(release))
                    .ok_or_else(unmet)??;
            }
        }
        Ok(())
    }

    fn available(&self, spec: &Spec) -> Result<Vec<&Arc<Release>>, ResolveError> {
        Ok(self.versions(spec)?.into_iter().filter(|known| !self.is_yanked(&known.name, &known.version)).collect())
    }

    fn candidates<'a>(&'a self, need: &Need) -> impl Iterator<Item = &'a Arc<Release>> + use<'a> {
        let name =
            self.name_of(&need.key).map(|name| FullName { publisher: name.clone(), package: need.package.clone() });
        name.into_iter().flat_map(|name| self.releases(&name))
    }

    /// The publishers that have a package of this name, each with the place of its history.
    pub(super) fn named(&self, package: &Name) -> impl Iterator<Item = (&Option<Name>, usize)> {
        let following = self.places.range((package.clone(), None)..);
        following.map_while(move |((name, publisher), place)| (name == package).then_some((publisher, *place)))
    }

    fn unmet(&self, by: &Release, need: &Need) -> ResolveError {
        let publisher = self.names.get(&need.key).map_or_else(|| need.key.to_string(), ToString::to_string);
        ResolveError::Unmet { by: by.to_string(), need: format!("{publisher}/{}@{}", need.package, need.at_least) }
    }
}

/// The state of a resolution. Within one walk a choice is never revised, so cycles end.
#[derive(Default)]
struct Walk<'a> {
    order: Vec<&'a Arc<Release>>,
    /// Each choice, and whether the user has asked for it.
    chosen: BTreeMap<(&'a FullName, Major), (&'a Release, bool)>,
    excluded: BTreeSet<(&'a FullName, &'a Version)>,
    examined: usize,
}

/// The end of a walk that has failed.
struct Dead<'a> {
    error: ResolveError,
    /// The release without which another walk can succeed.
    culprit: Option<&'a Release>,
}

impl<'a> Walk<'a> {
    /// Chooses among `candidates` for the release `by`, or else for the user. `None` if none fits.
    fn choose(
        &mut self,
        candidates: impl Iterator<Item = &'a Arc<Release>>,
        fits: impl Fn(&Version) -> bool,
        by: Option<&'a Release>,
    ) -> Option<Result<(), Dead<'a>>> {
        let release = newest(candidates.filter(|release| {
            self.examined = self.examined.saturating_add(1);
            fits(&release.version) && !self.excluded.contains(&(&release.name, &release.version))
        }))?;
        let (chosen, is_asked) = *self.chosen.entry((&release.name, release.major())).or_insert_with(|| {
            self.order.push(release);
            (release, by.is_none())
        });
        if fits(&chosen.version) {
            return Some(Ok(()));
        }
        // A pre-release fits few needs, so it gives way, unless the user has asked for it.
        let culprit = if is_asked || chosen.version.pre.is_empty() { by } else { Some(chosen) };
        Some(Err(Dead { error: ResolveError::Clash(chosen.to_string(), release.to_string()), culprit }))
    }

    fn releases(self) -> Vec<Arc<Release>> {
        self.order.into_iter().cloned().collect()
    }
}
