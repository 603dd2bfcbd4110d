//! The calls that change a registry.

use std::{path::Path, sync::Arc, time::Duration};

use septa_core::PeerId;
use septa_driver::registry::{
    Access, FullName, Major, Name, Need, Package, PublishError, Registry, RegistryError, Release, Spec, Version,
};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{Job, choose_among, crates, effects::Snapshot, reaching::Flow, reading::listed};
use crate::{
    failure::Failure,
    packages::{Publication, Text},
};

/// Time that `publish` without `--copies` waits for a mirror to take further bytes.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(1);
/// Replaces that time if the node ends with the command, which then fails without a copy.
const NEEDED_MIRROR_TIMEOUT: Duration = Duration::from_secs(5);
const NOT_OWNER: (&str, bool) = ("not_owner", false);
const MIRROR_HINT: &str = "run septa node --mirror on a follower that stays on";

impl Job<'_> {
    pub(super) async fn publish(&self, publication: &Publication) -> Result<Value, Failure> {
        self.check_key()?;
        let (service, path) = (self.service, Path::new(&publication.path));
        service.options.home.keep_private(path)?;
        let mut registry = if self.is_first() { self.own_registry().await? } else { self.writable_registry().await? };
        if self.access().is_some() && registry.owner() != service.node.peer_id() {
            return Err(
                Failure::new("only its owner can make a registry public", "leave out --public").with_code(NOT_OWNER)
            );
        } else if self.access().is_some() {
            let was_private = !matches!(registry.access(), Access::Public);
            registry = self.own_registry().await?;
            if was_private {
                let what = "your registry is public now; its followers get no news until they run";
                self.events.warn(format!("{what}: septa follow {} --public", registry.owner())).await;
            }
        }

        let package = package(self, &registry, publication)?;
        if let Some(name) = new_name(&registry, publication)? {
            registry.admit(name.clone(), registry.key()).await?;
            if publication.publisher.is_none() {
                self.events.warn(format!("your login name, {name}, is now your name in this registry")).await;
            }
        }
        let is_repeated = existing(&registry, &package).is_some();
        let details = crates::details_of(path.into(), package.clone()).await;
        let published = registry.publish_with_details(path, package.clone(), &details).await;
        let release = published.map_err(|error| self.refusal(&registry, error))?;
        ensure_not_yanked(&registry, &package)?;
        if is_repeated {
            self.events.warn(format!("{release} was already published with these files")).await;
        }
        crates::describe_earlier(&registry, &service.files).await;
        let copies = self.spread(&registry, &release, publication.copies).await?;
        let invitation = service.invitation(&registry).await;
        Ok(json!({ "release": listed(&registry, &release), "copies": copies, "follow": invitation }))
    }

    /// Checks what [`publish`](Self::publish) would, and changes nothing. Returns the `release` if it exists.
    pub(super) async fn dry_run(&self, publication: &Publication) -> Result<Value, Failure> {
        self.check_key()?;
        let (service, path) = (self.service, Path::new(&publication.path));
        service.options.home.keep_private(path)?;
        let id = service.files.id_of(path).await.map_err(RegistryError::from)?;
        if !self.is_first() || service.registry(service.node.peer_id()).is_ok() {
            let registry = self.writable_registry().await?;
            let package = package(self, &registry, publication)?;
            if new_name(&registry, publication)?.is_none() {
                registry.check(path, &package).await.map_err(|error| self.refusal(&registry, error))?;
                ensure_not_yanked(&registry, &package)?;
                if let Some(release) = existing(&registry, &package) {
                    return Ok(json!({ "id": Text(id), "release": listed(&registry, &release) }));
                }
            }
        }
        Ok(json!({ "id": Text(id) }))
    }

    /// Whether a publication goes to the registry of this node's key, which need not exist yet.
    fn is_first(&self) -> bool {
        self.call.registry.map_or(self.service.followed().is_empty(), |key| key == self.service.node.peer_id())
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
        if wanted == Some(0) {
            self.announce(registry, false).await?;
            return Ok(0);
        }

        let is_temporary = self.service.options.is_temporary;
        let stall_timeout = if is_temporary { NEEDED_MIRROR_TIMEOUT.min(limit) } else { MIRROR_TIMEOUT };
        let is_announced = self.while_followed(registry, registry.announced()).await;
        if is_announced && self.is_copied(registry, release, 1, stall_timeout).await {
            return Ok(1);
        }
        if is_temporary {
            let what = format!("{release} is published, but nobody can fetch it, because no running node has a copy");
            let hint = format!(
                "run septa node here, or {MIRROR_HINT}, run septa follow {} MIRROR_ADDRESS here and repeat this \
                 command; --copies 0 accepts this",
                registry.owner()
            );
            return Err(Failure::new(what, hint));
        }
        let what = format!("only this machine has {release}, and serves it only while it is awake");
        self.events.warn(format!("{what}; {MIRROR_HINT}")).await;
        Ok(0)
    }

    /// Waits for copies until no further byte was sent for the time `stall_timeout`.
    async fn is_copied(&self, registry: &Registry, release: &Release, count: usize, stall_timeout: Duration) -> bool {
        // The cap stops a peer that fetches the same pieces forever from holding the command.
        let cap = release.size.saturating_mul(count.saturating_add(registry.followers().len()) as u64);
        let earlier = self.service.files.served_bytes(release.id);
        let sent = || self.service.files.served_bytes(release.id).saturating_sub(earlier).min(cap);
        let mut flow = Flow::new(&self.service.node, registry);
        loop {
            let before = sent();
            match timeout(stall_timeout, registry.wait_for_copies(release, count)).await {
                Ok(outcome) => return outcome.is_ok(),
                Err(_) if sent() != before => flow = Flow::new(&self.service.node, registry),
                // On a slow line, one piece takes longer than the timeout.
                Err(_) if before > 0 && flow.has_moved() => {}
                Err(_) => return false,
            }
            self.events.progress("copying", sent(), release.size.saturating_mul(count as u64));
        }
    }

    pub(super) async fn yank(&self, spec: &Spec, version: &Version) -> Result<Value, Failure> {
        let registry = self.writable_registry().await?;
        let bare = spec.package.as_str().parse().map_err(Failure::bug)?;
        // The release that a yank by this key withdraws.
        let publisher = registry.inspect(|catalogue| {
            let own = FullName {
                publisher: catalogue.name_of(&self.service.node.peer_id())?.clone(),
                package: spec.package.clone(),
            };
            let shared = || catalogue.versions(&bare).ok()?.into_iter().find(|release| release.version == *version);
            Some(catalogue.release(&own, version).or_else(shared)?.name.publisher.clone())
        });
        let (own, owners) = (registry.name(), registry.inspect(|catalogue| catalogue.owners(&spec.package)));
        if spec.publisher.is_some() && spec.publisher.as_ref() != publisher.as_ref().or(own.as_ref()) {
            return Err(
                Failure::new(format_args!("{spec} is not yours"), "only its owners can yank it").with_code(NOT_OWNER)
            );
        } else if let Some(own) = own.filter(|own| publisher.is_some_and(|it| it != *own) && !owners.contains(own)) {
            let hint = format!("to yank it, {}", self.how_to_own(&registry, &spec.package, &own));
            return Err(Failure::new(format_args!("{spec} is not yours"), hint).with_code(NOT_OWNER));
        }

        let before = Snapshot::of(&registry);
        registry.yank(spec.package.clone(), version.clone()).await.map_err(|error| {
            match (&error, registry.name()) {
                (RegistryError::Refused(PublishError::FormerOwner(package)), Some(own)) => {
                    let hint = format!("to yank it, {}", self.how_to_own(&registry, package, &own));
                    Failure::new(&error, hint).with_code(error.classify())
                }
                _ => error.into(),
            }
        })?;
        if let Some(warning) = before.broken_dependents(&Snapshot::of(&registry)) {
            self.events.warn(warning).await;
        }
        self.announce_change(&registry).await
    }

    pub(super) async fn admit(&self, name: &Name, key: PeerId) -> Result<Value, Failure> {
        if !self.service.followed().is_empty() {
            self.ensure_owner()?;
        }
        let registry = self.own_registry().await?;
        let is_shared = registry.inspect(|all| all.publishers().any(|(other, known)| other != key && known == name));
        let before = Snapshot::of(&registry);
        registry.admit(name.clone(), key).await?;
        // A new key gives a publisher its names back.
        self.report_owners_and_releases(&registry, &before).await;
        if is_shared {
            self.events
                .warn(format!("{name} has several keys now; each can publish and yank the packages of {name}"))
                .await;
        }
        self.announce_change(&registry).await
    }

    /// Adds the advice that depends on this node's name.
    fn refusal(&self, registry: &Registry, error: RegistryError) -> Failure {
        use PublishError::{FormerOwner, NameTaken};
        match (&error, registry.name()) {
            (RegistryError::Refused(NameTaken(package, _) | FormerOwner(package)), Some(own)) => {
                let hint = format!("choose another name, or {}", self.how_to_own(registry, package, &own));
                Failure::new(&error, hint).with_code(error.classify())
            }
            _ => error.into(),
        }
    }

    fn how_to_own(&self, registry: &Registry, package: &Name, own: &Name) -> String {
        let who = if registry.key() == registry.owner() { "" } else { "ask an owner of it or of the registry to " };
        format!("{who}run: septa owner {package} --add {own}{}", self.option_for(registry))
    }

    /// Tells the followers of a change. By default, one must hear of it if the node ends with the command.
    pub(super) async fn announce_change(&self, registry: &Registry) -> Result<Value, Failure> {
        self.announce(registry, self.call.must_spread.unwrap_or(self.service.options.is_temporary)).await
    }

    async fn announce(&self, registry: &Registry, must_spread: bool) -> Result<Value, Failure> {
        let is_announced = self.while_followed(registry, registry.announced()).await;
        if !is_announced && must_spread {
            let what = "the change is saved in the home folder, but no other node has heard of it";
            return Err(Failure::new(what, "run septa node until one connects; --copies 0 accepts this"));
        } else if !is_announced && self.service.options.is_temporary {
            self.events.warn("no other node has heard of this yet; run septa node until one connects".to_owned()).await;
        }
        Ok(json!({ "registry": registry.owner(), "announced": is_announced }))
    }

    pub(super) fn ensure_owner(&self) -> Result<(), Failure> {
        let own = self.service.registry(self.service.node.peer_id());
        own.map(drop)
            .map_err(|_| Failure::new(PublishError::NotOwner, "ask the owner to run this command").with_code(NOT_OWNER))
    }

    /// Returns the registry of this node's key, and creates it if necessary.
    pub(super) async fn own_registry(&self) -> Result<Registry, Failure> {
        let registry = self.service.follow(self.service.node.peer_id(), &[], self.access()).await?;
        self.catch_up(&registry).await;
        Ok(registry)
    }

    /// Fails if no registry could admit this node's key.
    fn check_key(&self) -> Result<(), Failure> {
        let key = self.service.node.peer_id();
        if key.public_key().is_some_and(|key| key.ed25519_bytes().is_some()) {
            return Ok(());
        }
        let what = format!("your identity {key} is not an Ed25519 key, so it cannot publish");
        Err(Failure::new(what, "use another --home, which gets such a key").with_code(("invalid_argument", false)))
    }

    /// Returns the only registry of the call in which this node can publish.
    async fn writable_registry(&self) -> Result<Registry, Failure> {
        self.check_key()?;
        let (all, key) = (self.current_registries().await?, self.service.node.peer_id());
        let writable: Vec<_> =
            all.iter().filter(|registry| registry.owner() == key || registry.name().is_some()).collect();
        match writable[..] {
            [registry] => Ok(registry.clone()),
            [] if all.iter().all(|registry| registry.inspect(|catalogue| catalogue.is_removed(&key))) => {
                Err(RegistryError::from(PublishError::Removed(key)).into())
            }
            [] => {
                let hint = format!("ask the owner to run: septa admit NAME {key}");
                Err(Failure::new("your key is not admitted", hint).with_code(PublishError::NotAdmitted(key).classify()))
            }
            _ => Err(Failure::new("you can publish in several registries", choose_among(writable))
                .with_code(("ambiguous", false))),
        }
    }
}

/// Describes a release, and checks that `get` can meet its dependencies.
fn package(job: &Job<'_>, registry: &Registry, publication: &Publication) -> Result<Package, Failure> {
    let unresolved = |error| job.unresolved(registry, error);
    let specs = Vec::from_iter(publication.needs.iter().map(|spec| spec.0.clone()));
    let needs = specs.iter().map(|spec| registry.need(spec).map_err(unresolved));
    let package = Package {
        description: publication.description.clone(),
        words: publication.words.clone(),
        needs: needs.collect::<Result<_, _>>()?,
        ..Package::new(publication.name.0.clone(), publication.version.0.clone())
    };
    // The new release takes the place of its major, so it must itself fit the needs for that.
    let (own, releases) = (registry.name(), registry.resolve(&specs).map_err(unresolved)?);
    let mut needs = package.needs.iter().chain(releases.iter().flat_map(|release| &release.needs));
    let clash = needs.find(|need| {
        let is_same = registry.inspect(|all| all.name_of(&need.key) == own.as_ref()) && need.package == package.name;
        is_same && Major::of(&need.at_least) == Major::of(&package.version) && !need.accepts(&package.version)
    });
    match clash {
        Some(Need { package: name, at_least, .. }) => Err(Failure::new(
            format_args!(
                "{name}@{} would need {name}@{at_least}, but only one release of a major can be used",
                package.version
            ),
            "choose another version, or other dependencies",
        )
        .with_code(("unmet_dependency", false))),
        None => Ok(package),
    }
}

/// Returns the release that publishing `package` would leave as it is. That of a removed key is replaced.
fn existing(registry: &Registry, package: &Package) -> Option<Arc<Release>> {
    let name = FullName { publisher: registry.name()?, package: package.name.clone() };
    registry.inspect(|all| all.release(&name, &package.version).filter(|known| !all.is_removed(&known.key)).cloned())
}

fn ensure_not_yanked(registry: &Registry, Package { name, version, .. }: &Package) -> Result<(), Failure> {
    let name = registry.name().map(|publisher| FullName { publisher, package: name.clone() });
    match name.filter(|name| registry.inspect(|catalogue| catalogue.is_yanked(name, version))) {
        Some(name) => Err(Failure::new(format_args!("{name}@{version} was yanked"), "choose a new version")
            .with_code(("already_exists", false))),
        None => Ok(()),
    }
}

/// Returns the name that the owner of a registry gets at its first publication.
fn new_name(registry: &Registry, publication: &Publication) -> Result<Option<Name>, Failure> {
    let is_free = |name: &Name| registry.inspect(|catalogue| catalogue.publishers().all(|(_, known)| known != name));
    let login = publication.login.as_ref().filter(|name| is_free(&name.0));
    match (registry.name(), &publication.publisher) {
        (Some(name), Some(asked)) if name != asked.0 => {
            Err(Failure::new(format_args!("your name in this registry is {name}"), "leave out --as"))
        }
        (Some(_), _) => Ok(None),
        (None, asked) => {
            let name = asked.as_ref().or(login).ok_or_else(|| Failure::new("you have no name yet", "add --as NAME"))?;
            Ok(Some(name.0.clone()))
        }
    }
}
