//! Explains why a release can no longer be chosen, and finds what can take its place.

use septa_driver::registry::{Catalogue, FullName, Registry, Release, Spec, Version};

use crate::packages::Text;

/// Returns why `get` does not choose the release, as the rest of a sentence about it.
pub(super) fn withdrawal(registry: &Registry, release: &Release) -> Option<&'static str> {
    registry.inspect(|catalogue| {
        let is_yanked = catalogue.is_yanked(&release.name, &release.version);
        removal(catalogue, release).or(is_yanked.then_some("was yanked"))
    })
}

/// Returns why the release is void. Unlike a yanked one, it is no longer among the versions of its package.
fn removal(catalogue: &Catalogue, release: &Release) -> Option<&'static str> {
    let removed = catalogue.is_removed(&release.key).then_some("comes from a key that was removed");
    removed.or(catalogue.is_late(release).then_some("was published after its publisher was removed as an owner"))
}

/// Returns the void releases in whose place a request for `spec` gets `chosen`.
pub(super) fn superseded(registry: &Registry, spec: &Spec, chosen: &Release) -> Vec<(Text<FullName>, Text<Version>)> {
    let is_meant = |release: &Release| {
        release.name.package == spec.package
            && spec.publisher.as_ref().is_none_or(|publisher| *publisher == release.name.publisher)
            && (spec.accepts(&release.version) || release.major() == chosen.major())
    };
    registry.inspect(|catalogue| {
        let meant = catalogue.log().iter().filter(|release| is_meant(release));
        // A new key of the publisher may have published the release again.
        let current = meant.filter_map(|release| catalogue.release(&release.name, &release.version));
        let void = current.filter(|release| removal(catalogue, release).is_some());
        void.map(|release| (Text(release.name.clone()), Text(release.version.clone()))).collect()
    })
}

/// Returns a request that can be met, and that replaces a withdrawn release in a lock file.
pub(super) fn replacement(registry: &Registry, release: &Release) -> Option<Spec> {
    let (name, major) = (&release.name, release.major());
    let bare: Spec = name.package.as_str().parse().ok()?;
    registry.inspect(|catalogue| {
        let is_void = removal(catalogue, release).is_some();
        let is_shared = catalogue.versions(&bare).is_ok_and(|all| all.iter().any(|known| known.name == *name));
        let requests = [
            (is_void || is_shared).then(|| format!("{bare}@{major}")),
            Some(format!("{name}@{major}")),
            is_void.then(|| bare.to_string()),
        ];
        let mut specs = requests.into_iter().flatten().filter_map(|request| request.parse::<Spec>().ok());
        specs.find(|spec| catalogue.resolve(std::slice::from_ref(spec)).is_ok())
    })
}

/// Explains the unmet dependency `need` of the release `by`, both as `ResolveError::Unmet` has them.
///
/// Also returns a package whose versions can be listed: the needed one if possible.
pub(super) fn unmet(catalogue: &Catalogue, by: &str, need: &str) -> Option<(String, Spec)> {
    let dependent = catalogue.log().iter().rfind(|release| release.to_string() == by)?;
    let (publisher, wanted) = need.split_once('/')?;
    let stated = dependent.needs.iter().find(|it| {
        format!("{}@{}", it.package, it.at_least) == wanted
            && catalogue.name_of(&it.key).is_none_or(|name| name.as_str() == publisher)
    })?;

    let fitting = catalogue.log().iter().filter(|release| {
        release.name.publisher.as_str() == publisher
            && release.name.package == stated.package
            && stated.accepts(&release.version)
    });
    let cause = match fitting.max_by_key(|release| &release.version) {
        _ if catalogue.is_removed(&stated.key) => format!("the key of {publisher} that it relies on was removed"),
        Some(newest) => format!("{newest} {}", removal(catalogue, newest).unwrap_or("is yanked")),
        None => "none has arrived yet".to_owned(),
    };

    let names = [format!("{publisher}/{}", stated.package), stated.package.to_string(), dependent.name.to_string()];
    let listed = names.iter().filter_map(|name| name.parse().ok()).find(|spec| catalogue.versions(spec).is_ok())?;
    Some((format!("{by} needs {need} or a compatible later release, but {cause}"), listed))
}
