//! The tasks that connect the machine to gossip, the DHT and the disk.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use septa_core::group::{self, ExchangeGate};
use septa_mesh::{
    exchange::PeerExchange,
    registry::{Access, Event},
};

use super::{notice::Notice, shared::Shared};
use crate::{
    dht::{Dht, Key},
    machine::Running,
    mesh::Topic,
    time::{after, within},
};

/// Time between two attempts to save while the disk fails.
const SAVE_RETRY: Duration = Duration::from_secs(5);
/// Followers after which a lookup in the DHT ends. Many of them may be asleep.
const ENOUGH_FOLLOWERS: usize = 20;

/// Carries out the machine's events, and ends the registry after the last one.
pub(super) struct Dispatcher(pub(super) Arc<Shared>);

impl Dispatcher {
    /// `place` counts the registry as followed.
    pub(super) async fn run(
        self,
        topic: Option<Topic>,
        exchange: Option<Running<ExchangeGate<PeerExchange>>>,
        place: impl Send,
    ) {
        let shared = &self.0;
        while let Some(event) = shared.machine.next().await {
            match event {
                group::Event::Inner(Event::Gossip(head)) => {
                    // Gossip would hold the head for a subscriber, and a shutdown would report it as lost. A follower
                    // that connects later compares heads anyway.
                    let Some(topic) = topic.as_ref().filter(|topic| !topic.peers().is_empty()) else { continue };
                    // If gossip is stuck or shut down, the machine sends the head to its neighbours itself.
                    let runtime = &**shared.node.runtime();
                    within(runtime, after(runtime, Duration::from_secs(1)), topic.publish(head)).await;
                }
                group::Event::Inner(Event::FindFollowers) => shared.lonely.push((), 0),
                group::Event::Inner(Event::Conflict(conflict)) => shared.notify(Notice::Conflict(conflict)),
                group::Event::Inner(Event::Exhausted(key)) => shared.notify(Notice::Exhausted(key)),
                group::Event::Refused { peer, reason } => shared.notify(Notice::Refused(peer, reason)),
                // Subscriptions read releases from the catalogue.
                _ => {}
            }
        }

        shared.stopped.close();
        if let Some(exchange) = exchange {
            exchange.stop().await;
        }
        if let Err(error) = shared.save().await {
            shared.notify(Notice::NotSaved(error));
        }
        if let Some(dht) = shared.files.dht() {
            dht.withdraw(&dht_key(shared));
        }
        drop((shared.store.next().await, topic, place));
    }
}

/// Also runs if the runtime ends, so that no caller waits forever.
impl Drop for Dispatcher {
    fn drop(&mut self) {
        self.0.stopped.close();
        self.0.store.close();
        self.0.notices.close();
        self.0.ended.close();
    }
}

pub(super) async fn save_changes(shared: Arc<Shared>) {
    while shared.machine.until(|gate| gate.inner().has_unsaved() || shared.has_unwritten.load(Relaxed)).await {
        if let Err(error) = shared.save().await {
            shared.notify(Notice::NotSaved(error));
            while shared.save().await.is_err() {
                shared.node.runtime().sleep(SAVE_RETRY).await;
            }
            shared.notify(Notice::Saved);
        }
    }
}

pub(super) async fn confirm_owners(shared: Arc<Shared>) {
    while shared.machine.until(|gate| gate.inner().has_unconfirmed()).await {
        let unix_time = shared.node.runtime().unix_time();
        shared.with(|follower, now| follower.confirm_owners(now, unix_time));
    }
}

/// A failed lookup is no error: the machine asks again, and other ways of discovery go on.
pub(super) async fn find_followers(shared: Arc<Shared>) {
    let key = dht_key(&shared);
    let mut is_announced = false;
    loop {
        if let Some(dht) = shared.files.dht().map(Dht::in_background) {
            is_announced = is_announced || dht.announce(key.clone()).is_ok();
            shared.lonely.next().await;
            _ = dht.wait_for_peers(1).await;
            let found = dht.find_holders(key.clone(), ENOUGH_FOLLOWERS).await.unwrap_or_default();
            let others = found.iter().map(|provider| provider.id).filter(|id| *id != shared.node.peer_id()).collect();
            shared.with(|follower, _| follower.handle_found(others));
        } else {
            shared.lonely.next().await;
        }
    }
}

/// Connects to the publishers of the releases that are fetched. At first, no other node has them.
pub(super) async fn find_publishers(shared: Arc<Shared>) {
    while let Some(key) = shared.sought.next().await {
        if let Some(dht) = shared.files.dht().map(Dht::in_background)
            && shared.read(|follower| follower.followers().all(|peer| peer != key))
        {
            _ = dht.find_peer(key).await;
        }
    }
}

fn dht_key(shared: &Shared) -> Key {
    let owner = shared.read(|follower| follower.catalogue().owner());
    match &shared.access {
        Access::Public => Key::registry(owner.as_bytes()),
        // Otherwise anybody who knows the owner could list the followers.
        Access::ReadKey(key) => Key::registry(&[owner.as_bytes(), key.to_hex().as_bytes()].concat()),
    }
}
