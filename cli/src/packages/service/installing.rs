//! The calls that put the releases of a lock file on the disk.

use std::{collections::BTreeMap, fmt::Display, fs, future::pending, io, path::Path, time::Duration};

use futures_util::future::join_all;
use septa_core::{Multiaddr, PeerId};
use septa_driver::{
    content::{ContentError, FetchError},
    registry::{Registry, Release},
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{task::spawn_blocking, time::sleep};

use super::{
    Job,
    withdrawn::{replacement, withdrawal},
};
use crate::{
    failure::Failure,
    packages::{
        Entry,
        differences::{Differences, named},
    },
    whole_file,
};

/// The advice for a copy that differs.
pub(crate) const REPAIR_HINT: &str = "to discard these changes, run: septa get --repair";
/// Time after which a fetch also dials the registry's addresses, because a mirror need not be a neighbour.
const WIDEN_AFTER: Duration = Duration::from_secs(1);

impl Job<'_> {
    /// Follows the registries of a lock file. One that cannot be reached is no failure: the files may be here.
    pub(super) async fn prepare(
        &self,
        registries: &BTreeMap<PeerId, Vec<Multiaddr>>,
        catches_up: bool,
    ) -> Result<Value, Failure> {
        let pending =
            Vec::from_iter(registries.iter().map(|(key, addresses)| self.prepare_one(*key, addresses, catches_up)));
        for failure in join_all(pending).await.into_iter().filter_map(Result::err) {
            self.events.warn(failure.to_string()).await;
        }
        Ok(json!({}))
    }

    async fn prepare_one(&self, key: PeerId, addresses: &[Multiaddr], catches_up: bool) -> Result<(), Failure> {
        if self.service.registry(key).is_err() {
            self.events.warn(format!("following the registry in septa.lock, until septa unfollow {key}")).await;
            return self.follow(key, addresses).await.map(drop);
        }
        let mut known = self.service.given_addresses(key).await;
        known.extend(Vec::from_iter(addresses.iter().filter(|address| !known.contains(address)).cloned()));
        let registry = self.service.follow(key, &known, None).await?;
        if catches_up {
            self.catch_up(&registry).await;
        }
        Ok(())
    }

    /// Saves a release as `path`, or checks that it is there. With `repairs`, it replaces a copy that differs.
    pub(super) async fn install(&self, entry: &Entry, path: &Path, repairs: bool) -> Result<Value, Failure> {
        let registry = self.service.registry(entry.registry)?;
        let release = registry.inspect(|catalogue| catalogue.release(&entry.name.0, &entry.version.0).cloned());
        for doubt in release
            .as_ref()
            .map(|release| doubts(&registry, release, entry, &self.option_for(&registry)))
            .unwrap_or_default()
        {
            self.events.warn(doubt).await;
        }
        if path.symlink_metadata().is_err() {
            return self.save(&registry, release.as_deref(), entry, path).await;
        } else if self.service.files.id_of(path).await.is_ok_and(|id| id == entry.id.0) {
            return Ok(json!({}));
        }

        let cannot_write = |error| whole_file::cannot_write(path, error);
        let scratch = TempDir::with_prefix_in(".septa-", path.parent().unwrap_or(path)).map_err(cannot_write)?;
        let (published, copy) = (scratch.path().join("published"), path.to_owned());
        if let Err(failure) = self.save(&registry, release.as_deref(), entry, &published).await {
            self.events.warn(format!("{} is not as it was published, and cannot be compared", path.display())).await;
            return Err(failure);
        }
        let compare = move || {
            let found = Differences::between(&published, &copy);
            if repairs {
                fs::rename(&copy, scratch.path().join("replaced"))?;
                fs::rename(&published, &copy)?;
                whole_file::sync_name(&copy)?;
                return Ok(found.unwrap_or_else(|_| Differences::everything()));
            }
            found
        };
        let found = spawn_blocking(compare).await.map_err(io::Error::from).and_then(|found| found);
        let Differences { changed, added } = found.map_err(cannot_write)?;

        let path = path.display();
        // Also before a failure, whose advice would delete these files.
        if !added.is_empty() {
            let what = if repairs { format!("repaired {path} by deleting") } else { format!("{path} also has") };
            self.events.warn(format!("{what} files that were not published: {}", named(&added))).await;
        }
        if repairs && !changed.is_empty() {
            self.events.warn(format!("repaired {path}: {}", named(&changed))).await;
        } else if !changed.is_empty() {
            let what = format!("{path} differs from the published {entry} in {}", named(&changed));
            return Err(Failure::new(what, REPAIR_HINT));
        }
        Ok(json!({}))
    }

    async fn save(
        &self,
        registry: &Registry,
        release: Option<&Release>,
        entry: &Entry,
        path: &Path,
    ) -> Result<Value, Failure> {
        let fetch = || {
            let fetch = match release {
                Some(release) if release.id == entry.id.0 => registry.fetch(release),
                _ => self.service.files.fetch(entry.id.0).max_size(entry.size),
            };
            fetch.idle_timeout(self.call.timeout).progress(|now| self.events.progress(entry, now.done, now.total))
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
            let _ = self.service.dial(registry).await;
            pending().await
        };
        tokio::select! {
            saved = save => saved.map(|_| json!({})).map_err(|error| not_fetched(entry, entry.registry, error)),
            never = widen => never,
        }
    }
}

/// Returns the reasons not to trust the release that a lock file names. `option` selects the registry.
fn doubts(registry: &Registry, release: &Release, entry: &Entry, option: &str) -> Vec<String> {
    let mismatch = (release.id != entry.id.0).then_some("has other content in the registry than in septa.lock");
    let conflicts = registry.conflicts().into_iter().filter(|conflict| *conflict.kept == *release);
    let withdrawn = withdrawal(registry, release).map(|why| match replacement(registry, release) {
        _ if entry.indirect => format!("{why}; another entry of septa.lock needs it, so update or delete that one"),
        Some(spec) => format!("{why}; to replace it, add {spec}{option} to this command"),
        None => format!("{why}; to go on without it, delete its entry in septa.lock and those that need it"),
    });
    let doubts = mismatch.map(str::to_owned).into_iter().chain(withdrawn).map(|doubt| format!("{release} {doubt}"));
    doubts.chain(conflicts.map(|conflict| conflict.to_string())).collect()
}

pub(in crate::packages) fn not_fetched(entry: impl Display, registry: PeerId, error: ContentError) -> Failure {
    let failure = match error {
        ContentError::Fetch(FetchError::NoPeers | FetchError::NotFound | FetchError::Unanswered(..)) => Failure::new(
            format_args!("no reachable node has {entry}"),
            format!("ask its publisher to run septa node, or add a mirror with septa follow {registry} ADDRESS"),
        ),
        _ => Failure::explain(format_args!("cannot get {entry}: {error}"), error.hint(), "try again"),
    };
    failure.with_code(error.classify())
}
