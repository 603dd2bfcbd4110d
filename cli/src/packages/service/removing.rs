//! The calls that change the owners of a name or remove a key, and what they do to existing releases.

use std::collections::BTreeSet;

use septa_core::PeerId;
use septa_driver::registry::{FullName, Name, PublishError, Registry, RegistryError};
use serde_json::{Value, json};

use super::{Job, reading::source};
use crate::{failure::Failure, packages::Text};

/// Maximum number of releases that a warning names.
const MAX_NAMED: usize = 10;

impl Job<'_> {
    pub(super) async fn owners(&self, package: &Name, changes: &[(Text<Name>, bool)]) -> Result<Value, Failure> {
        let all = self.current_registries().await?;
        // `source` would not find another spelling of the name.
        let has_owners = |registry: &&Registry| registry.inspect(|catalogue| !catalogue.owners(package).is_empty());
        let registry = match Vec::from_iter(all.iter().filter(has_owners))[..] {
            [registry] => registry,
            _ => source(&all, &package.as_str().parse().map_err(Failure::bug)?)?,
        };
        let mut response = match changes {
            [] => json!({ "registry": registry.owner() }),
            _ => self.change_owners(registry, package, changes).await?,
        };
        response["owners"] = registry.inspect(|all| all.owners(package).iter().map(ToString::to_string).collect());
        Ok(response)
    }

    async fn change_owners(
        &self,
        registry: &Registry,
        package: &Name,
        changes: &[(Text<Name>, bool)],
    ) -> Result<Value, Failure> {
        let before = available(registry);
        for (Text(publisher), is_owner) in changes {
            let name = FullName { publisher: publisher.clone(), package: package.clone() };
            registry.set_owner(&name, *is_owner).await.map_err(|error| match error {
                RegistryError::Refused(PublishError::NameTaken(..) | PublishError::NotAdmitted(_)) => {
                    let mut command = format!("septa owner {package}");
                    for (publisher, is_owner) in changes {
                        command += &format!(" --{} {publisher}", if *is_owner { "add" } else { "remove" });
                    }
                    let option = self.option_for(registry);
                    let hint = format!("ask an owner of it or of the registry to run: {command}{option}");
                    Failure::new(&error, hint).with_code(error.classify())
                }
                error => error.into(),
            })?;
        }
        self.report_returned(registry, &before).await;
        Ok(self.announce(registry).await)
    }

    pub(super) async fn remove(&self, key: PeerId, is_stolen: bool) -> Result<Value, Failure> {
        self.ensure_owner()?;
        let registry = self.own_registry().await?;
        let before = available(&registry);
        if is_stolen {
            registry.remove_stolen(key).await?;
        } else {
            registry.remove(key).await?;
        }

        self.report_returned(&registry, &before).await;
        let kept = registry.inspect(|catalogue| {
            let kept = catalogue.log().iter().filter(|release| catalogue.is_yank_kept(release, &key));
            BTreeSet::from_iter(kept.map(ToString::to_string))
        });
        if !kept.is_empty() {
            let hint = format!("if a thief made them, run septa remove {key} --stolen");
            self.events.warn(format!("the key's yanks of {} stay; {hint}", named(kept.iter()))).await;
        }
        Ok(self.announce(&registry).await)
    }

    async fn report_returned(&self, registry: &Registry, before: &Available) {
        let after = available(registry);
        // Releases that have arrived meanwhile do not return.
        let is_known = |(place, _): &&(usize, String)| *place < before.known;
        let returned = Vec::from_iter(after.releases.difference(&before.releases).filter(is_known));
        if !returned.is_empty() {
            let names = named(returned.into_iter().map(|(_, name)| name));
            self.events.warn(format!("{names} can now be chosen; an owner can yank what should stay withdrawn")).await;
        }
    }
}

/// The releases that `get` can choose.
struct Available {
    /// Each with its place in the catalogue's log.
    releases: BTreeSet<(usize, String)>,
    /// The length of the log.
    known: usize,
}

fn available(registry: &Registry) -> Available {
    registry.inspect(|all| {
        let log = all.log().iter().enumerate();
        let counting = log.filter(|(_, it)| !all.is_removed(&it.key) && !all.is_late(it));
        let releases = counting.filter(|(_, release)| !all.is_yanked(&release.name, &release.version));
        let releases = releases.map(|(place, release)| (place, release.to_string())).collect();
        Available { releases, known: all.log().len() }
    })
}

fn named<'a>(releases: impl ExactSizeIterator<Item = &'a String>) -> String {
    let more = (releases.len() > MAX_NAMED).then(|| format!("and {} more", releases.len() - MAX_NAMED));
    Vec::from_iter(releases.take(MAX_NAMED).cloned().chain(more)).join(", ")
}
