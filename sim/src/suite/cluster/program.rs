//! The program that each host of a cluster runs.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use septa_core::{
    PeerId,
    node::{DialError, KnownPeer},
    yamux::INITIAL_WINDOW,
};
use septa_driver::{Node, node::Intent, runtime::Runtime};

use super::{disk::Disk, member::Member, options::MAX_EXCHANGES, shared::Shared};
use crate::{
    Boot,
    suite::{
        coverage, events,
        exchange::{self, EXCHANGE},
        setup::{addr, closed_addr, draw, draw_length, lock},
        waiting::within,
    },
};

const ONCE: &str = "an exchange arrives at most once";
const ENDS_WELL: &str = "an exchange that starts after recovery succeeds";

/// An active exchange. Dropped when it ends or its host stops.
struct InFlight(Arc<AtomicU64>);

impl InFlight {
    fn new(count: &Arc<AtomicU64>) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count.clone())
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Runs one life of a node.
pub(super) async fn run(shared: Arc<Shared>, place: usize, boot: Boot) {
    let Boot { runtime, identity, storage, journal, restarts, .. } = boot;
    let disk = Arc::new(Disk::new(storage, identity.peer_id(), shared.kept.clone(), shared.referee.clone()));
    let builder = Node::builder(identity)
        .config(shared.options.config.clone())
        .connection_config(shared.options.connection.clone())
        .storage(disk.clone());
    let node = match builder.build(runtime.clone()) {
        Ok(node) => node,
        Err(error) => return shared.referee.blame("a node can be made", error.to_string()),
    };
    let remembered = disk.check(&node);
    let addr = addr(shared.transport, place);
    if let Err(error) = node.bind(&addr).await {
        return shared.referee.blame("a node can listen", format!("{addr}: {error}"));
    }
    let Ok(mut incoming) = node.accept(EXCHANGE) else { return };
    let before = lock(&shared.members[place]).replace(node.clone());
    if let Some(before) = before {
        shared.coverage.note(if before.peer_id() == node.peer_id() { coverage::SAME } else { coverage::OTHER });
    }
    lock(&shared.known).insert(node.peer_id());

    let member = Member { place, life: restarts, node: node.clone(), shared: shared.clone() };
    let (watching, events, on_event) = (member.clone(), node.events(), shared.options.on_event.clone());
    let watch = async move { events::watch(&watching, events, &journal, &*on_event).await };
    member.spawn("events", watch);
    member.spawn("discovery", discover(shared.clone(), place, node, remembered));
    member.spawn("exchanges", begin_exchanges(member.clone()));
    (shared.options.on_start)(member.clone());
    while let Some(inbound) = incoming.next().await {
        (shared.options.on_stream)(&member, &inbound);
        let (mut stream, is_known) = (inbound.stream, member.knows(&inbound.peer));
        let (shared, runtime) = (shared.clone(), runtime.clone());
        member.spawn("receiver", async move {
            let pause = || shared.pause(&*runtime);
            let received = exchange::receive(&mut stream, pause, &shared.referee).await;
            if let Ok(received) = received {
                // Other peers can send any keys.
                if is_known && !lock(&shared.arrived).insert(received.key) {
                    shared.referee.blame(ONCE, format!("key {:x} arrived twice at node {}", received.key, place + 1));
                }
                let _ = exchange::answer(&mut stream, &received).await;
            }
        });
    }
}

impl Shared {
    /// Pauses after each chunk that a receiver reads.
    async fn pause(&self, runtime: &dyn Runtime) {
        let pause = self.options.pause;
        if !pause.is_zero() {
            if self.options.connection.yamux.memory.used() > INITIAL_WINDOW as usize {
                self.coverage.note(coverage::UNREAD);
            }
            runtime.sleep(pause).await;
        }
    }
}

/// Repeatedly looks up the current peers, as a discovery service would report them.
///
/// Peers that the node restored from its disk are not reported: it must find them by itself.
async fn discover(shared: Arc<Shared>, place: usize, node: Node, remembered: Vec<KnownPeer>) {
    let runtime = node.runtime().clone();
    let is_at = |known: &KnownPeer, other| known.addrs.iter().any(|known| known.addr == addr(shared.transport, other));
    let mut known: BTreeMap<usize, PeerId> = BTreeMap::new();
    for (other, found) in wanted(&shared, place).flat_map(|other| remembered.iter().map(move |found| (other, found))) {
        if is_at(found, other) {
            // If two peers have lived there, at least one of them is gone.
            let is_second = known.insert(other, found.peer).is_some_and(|first| node.remove_peer(first).is_err());
            if is_second {
                return;
            }
        }
    }
    loop {
        for other in wanted(&shared, place) {
            let Some(peer) = lock(&shared.members[other]).as_ref().map(Node::peer_id) else { continue };
            if known.get(&other) == Some(&peer) {
                continue;
            }
            if known.remove(&other).is_some_and(|before| node.remove_peer(before).is_err()) {
                return;
            }
            match node.add_peer(
                peer,
                &[addr(shared.transport, other), closed_addr(shared.transport, other)],
                Intent::Persistent,
            ) {
                Ok(()) => drop(known.insert(other, peer)),
                // Banned because of failed handshakes, and not for long.
                Err(DialError::Banned) => {}
                Err(_) => return,
            }
        }
        let told = known.values().copied();
        lock(&shared.kept).entry(node.peer_id()).or_default().tell_peers(told, runtime.now());
        if shared.is_quiet.load(Ordering::Relaxed) {
            return;
        }
        runtime.sleep(Duration::from_millis(500)).await;
    }
}

fn wanted(shared: &Shared, place: usize) -> impl Iterator<Item = usize> {
    shared.options.edges.iter().filter(move |(one, _)| *one == place).map(|(_, other)| *other)
}

/// Starts exchanges with each partner in turn. Both ends of an edge do so.
async fn begin_exchanges(member: Member) {
    let shared = &member.shared;
    let mut rng = member.node.runtime().seed().public_stream();
    let partners: Vec<usize> = member.edges().collect();
    let in_flight = Arc::new(AtomicU64::new(0));
    let mut turn = draw(&mut rng, partners.len() as u64) as usize;
    loop {
        member.sleep(shared.options.exchange_every).await;
        if member.is_quiet() || partners.is_empty() {
            return;
        }
        if in_flight.load(Ordering::Relaxed) >= MAX_EXCHANGES {
            continue;
        }
        turn = (turn + 1) % partners.len();
        let Some(peer) = member.peer_at(partners[turn]) else { continue };
        // Smaller than the keys of other kinds.
        let (key, length) = (rng.next_u64() >> 2, draw_length(&mut rng, shared.options.exchange_bytes));
        let exchange = PlannedExchange { to: partners[turn], peer, key, length, is_stable: member.is_stable() };
        let (sender, places) = (member.clone(), (InFlight::new(&shared.in_flight), InFlight::new(&in_flight)));
        member.spawn("sender", async move {
            exchange.run(&sender).await;
            drop(places);
        });
    }
}

struct PlannedExchange {
    to: usize,
    peer: PeerId,
    key: u64,
    length: u64,
    /// The exchange has no reason to fail.
    is_stable: bool,
}

impl PlannedExchange {
    async fn run(&self, member: &Member) {
        let Self { to, peer, key, length, is_stable } = *self;
        let (node, shared) = (&member.node, &member.shared);
        let exchange = async {
            let mut stream = node.open_stream(&peer, &[EXCHANGE]).await?;
            exchange::send(&mut stream, key, length, &shared.referee).await
        };
        let max_wait = shared.options.longest_exchange(length);
        let outcome = match is_stable {
            true => within(&**node.runtime(), max_wait, exchange).await,
            // Its end is checked when the cluster comes to rest.
            false => Some(exchange.await),
        };
        let why = match outcome {
            Some(Ok(())) => {
                *lock(&shared.finished).entry((member.place, to)).or_default() += 1;
                return;
            }
            Some(Err(_)) if !is_stable => return,
            Some(Err(error)) => error.to_string(),
            None => format!("it takes longer than {max_wait:?}"),
        };
        shared.referee.blame(ENDS_WELL, format!("{length} bytes from {} to {peer}: {why}", node.peer_id()));
    }
}
