//! The calls that change a registry.

use std::{path::Path, time::Duration};

use septa_core::PeerId;
use septa_driver::registry::{Name, Package, PublishError, Registry, RegistryError, Release, Spec, Version};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{
    Job, choose_among,
    reaching::while_followed,
    reading::{listed, unresolved},
};
use crate::{failure::Failure, packages::Publication};

/// Time that `publish` without `--copies` waits for a mirror to take further bytes.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(1);
const MIRROR_HINT: &str = "run septa node --mirror on a follower that stays on";

impl Job<'_> {
    pub(super) async fn publish(&self, publication: &Publication) -> Result<Value, Failure> {
        let (service, path) = (self.service, Path::new(&publication.path));
        if service.options.home.overlaps(path) {
            let what = format!("{} holds the private files of {}", path.display(), service.options.home.0.display());
            return Err(Failure::new(what, "publish another folder, or move the home folder"));
        }
        let is_first = self.call.registry.map_or(service.followed().is_empty(), |key| key == service.node.peer_id());
        let registry = if is_first { self.own_registry().await? } else { self.writable_registry().await? };
        let needs = publication.needs.iter().map(|spec| registry.need(&spec.0).map_err(unresolved));
        let package = Package {
            description: publication.description.clone(),
            words: publication.words.clone(),
            needs: needs.collect::<Result<_, _>>()?,
            ..Package::new(publication.name.0.clone(), publication.version.0.clone())
        };
        ensure_name(&registry, publication).await?;
        let release = registry.publish(path, package).await?;
        if registry.inspect(|catalogue| catalogue.is_yanked(&release.name, &release.version)) {
            return Err(Failure::new(format_args!("{release} was yanked"), "choose a new version"));
        }
        let copies = self.spread(&registry, &release, publication.copies).await?;
        let invitation = service.invitation(registry.owner()).await;
        Ok(json!({ "release": listed(&registry, &release), "copies": copies, "follow": invitation }))
    }

    /// Gives other nodes the time to copy a release. Returns how many are known to have it.
    async fn spread(&self, registry: &Registry, release: &Release, wanted: Option<usize>) -> Result<usize, Failure> {
        let limit = self.call.timeout;
        if let Some(count @ 1..) = wanted {
            return self.is_copied(registry, release, count, limit).await.then_some(count).ok_or_else(|| {
                let what = format!("{release} is published, but --copies {count} was not reached");
                Failure::new(what, format!("{MIRROR_HINT}, and repeat this command"))
            });
        }
        let is_announced = while_followed(registry, limit, registry.announced()).await;
        if wanted.is_none() {
            if is_announced && self.is_copied(registry, release, 1, MIRROR_TIMEOUT).await {
                return Ok(1);
            }
            let when = if self.service.options.is_temporary { "septa node runs here" } else { "it is awake" };
            self.events
                .warn(format!("only this machine has {release}, and serves it only while {when}; {MIRROR_HINT}"))
                .await;
        }
        Ok(0)
    }

    /// Waits for copies until no further byte was sent for the time `stall_timeout`.
    async fn is_copied(&self, registry: &Registry, release: &Release, count: usize, stall_timeout: Duration) -> bool {
        // The cap stops a peer that fetches the same pieces forever from holding the command.
        let cap = release.size.saturating_mul(count.saturating_add(registry.followers().len()) as u64);
        let earlier = self.service.files.served_bytes(release.id);
        let sent = || self.service.files.served_bytes(release.id).saturating_sub(earlier).min(cap);
        loop {
            let before = sent();
            match timeout(stall_timeout, registry.wait_for_copies(release, count)).await {
                Ok(outcome) => return outcome.is_ok(),
                Err(_) if sent() == before => return false,
                Err(_) => self.events.progress("copying", sent(), release.size.saturating_mul(count as u64)),
            }
        }
    }

    pub(super) async fn yank(&self, spec: &Spec, version: &Version) -> Result<Value, Failure> {
        let registry = self.writable_registry().await?;
        if spec.publisher.is_some() && spec.publisher != registry.name() {
            return Err(Failure::new(format_args!("{spec} is not yours"), "only its publisher can yank it"));
        }
        registry.yank(spec.package.clone(), version.clone()).await?;
        Ok(self.announce(&registry).await)
    }

    pub(super) async fn admit(&self, name: &Name, key: PeerId) -> Result<Value, Failure> {
        if !self.service.followed().is_empty() {
            self.ensure_owner()?;
        }
        let registry = self.own_registry().await?;
        let is_shared = registry.inspect(|all| all.publishers().any(|(other, known)| other != key && known == name));
        registry.admit(name.clone(), key).await?;
        if is_shared {
            self.events
                .warn(format!("{name} has several keys now; each can publish and yank the packages of {name}"))
                .await;
        }
        Ok(self.announce(&registry).await)
    }

    pub(super) async fn remove(&self, key: PeerId) -> Result<Value, Failure> {
        self.ensure_owner()?;
        let registry = self.own_registry().await?;
        registry.remove(key).await?;
        Ok(self.announce(&registry).await)
    }

    async fn announce(&self, registry: &Registry) -> Value {
        let is_announced = while_followed(registry, self.call.timeout, registry.announced()).await;
        if !is_announced && self.service.options.is_temporary {
            self.events.warn("no other node has heard of this yet; run septa node until one connects".to_owned()).await;
        }
        json!({ "registry": registry.owner(), "announced": is_announced })
    }

    fn ensure_owner(&self) -> Result<(), Failure> {
        let own = self.service.registry(self.service.node.peer_id());
        own.map(drop).map_err(|_| Failure::new(PublishError::NotOwner, "ask the owner to run this command"))
    }

    /// Returns the registry of this node's key, and creates it if necessary.
    async fn own_registry(&self) -> Result<Registry, Failure> {
        let registry = self.service.follow(self.service.node.peer_id(), &[]).await?;
        self.catch_up(&registry).await;
        Ok(registry)
    }

    /// Returns the only registry of the call in which this node can publish.
    async fn writable_registry(&self) -> Result<Registry, Failure> {
        let (all, key) = (self.current_registries().await?, self.service.node.peer_id());
        let writable: Vec<_> =
            all.iter().filter(|registry| registry.owner() == key || registry.name().is_some()).collect();
        match writable[..] {
            [registry] => Ok(registry.clone()),
            [] if all.iter().all(|registry| registry.inspect(|catalogue| catalogue.is_removed(&key))) => {
                Err(RegistryError::from(PublishError::Removed(key)).into())
            }
            [] => {
                Err(Failure::new("your key is not admitted", format!("ask the owner to run: septa admit NAME {key}")))
            }
            _ => Err(Failure::new("you can publish in several registries", choose_among(writable))),
        }
    }
}

/// Gives the owner a name at its first publication.
async fn ensure_name(registry: &Registry, publication: &Publication) -> Result<(), Failure> {
    let is_free = |name: &Name| registry.inspect(|catalogue| catalogue.publishers().all(|(_, known)| known != name));
    let login = publication.login.as_ref().filter(|name| is_free(&name.0));
    match (registry.name(), &publication.publisher) {
        (Some(name), Some(asked)) if name != asked.0 => {
            Err(Failure::new(format_args!("your name in this registry is {name}"), "leave out --as"))
        }
        (Some(_), _) => Ok(()),
        (None, asked) => {
            let name = asked.as_ref().or(login).ok_or_else(|| Failure::new("you have no name yet", "add --as NAME"))?;
            Ok(registry.admit(name.0.clone(), registry.key()).await?)
        }
    }
}
