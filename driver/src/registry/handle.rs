//! The application's handle, and the calls that only read.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use septa_core::{PeerId, ProtocolId};
use septa_mesh::registry::{Access, Catalogue, Conflict, Filter, Follower, Name, Need, Release, ResolveError, Spec};

use super::{error::RegistryError, notice::Notice, shared::Shared};
use crate::content::Fetch;

/// A registry that this node follows. Cheap to clone; dropping the last clone stops following.
///
/// Searching and resolving use the local catalogue, so they work offline. Every method is cancel safe, and none has a
/// timeout.
///
/// The node's [shutdown](crate::Node::shutdown_gracefully) waits for every call but [`next`](Self::next) and
/// [`next_notice`](Self::next_notice), and fails if its deadline cuts one off. It does not wait for the fetches of a mirror.
#[derive(Clone)]
#[must_use = "dropping the handle stops following"]
pub struct Registry(Arc<Owner>);

struct Owner(Subscription);

/// Yields each release that is new to this node. A slow reader misses none, and delays nothing.
pub struct Subscription {
    shared: Arc<Shared>,
    /// A place in the catalogue's log. Only changes under the machine's lock.
    next: AtomicUsize,
}

impl Registry {
    pub(super) fn new(shared: Arc<Shared>, restored: usize) -> Self {
        Self(Arc::new(Owner(Subscription { shared, next: restored.into() })))
    }

    pub(super) fn shared(&self) -> &Arc<Shared> {
        &self.0.0.shared
    }

    /// The key of the registry.
    pub fn owner(&self) -> PeerId {
        self.inspect(Catalogue::owner)
    }

    /// Who can read the registry. Within the group of its content, it is public.
    pub fn access(&self) -> &Access {
        &self.shared().access
    }

    /// The key with which this node signs, and which the owner must admit.
    pub fn key(&self) -> PeerId {
        self.shared().read(Follower::key)
    }

    /// The name under which this node can publish.
    pub fn name(&self) -> Option<Name> {
        self.shared().read(|follower| follower.catalogue().name_of(&follower.key()).cloned())
    }

    /// The protocol that the followers of this registry serve.
    pub fn protocol(&self) -> ProtocolId {
        self.shared().protocol()
    }

    /// The connected peers that follow this registry.
    pub fn followers(&self) -> Vec<PeerId> {
        self.shared().read(|follower| follower.followers().collect())
    }

    /// Reads the catalogue. `read` runs under the machine's lock, so it must not block or use the registry.
    pub fn inspect<T>(&self, read: impl FnOnce(&Catalogue) -> T) -> T {
        self.shared().read(|follower| read(follower.catalogue()))
    }

    /// Returns the newest release of each matching package, the best first; see [`Catalogue::search`].
    pub fn search(&self, query: &str) -> Vec<Arc<Release>> {
        self.search_filtered(query, &Filter::default())
    }

    /// Works like [`search`](Self::search), for the packages that have the categories and tags of `filter`.
    pub fn search_filtered(&self, query: &str, filter: &Filter) -> Vec<Arc<Release>> {
        self.shared().machine.without_waking(|gate, _| gate.inner_mut().search(query, filter))
    }

    /// Returns the newest release that fits `spec`.
    ///
    /// # Errors
    /// See [`Catalogue::find`].
    pub fn find(&self, spec: &Spec) -> Result<Arc<Release>, ResolveError> {
        self.inspect(|catalogue| catalogue.find(spec).cloned())
    }

    /// Returns the releases for `specs`, followed by all that they depend on.
    ///
    /// # Errors
    /// See [`Catalogue::resolve`].
    pub fn resolve(&self, specs: &[Spec]) -> Result<Vec<Arc<Release>>, ResolveError> {
        self.inspect(|catalogue| catalogue.resolve(specs))
    }

    /// Turns `spec` into a dependency for a new release.
    ///
    /// # Errors
    /// See [`Catalogue::need`].
    pub fn need(&self, spec: &Spec) -> Result<Need, ResolveError> {
        self.inspect(|catalogue| catalogue.need(spec))
    }

    /// Prepares to fetch a release, with no more than its stated size. Its publisher is looked up and asked, too.
    pub fn fetch<'a>(&self, release: &Release) -> Fetch<'a> {
        self.shared().fetch(release)
    }

    /// The versions for which this node has seen two contents.
    pub fn conflicts(&self) -> Vec<Conflict> {
        self.inspect(|catalogue| catalogue.conflicts().to_vec())
    }

    /// The time since the last known change by `key`. It compares two clocks, and is zero if the publisher's is ahead.
    pub fn age(&self, key: &PeerId) -> Option<Duration> {
        let time = self.shared().read(|follower| follower.head(key).map(|head| head.time))?;
        Some(self.shared().node.runtime().unix_time().saturating_sub(Duration::from_secs(time)))
    }

    /// Waits until a follower is connected, and this node has caught up with the connected ones.
    ///
    /// # Errors
    /// [`RegistryError::Closed`].
    pub async fn synced(&self) -> Result<(), RegistryError> {
        let _call = self.shared().begin_call()?;
        self.shared().wait(|follower| follower.is_synced().then_some(())).await.ok_or(RegistryError::Closed)
    }

    /// Waits for a release that was not in the saved catalogue. Each goes to one caller. `None` after a shutdown.
    ///
    /// To a node that follows for the first time, all releases are new.
    pub async fn next(&self) -> Option<Arc<Release>> {
        self.0.0.next().await
    }

    /// Returns a further reader, for the releases that arrive from now on.
    pub fn subscribe(&self) -> Subscription {
        Subscription { shared: self.shared().clone(), next: self.inspect(|catalogue| catalogue.log().len()).into() }
    }

    /// Waits until trouble begins or ends. The latest 256 notices are kept. `None` after a shutdown.
    pub async fn next_notice(&self) -> Option<Notice> {
        self.shared().notices.next().await
    }

    /// Stops following for all handles, and waits until the catalogue is saved. Dropping the future does not undo it.
    pub async fn shutdown(&self) {
        self.shared().machine.begin_stop();
        self.shared().ended.next().await;
    }
}

impl Subscription {
    /// Waits for the next release that is not yanked, removed or late by now. `None` after a shutdown.
    pub async fn next(&self) -> Option<Arc<Release>> {
        let take = |follower: &Follower| {
            let all = follower.catalogue();
            for new in &all.log()[self.next.load(Relaxed)..] {
                self.next.fetch_add(1, Relaxed);
                if !all.is_removed(&new.key) && !all.is_late(new) && !all.is_yanked(&new.name, &new.version) {
                    return Some(new.clone());
                }
            }
            None
        };
        self.shared.wait(take).await
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.shared.machine.begin_stop();
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry").finish_non_exhaustive()
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription").finish_non_exhaustive()
    }
}
