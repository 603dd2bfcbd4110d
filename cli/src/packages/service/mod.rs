//! The node of a home folder: it follows registries, serves their content and carries out calls.

mod book;
mod crates;
mod effects;
mod following;
mod installing;
mod publishing;
mod reaching;
mod reading;
mod removing;
mod start;
mod withdrawn;

use std::{collections::BTreeMap, sync::Arc};

use septa_core::PeerId;
use septa_driver::{
    Node,
    content::{Content, ContentError},
    mesh::Mesh,
    registry::{Access, PublishError, Registry, RegistryError},
    storage::StorageError,
};
use serde_json::Value;
use tokio::{
    sync::{Mutex, Notify, Semaphore, watch},
    time::Instant,
};

use super::{Action, Call, Events, state::State};
use crate::failure::Failure;
use book::Book;
pub(crate) use installing::REPAIR_HINT;
pub(super) use installing::not_fetched;
use reaching::LastSeen;
pub(crate) use start::Options;

/// Maximum number of subscriptions at once. Leaves places on the control socket for other commands.
const MAX_SUBSCRIPTIONS: usize = 16;

/// A running node with a home folder.
pub(crate) struct Service {
    pub(crate) node: Node,
    options: Options,
    started: Instant,
    book: Arc<Book>,
    mesh: Mesh,
    pub(super) files: Content,
    /// Held while a registry is added or removed, so that the file and `registries` agree.
    state: Mutex<State>,
    registries: watch::Sender<BTreeMap<PeerId, Registry>>,
    subscriptions: Semaphore,
    successor: Notify,
}

/// A call that is being carried out.
struct Job<'a> {
    service: &'a Service,
    call: &'a Call,
    events: &'a Events,
    last_seen: LastSeen,
}

impl Service {
    /// Carries out a call. Dropping the future cancels it.
    pub(crate) async fn answer(&self, call: &Call, events: &Events) -> Result<Value, Failure> {
        if call.group.is_some() && call.group != self.options.group() {
            return Err(Failure::new("the running node does not use this --key-file", "restart it with the same one"));
        }
        if call.swarm.is_some() && call.swarm != self.options.swarm() {
            return Err(Failure::new("the running node does not use this --swarm-key", "restart it with the same one"));
        }
        let job = Job { service: self, call, events, last_seen: LastSeen::default() };
        let mut response = match &call.action {
            Action::Publish(publication) => job.publish(publication).await,
            Action::Yank(package, version) => job.yank(&package.0, &version.0).await,
            Action::Admit(name, key) => job.admit(&name.0, *key).await,
            Action::Remove(key) => job.remove(*key, false).await,
            Action::Follow(key, addresses) => job.follow(*key, addresses).await,
            Action::Unfollow(key) => job.unfollow(*key).await,
            Action::List => job.list().await,
            Action::Search(query) => job.search(query, &[], &[]).await,
            Action::Resolve(specs) => job.resolve(specs).await,
            Action::Install(entry, path) => job.install(entry, path.as_ref(), false).await,
            Action::Subscribe => job.subscribe().await,
            Action::DryRun(publication) => job.dry_run(publication).await,
            Action::Owners(package, changes) => job.owners(&package.0, changes).await,
            Action::Versions(spec) => job.versions(&spec.0).await,
            Action::Prepare { registries, catches_up } => job.prepare(registries, *catches_up).await,
            Action::Repair(entry, path) => job.install(entry, path.as_ref(), true).await,
            Action::RemoveStolen(key) => job.remove(*key, true).await,
            Action::SearchFiltered { query, categories, tags } => job.search(query, categories, tags).await,
        }?;
        response["ok"] = true.into();
        Ok(response)
    }

    /// Asks the command that runs this node to make way for `septa node`.
    pub(crate) fn hand_over(&self) -> Result<(), Failure> {
        if !self.options.is_temporary {
            let what = format!("septa node is already running in {}", self.options.home.0.display());
            return Err(Failure::new(what, "stop it, or give each node its own --home"));
        }
        self.successor.notify_one();
        Ok(())
    }

    /// Waits for [`hand_over`](Self::hand_over).
    pub(crate) async fn successor(&self) {
        self.successor.notified().await;
    }

    /// Whether any peer can read a registry that this node follows.
    pub(super) fn is_public(&self, registry: &Registry) -> bool {
        self.options.key.is_none() && self.options.swarm_key.is_none() && matches!(registry.access(), Access::Public)
    }

    pub(super) fn home(&self) -> &super::Home {
        &self.options.home
    }

    fn followed(&self) -> Vec<Registry> {
        self.registries.borrow().values().cloned().collect()
    }

    pub(super) fn registry(&self, key: PeerId) -> Result<Registry, Failure> {
        self.registries.borrow().get(&key).cloned().ok_or_else(|| {
            let hint =
                format!("run septa follow {key} ADDRESS, or for a private registry the line that its members see");
            Failure::new(format_args!("the registry {key} is not followed"), hint)
        })
    }
}

impl Job<'_> {
    fn access(&self) -> Option<&Access> {
        self.call.access.as_ref().map(|access| &access.0)
    }

    /// The registries that the call is about; at least one.
    fn registries(&self) -> Result<Vec<Registry>, Failure> {
        match (self.call.registry, self.service.followed()) {
            (Some(key), _) => Ok(vec![self.service.registry(key)?]),
            (None, all) if all.is_empty() => {
                Err(Failure::new("no registry is followed", "run the follow line that septa publish prints"))
            }
            (None, all) => Ok(all),
        }
    }

    /// Returns the option that a recommended command needs to use this registry, with a space before it.
    fn option_for(&self, registry: &Registry) -> String {
        let has_choice = self.service.followed().len() > 1;
        if has_choice { format!(" --registry {}", registry.owner()) } else { String::new() }
    }
}

/// Returns the hint for a choice that is the user's.
fn choose_among<'a>(registries: impl IntoIterator<Item = &'a Registry>) -> String {
    let flags: Vec<_> = registries.into_iter().map(|registry| format!("--registry {}", registry.owner())).collect();
    format!("add {}", flags.join(" or "))
}

impl From<RegistryError> for Failure {
    fn from(error: RegistryError) -> Self {
        let hint = match error {
            RegistryError::Content(ContentError::Listing(_) | ContentError::Unsupported { .. }) => {
                "rename or delete it, or name it in a .gitignore"
            }
            RegistryError::Content(error) => return content_failure(error),
            RegistryError::TooMany => "drop one with septa unfollow KEY",
            RegistryError::Refused(PublishError::NotAdmitted(_) | PublishError::UnknownPublisher(_)) => {
                "septa follow lists the keys"
            }
            RegistryError::Refused(_) | RegistryError::InvalidKey(_) => "nothing was changed",
            _ => "check the home folder",
        };
        Self::explain(&error, error.hint(), hint).with_code(error.classify())
    }
}

fn content_failure(error: ContentError) -> Failure {
    Failure::explain(&error, error.hint(), "check the files and try again").with_code(error.classify())
}

fn book_failure(error: StorageError) -> Failure {
    // The library advises another file, but a home folder has no choice.
    let (path, what) = match &error {
        StorageError::NotABook { path } => (path, "is not an address book"),
        StorageError::NotAFile { path } => (path, "is not a file"),
        StorageError::TooLarge { path, .. } => (path, "is too large for an address book"),
        StorageError::Locked { path } => {
            let what = format!("{} is in use by another node", path.display());
            return Failure::new(what, "stop that one, or choose another --home");
        }
        _ => return Failure::explain(&error, error.hint(), "check the home folder"),
    };
    let hint = "restore it from a backup, or move it away, which loses only the learned addresses and the bans";
    Failure::new(format_args!("{} {what}", path.display()), hint)
}
