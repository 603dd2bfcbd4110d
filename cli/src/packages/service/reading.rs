//! The calls that find releases.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    sync::Arc,
};

use futures_util::future::join_all;
use septa_driver::registry::{Filter, Label, Need, Registry, Release, ResolveError, Spec};
use serde_json::{Value, json};

use super::{
    Job, MAX_SUBSCRIPTIONS, choose_among,
    withdrawn::{self, withdrawal},
};
use crate::{
    failure::Failure,
    packages::{Entry, Event, Listed, Text, call::hex},
};

/// The age in days from which `get` mentions a publisher's head. Heads do not expire, so peers could hide newer ones.
const OLD_DAYS: u64 = 30;

impl Job<'_> {
    pub(super) async fn search(
        &self,
        query: &str,
        categories: &[Text<Label>],
        tags: &[Text<Label>],
    ) -> Result<Value, Failure> {
        let filter = categories.iter().fold(Filter::default(), |filter, category| filter.category(category.0.clone()));
        let filter = tags.iter().fold(filter, |filter, tag| filter.tag(tag.0.clone()));
        let mut hits = Vec::new();
        for registry in self.current_registries().await? {
            hits.extend(registry.search_filtered(query, &filter).iter().map(|release| listed(&registry, release)));
        }
        Ok(json!({ "packages": hits }))
    }

    pub(super) async fn versions(&self, spec: &Spec) -> Result<Value, Failure> {
        let registries = self.current_registries().await?;
        let registry = source(&registries, spec)?;
        let all = versions(registry, spec).map_err(|error| self.unresolved(registry, error))?;
        let fitting = all.iter().filter(|release| spec.accepts(&release.version)).map(|release| {
            let mut listed = json!(listed(registry, release));
            listed["yanked"] = withdrawal(registry, release).is_some().into();
            listed
        });
        Ok(json!({ "packages": fitting.collect::<Value>() }))
    }

    pub(super) async fn resolve(&self, specs: &[Text<Spec>]) -> Result<Value, Failure> {
        let (registries, mut wanted) = (self.current_registries().await?, BTreeMap::new());
        for Text(spec) in specs {
            let registry = source(&registries, spec)?;
            wanted.entry(registry.owner()).or_insert((registry, Vec::new())).1.push(spec.clone());
        }
        let (mut entries, mut shared, mut addresses) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
        let mut superseded = Vec::new();
        for (key, (registry, specs)) in wanted {
            let unresolved = |error| self.unresolved(registry, error);
            let releases = registry.resolve(&specs).map_err(unresolved)?;
            let mut named = Vec::new();
            for spec in &specs {
                let all = versions(registry, spec).map_err(unresolved)?;
                shared.extend(all.iter().map(|release| release.name.to_string()));
                // The releases that were asked for come first.
                let is_asked = |release: &&Arc<Release>| spec.accepts(&release.version) && all.contains(release);
                let chosen = Vec::from_iter(releases.iter().take(specs.len()).filter(is_asked));
                if let Some(newest) = registry.find(spec).ok().filter(|newest| !chosen.contains(&newest)) {
                    self.events.warn(format!("{newest} is passed over, because its dependencies do not fit")).await;
                }
                superseded.extend(chosen.iter().flat_map(|release| withdrawn::superseded(registry, spec, release)));
                named.extend(chosen);
            }
            // The addresses of each member would change the lock file all the time.
            let known = match key == registry.key() {
                true => self.service.all_addresses(key).await,
                false => self.service.given_addresses(key).await,
            };
            addresses.insert(key, if known.is_empty() { self.service.options.seeds.clone() } else { known });
            let mut publishers = BTreeMap::new();
            for release in &releases {
                let indirect = !named.contains(&release);
                entries.push(Entry { indirect, ..listed(registry, release).entry });
                publishers.insert(release.key, &release.name.publisher);
            }
            for (key, name) in publishers {
                if let Some(days @ OLD_DAYS..) = registry.age(&key).map(|age| age.as_secs() / 86_400) {
                    self.events.warn(format!("the latest news from {name} is {days} days old")).await;
                }
            }
        }
        Ok(json!({ "packages": entries, "shared": shared, "superseded": superseded, "addresses": addresses }))
    }

    /// Sends all known releases and then each new one. The command drops repeats, so it misses none between two nodes.
    pub(super) async fn subscribe(&self) -> Result<Value, Failure> {
        let _place = self.service.subscriptions.try_acquire().map_err(|_| {
            Failure::new(format_args!("the node already has {MAX_SUBSCRIPTIONS} subscriptions"), "end one of them")
        })?;
        let mut changes = self.service.registries.subscribe();
        loop {
            let mut relays = Vec::new();
            for registry in self.registries()? {
                let news = registry.subscribe();
                for release in registry.inspect(|catalogue| catalogue.log().to_vec()) {
                    self.relay(&registry, &release).await;
                }
                relays.push(async move {
                    self.catch_up(&registry).await;
                    while let Some(release) = news.next().await {
                        self.relay(&registry, &release).await;
                    }
                    pending::<()>().await;
                });
            }
            self.events.send(Event::Subscribed).await;
            tokio::select! {
                _ = changes.changed() => {}
                _ = join_all(relays) => {}
            }
        }
    }

    pub(super) fn unresolved(&self, registry: &Registry, error: ResolveError) -> Failure {
        let option = self.option_for(registry);
        if let ResolveError::Unmet { by, need } = &error
            && let Some((what, listed)) = registry.inspect(|catalogue| withdrawn::unmet(catalogue, by, need))
        {
            return Failure::new(what, format!("see septa versions {listed}{option}")).with_code(error.classify());
        }
        unresolved(error, &option)
    }

    async fn relay(&self, registry: &Registry, release: &Release) {
        if withdrawal(registry, release).is_none() {
            self.events.send(Event::Release(Box::new(listed(registry, release)))).await;
        }
    }
}

/// Returns the only registry that has the package. To prefer one would let its owner replace another's package.
pub(super) fn source<'a>(registries: &'a [Registry], spec: &Spec) -> Result<&'a Registry, Failure> {
    let has_it = |registry: &&Registry| !matches!(registry.find(spec), Err(ResolveError::Unknown(_)));
    let sources: Vec<_> = registries.iter().filter(has_it).collect();
    match sources[..] {
        [] => Err(unresolved(ResolveError::Unknown(spec.to_string()), "")),
        [registry] => Ok(registry),
        _ => Err(Failure::new(format_args!("several registries have {spec}"), choose_among(sources))
            .with_code(("ambiguous", false))),
    }
}

fn versions(registry: &Registry, spec: &Spec) -> Result<Vec<Arc<Release>>, ResolveError> {
    registry.inspect(|catalogue| Ok(catalogue.versions(spec)?.into_iter().cloned().collect()))
}

pub(super) fn listed(registry: &Registry, release: &Release) -> Listed {
    let spec = |need: &Need| {
        let publisher = registry.inspect(|catalogue| catalogue.name_of(&need.key).cloned());
        let mut spec: Spec = format!("{}@{}", need.package, need.at_least).parse().ok()?;
        spec.publisher = publisher;
        Some(Text(spec))
    };
    let entry = Entry {
        name: Text(release.name.clone()),
        version: Text(release.version.clone()),
        registry: registry.owner(),
        id: Text(release.id),
        size: release.size,
        sha256: hex(&release.sha256),
        needs: release.needs.iter().filter_map(spec).collect(),
        indirect: false,
    };
    Listed {
        entry,
        key: release.key,
        description: release.description.clone(),
        words: release.words.iter().filter(|word| !Label::is_in(word)).cloned().collect(),
        categories: release.categories().map(str::to_owned).collect(),
        tags: release.tags().map(str::to_owned).collect(),
    }
}

/// `option` selects the registry in the command that the failure recommends.
fn unresolved(error: ResolveError, option: &str) -> Failure {
    let failure = match &error {
        ResolveError::NoVersion { spec: wanted, .. } | ResolveError::Unmet { by: wanted, .. } => {
            let name = wanted.split('@').next().unwrap_or(wanted);
            Failure::new(&error, format!("see septa versions {name}{option}"))
        }
        ResolveError::Clash(..) => Failure::new(&error, "ask for other versions, or leave out the '='"),
        _ => Failure::explain(&error, error.hint(), "septa search lists the packages"),
    };
    failure.with_code(error.classify())
}
