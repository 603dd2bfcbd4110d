//! Chooses releases. The newest of a major fits every need for that major, so no solver is necessary.

use alloc::{collections::BTreeMap, format, string::ToString, sync::Arc, vec::Vec};

use semver::Version;

use super::Catalogue;
use crate::registry::{FullName, Major, Name, Need, Release, ResolveError, Spec};

impl Catalogue {
    /// Returns the newest release that fits `spec` and is not yanked.
    ///
    /// # Errors
    /// There is none, or `spec` names no publisher and several have the package.
    pub fn find(&self, spec: &Spec) -> Result<&Arc<Release>, ResolveError> {
        let named = self.named(&spec.package).filter(|(name, _)| spec.publisher.is_none() || **name == spec.publisher);
        // Yanked releases count here. Otherwise a yank would silently hand a short name to another publisher.
        let candidates = Vec::from_iter(named.filter_map(|(_, place)| {
            let history = self.histories.get(place)?;
            Some((&history.visible(&self.removed).next()?.name, history))
        }));
        match candidates[..] {
            [] => Err(ResolveError::Unknown(Spec { versions: None, ..spec.clone() }.to_string())),
            [(_, history)] => history.newest(&self.removed, |version| spec.accepts(version)).ok_or_else(|| {
                let newest = history.newest(&self.removed, |_| true).map(|release| release.version.to_string());
                ResolveError::NoVersion { spec: spec.to_string(), newest }
            }),
            _ => Err(ResolveError::Ambiguous(candidates.into_iter().map(|(name, _)| name.clone()).collect())),
        }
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
        let name = FullName { publisher: self.name_of(&need.key)?.clone(), package: need.package.clone() };
        self.history(&name)?.newest(&self.removed, |version| need.accepts(version))
    }

    /// Returns the releases for `specs`, followed by all that they depend on: one for each package and [`Major`].
    ///
    /// # Errors
    /// See [`ResolveError`].
    pub fn resolve(&self, specs: &[Spec]) -> Result<Vec<Arc<Release>>, ResolveError> {
        let mut walk = Walk::default();
        for spec in specs {
            walk.choose(self.find(spec)?, |version| spec.accepts(version))?;
        }
        for place in 0.. {
            let Some(release) = walk.order.get(place).copied() else { break };
            for need in &release.needs {
                let fitting = self.satisfy(need).ok_or_else(|| self.unmet(release, need))?;
                walk.choose(fitting, |version| need.accepts(version))?;
            }
        }
        Ok(walk.order.into_iter().cloned().collect())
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

/// The releases chosen so far. A choice is never revised, so cycles end.
#[derive(Default)]
struct Walk<'a> {
    order: Vec<&'a Arc<Release>>,
    chosen: BTreeMap<(&'a FullName, Major), &'a Release>,
}

impl<'a> Walk<'a> {
    fn choose(&mut self, release: &'a Arc<Release>, fits: impl Fn(&Version) -> bool) -> Result<(), ResolveError> {
        let chosen = self.chosen.entry((&release.name, release.major())).or_insert_with(|| {
            self.order.push(release);
            release
        });
        if fits(&chosen.version) { Ok(()) } else { Err(ResolveError::Clash(chosen.to_string(), release.to_string())) }
    }
}
