//! The calls that find and fetch releases.

use std::{collections::BTreeMap, fmt::Display, future::pending, path::Path, time::Duration};

use futures_util::future::join_all;
use septa_driver::{
    content::{ContentError, FetchError},
    registry::{Need, Registry, Release, ResolveError, Spec},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Job, MAX_SUBSCRIPTIONS, choose_among, content_failure};
use crate::{
    failure::Failure,
    packages::{Entry, Event, Listed, Text, call::hex},
};

/// The age in days from which `get` mentions a publisher's head. Heads do not expire, so peers could hide newer ones.
const OLD_DAYS: u64 = 30;
/// Time after which a fetch also dials the registry's addresses, because a mirror need not be a neighbour.
const WIDEN_AFTER: Duration = Duration::from_secs(1);

impl Job<'_> {
    pub(super) async fn search(&self, query: &str) -> Result<Value, Failure> {
        let mut hits = Vec::new();
        for registry in self.current_registries().await? {
            hits.extend(registry.search(query).iter().map(|release| listed(&registry, release)));
        }
        Ok(json!({ "packages": hits }))
    }

    pub(super) async fn resolve(&self, specs: &[Text<Spec>]) -> Result<Value, Failure> {
        let (registries, mut wanted) = (self.current_registries().await?, BTreeMap::new());
        for Text(spec) in specs {
            let registry = source(&registries, spec)?;
            wanted.entry(registry.owner()).or_insert((registry, Vec::new())).1.push(spec.clone());
        }
        let mut entries = Vec::new();
        for (registry, specs) in wanted.into_values() {
            let releases = registry.resolve(&specs).map_err(unresolved)?;
            let named = |spec: &Spec| registry.find(spec).ok().map(|release| (release.name.clone(), release.major()));
            let named: Vec<_> = specs.iter().filter_map(named).collect();
            let mut publishers = BTreeMap::new();
            for release in &releases {
                let indirect = !named.contains(&(release.name.clone(), release.major()));
                entries.push(Entry { indirect, ..listed(registry, release).entry });
                publishers.insert(release.key, &release.name.publisher);
            }
            for (key, name) in publishers {
                if let Some(days @ OLD_DAYS..) = registry.age(&key).map(|age| age.as_secs() / 86_400) {
                    self.events.warn(format!("the latest news from {name} is {days} days old")).await;
                }
            }
        }
        Ok(json!({ "packages": entries }))
    }

    /// Saves a release as `path`, or checks that it is there.
    pub(super) async fn install(&self, entry: &Entry, path: &Path) -> Result<Value, Failure> {
        let (registry, files, id) = (self.service.registry(entry.registry)?, &self.service.files, entry.id.0);
        let release = registry.inspect(|catalogue| catalogue.release(&entry.name.0, &entry.version.0).cloned());
        for doubt in release.as_ref().map(|release| doubts(&registry, release, entry)).unwrap_or_default() {
            self.events.warn(doubt).await;
        }
        if path.symlink_metadata().is_ok() {
            if files.id_of(path).await.map_err(content_failure)? != id {
                let what = format!("{} differs from the published {entry}", path.display());
                return Err(Failure::new(what, "it was left as it is; move it away and try again"));
            }
            return Ok(json!({}));
        }
        let fetch = || {
            let fetch = match &release {
                Some(release) if release.id == id => registry.fetch(release),
                _ => files.fetch(id).max_size(entry.size),
            };
            fetch.patience(self.call.timeout).progress(|now| self.events.progress(entry, now.done, now.total))
        };
        let save = async {
            // The copy in the store is passed on even after the project is deleted.
            match fetch().keep().await {
                Ok(_) | Err(ContentError::NoRoom(_) | ContentError::DiskFull(_)) => fetch().save(path).await,
                Err(error) => Err(error),
            }
        };
        let widen = async {
            sleep(WIDEN_AFTER).await;
            let _ = self.service.dial(&registry).await;
            pending().await
        };
        tokio::select! {
            saved = save => saved.map(|_| json!({})).map_err(|error| not_fetched(entry, error)),
            never = widen => never,
        }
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

    async fn relay(&self, registry: &Registry, release: &Release) {
        if withdrawal(registry, release).is_none() {
            self.events.send(Event::Release(Box::new(listed(registry, release)))).await;
        }
    }
}

/// Returns the only registry that has the package. To prefer one would let its owner replace another's package.
fn source<'a>(registries: &'a [Registry], spec: &Spec) -> Result<&'a Registry, Failure> {
    let has_it = |registry: &&Registry| !matches!(registry.find(spec), Err(ResolveError::Unknown(_)));
    let sources: Vec<_> = registries.iter().filter(has_it).collect();
    match sources[..] {
        [] => Err(unresolved(ResolveError::Unknown(spec.to_string()))),
        [registry] => Ok(registry),
        _ => Err(Failure::new(format_args!("several registries have {spec}"), choose_among(sources))),
    }
}

fn withdrawal(registry: &Registry, release: &Release) -> Option<&'static str> {
    registry.inspect(|catalogue| {
        let removal = catalogue.is_removed(&release.key).then_some("comes from a key that was removed");
        removal.or(catalogue.is_yanked(&release.name, &release.version).then_some("was yanked"))
    })
}

/// Returns the reasons not to trust the release that a lock file names.
fn doubts(registry: &Registry, release: &Release, entry: &Entry) -> Vec<String> {
    let mismatch = (release.id != entry.id.0).then_some("has other content in the registry than in septa.lock");
    let conflicts = registry.conflicts().into_iter().filter(|conflict| *conflict.kept == *release);
    let doubts = mismatch.into_iter().chain(withdrawal(registry, release)).map(|doubt| format!("{release} {doubt}"));
    doubts.chain(conflicts.map(|conflict| conflict.to_string())).collect()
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
    Listed { entry, key: release.key, description: release.description.clone(), words: release.words.clone() }
}

pub(super) fn unresolved(error: ResolveError) -> Failure {
    Failure::explain(error, "septa search lists the packages")
}

pub(in crate::packages) fn not_fetched(entry: impl Display, error: ContentError) -> Failure {
    match error {
        ContentError::Fetch(FetchError::NoPeers | FetchError::NotFound | FetchError::Unanswered(..)) => Failure::new(
            format_args!("no reachable node has {entry}"),
            "ask its publisher to run septa node, or add a mirror with septa follow KEY ADDRESS",
        ),
        _ => Failure::explain(format_args!("cannot get {entry}: {error}"), "try again"),
    }
}
