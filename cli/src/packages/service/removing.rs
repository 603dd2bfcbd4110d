//! The calls that change the owners of a name or remove a key.

use std::collections::BTreeSet;

use septa_core::PeerId;
use septa_driver::registry::{FullName, Name, PublishError, Registry, RegistryError};
use serde_json::{Value, json};

use super::{Job, effects::Snapshot, reading::source};
use crate::{failure::Failure, packages::Text, short_list::named};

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
        let before = Snapshot::of(registry);
        let outcome = self.set_owners(registry, package, changes).await;
        // The changes before a refused one have been made.
        self.report_releases(registry, &before).await;
        outcome?;
        self.announce_change(registry).await
    }

    async fn set_owners(
        &self,
        registry: &Registry,
        package: &Name,
        changes: &[(Text<Name>, bool)],
    ) -> Result<(), Failure> {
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
        Ok(())
    }

    pub(super) async fn remove(&self, key: PeerId, is_stolen: bool) -> Result<Value, Failure> {
        self.ensure_owner()?;
        let registry = self.own_registry().await?;
        let before = Snapshot::of(&registry);
        if is_stolen {
            registry.remove_stolen(key).await?;
        } else {
            registry.remove(key).await?;
        }

        self.report_owners_and_releases(&registry, &before).await;
        let set = registry.inspect(|catalogue| Vec::from_iter(catalogue.owners_set_by(&key).into_iter().cloned()));
        if let Some(first) = set.first() {
            let what = format!("the key's changes to the owners of {} stay", named(set.iter()));
            let hint = format!("to check them, run: septa owner {first}{}", self.option_for(&registry));
            self.events.warn(format!("{what}; {hint}; --add and --remove correct them")).await;
        }
        let kept = registry.inspect(|catalogue| {
            let kept = catalogue.log().iter().filter(|release| catalogue.is_yank_kept(release, &key));
            BTreeSet::from_iter(kept.map(ToString::to_string))
        });
        if !kept.is_empty() {
            let hint = format!("if a thief made them, run septa remove {key} --stolen");
            self.events.warn(format!("the key's yanks of {} stay; {hint}", named(kept.iter()))).await;
        }
        self.announce_change(&registry).await
    }
}
