//! Finds the other followers of a registry, and catches up with them.

use std::{
    collections::BTreeMap,
    mem,
    sync::{Mutex, PoisonError, Weak},
    time::Duration,
};

use futures_util::{
    FutureExt, StreamExt,
    future::{Either, join_all},
    stream::FuturesUnordered,
};
use septa_core::{PeerId, progress::Progress};
use septa_driver::{
    Node,
    registry::{Access, Registry},
};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Job, Service};
use crate::failure::Failure;

/// Time that a command looks for a follower before it works with the saved catalogue.
const SEARCH: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(10);
/// Time between two dials of the addresses of a registry without followers.
const REDIAL: Duration = Duration::from_secs(30);
/// Maximum number of peers of the book that are dialed at once. Leaves dial slots for others.
const MAX_DIALS: usize = 16;

impl Service {
    /// Dials the registry's addresses and some known peers, until one answers. Otherwise returns the causes.
    pub(super) async fn dial(&self, registry: &Registry) -> Result<(), Vec<String>> {
        let (node, owner) = (&self.node, registry.owner());
        let given = self.given_addresses(owner).await;
        let addresses = given.into_iter().chain(self.options.seeds.clone()).map(|address| async move {
            let dialed = node.dial_addr(&address).await.map_err(|_| None)?;
            let cause = dialed.failed.first().map(|attempt| format!("{address}: {}", attempt.why));
            if dialed.reached.is_empty() { Err(cause) } else { Ok(()) }
        });
        let mut peers = node.known_peers();
        peers.retain(|peer| node.connection(peer).is_none());
        let peers =
            peers.into_iter().take(MAX_DIALS).map(|peer| node.connect(peer).map(|end| end.map(drop).or(Err(None))));
        let mut dials: FuturesUnordered<_> = addresses.map(Either::Left).chain(peers.map(Either::Right)).collect();
        let mut causes = Vec::new();
        while let Some(outcome) = dials.next().await {
            let Err(cause) = outcome else { return Ok(()) };
            causes.extend(cause);
        }
        Err(causes)
    }

    /// Every [`REDIAL`], dials the addresses of each followed registry that has no connected follower.
    ///
    /// The mesh's bootstrap does not cover this. It only knows the addresses that it was built with, and it stops
    /// dialing once enough peers are connected, even if none of them follows the registry.
    pub(super) async fn keep_dialing(service: Weak<Self>) {
        loop {
            sleep(REDIAL).await;
            let Some(service) = service.upgrade() else { return };
            for registry in service.followed() {
                if registry.followers().is_empty() {
                    let _ = service.dial(&registry).await;
                }
            }
        }
    }

    /// Waits for a connected follower, for as long as one can be expected. Otherwise returns the cause.
    ///
    /// Discovery has had its chance at `since + search_timeout`.
    pub(super) async fn reach(
        &self,
        registry: &Registry,
        since: Instant,
        search_timeout: Duration,
    ) -> Result<(), String> {
        let give_up = async {
            let causes = match timeout(search_timeout, self.dial(registry)).await {
                Ok(Ok(())) => {
                    sleep(search_timeout).await;
                    let differs = match registry.access() {
                        Access::Public => "need its --read-key",
                        Access::ReadKey(_) => "have another read key or are --public",
                    };
                    return format!("the nodes that answer do not follow it, {differs}, or differ in their --key-file");
                }
                Ok(Err(causes)) => causes,
                Err(_) => return "no address answers".to_owned(),
            };
            if self.options.mdns || !self.node.connected_peers().is_empty() {
                sleep_until(since + search_timeout).await;
            }
            if causes.is_empty() { "none was found nearby".to_owned() } else { causes.join(", ") }
        };
        tokio::select! {
            biased;
            () = followers(registry, 1) => Ok(()),
            cause = give_up => Err(cause),
        }
    }
}

/// Waits until `count` followers are connected.
pub(super) async fn followers(registry: &Registry, count: usize) {
    while registry.followers().len() < count {
        sleep(POLL).await;
    }
}

/// The traffic with the followers of a registry, which tells a slow line from a stalled transfer.
pub(super) struct Flow<'a> {
    node: &'a Node,
    registry: &'a Registry,
    progress: Progress,
    counts: BTreeMap<PeerId, u64>,
    /// Only the busiest connection adds to this, or the keep-alive of many would pass for progress.
    moved: u64,
}

impl<'a> Flow<'a> {
    pub(super) fn new(node: &'a Node, registry: &'a Registry) -> Self {
        // The caller keeps the time.
        let (progress, _) = Progress::new(node.runtime().now(), Duration::ZERO);
        let mut flow = Self { node, registry, progress, counts: BTreeMap::new(), moved: 0 };
        flow.has_moved();
        flow
    }

    /// Whether the bytes since the last call justify another wait.
    pub(super) fn has_moved(&mut self) -> bool {
        let before = mem::take(&mut self.counts);
        let mut most = 0;
        for connection in self.registry.followers().iter().filter_map(|peer| self.node.connection(peer)) {
            let stats = connection.stats();
            let count = stats.bytes_sent + stats.bytes_received;
            // A new connection counts from zero.
            most = most.max(count.abs_diff(before.get(&connection.peer_id()).copied().unwrap_or(0)));
            self.counts.insert(connection.peer_id(), count);
        }

        self.moved += most;
        self.progress.check(self.node.runtime().now(), Some(self.moved), false).is_some()
    }
}

/// The followers of each registry that a call has last seen, by the registry's owner.
///
/// A follower is not listed for a moment when its connection is replaced. That can also be between two steps of a call.
#[derive(Default)]
pub(super) struct LastSeen(Mutex<BTreeMap<PeerId, Vec<PeerId>>>);

impl LastSeen {
    /// Whether a registry has followers: those `listed` now, or else the last ones while they are connected.
    fn has_followers(&self, owner: PeerId, listed: Vec<PeerId>, is_connected: impl Fn(&PeerId) -> bool) -> bool {
        let mut registries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let followers = registries.entry(owner).or_default();
        if listed.is_empty() {
            followers.retain(is_connected);
        } else {
            *followers = listed;
        }
        !followers.is_empty()
    }
}

impl Job<'_> {
    /// Runs `work` until the last follower has left, or no bytes have flowed for the call's timeout. True if it has
    /// succeeded.
    pub(super) async fn while_followed<E>(
        &self,
        registry: &Registry,
        work: impl Future<Output = Result<(), E>>,
    ) -> bool {
        let node = &self.service.node;
        let limit = self.call.timeout;
        let is_connected = |peer: &PeerId| node.connection(peer).is_some();
        let has_followers = || self.last_seen.has_followers(registry.owner(), registry.followers(), is_connected);

        // Noted even if `work` is done at once, for the next step of the call.
        let mut is_followed = has_followers();
        let alone = async {
            while is_followed {
                sleep(POLL).await;
                is_followed = has_followers();
            }
        };
        let stalled = async {
            let mut flow = Flow::new(node, registry);
            sleep(limit).await;
            while flow.has_moved() {
                sleep(limit).await;
            }
        };
        tokio::select! {
            biased;
            outcome = work => outcome.is_ok(),
            () = stalled => false,
            () = alone => false,
        }
    }

    /// Returns the call's registries, with the news of the followers that can be reached.
    pub(super) async fn current_registries(&self) -> Result<Vec<Registry>, Failure> {
        let registries = self.registries()?;
        join_all(registries.iter().map(|registry| self.catch_up(registry))).await;
        Ok(registries)
    }

    pub(super) async fn catch_up(&self, registry: &Registry) {
        let (owner, limit) = (registry.owner(), self.call.timeout);
        let cause = match self.service.reach(registry, self.service.started, SEARCH.min(limit)).await {
            Ok(()) if self.while_followed(registry, registry.synced()).await => return,
            Ok(()) => "its catalogue did not arrive".to_owned(),
            Err(cause) => cause,
        };
        let key = registry.key();
        if owner != key || registry.inspect(|catalogue| catalogue.publishers().any(|(other, _)| other != key)) {
            self.events
                .warn(format!("no other node of the registry {owner} was reached ({cause}); news may be missing"))
                .await;
        }
    }
}

#[cfg(test)]
mod tests {
    use septa_core::testing::identity;

    use super::LastSeen;

    #[test]
    fn an_unlisted_follower_counts_for_its_registry_until_it_disconnects() {
        let [owner, other_owner, follower] = [1, 2, 3].map(|seed| identity(seed).peer_id());
        let last_seen = LastSeen::default();
        assert!(last_seen.has_followers(owner, vec![follower], |_| true));

        assert!(last_seen.has_followers(owner, Vec::new(), |_| true));
        assert!(!last_seen.has_followers(other_owner, Vec::new(), |_| true));

        assert!(!last_seen.has_followers(owner, Vec::new(), |_| false));
        assert!(!last_seen.has_followers(owner, Vec::new(), |_| true));
    }
}
