//! What a node remembers between two runs.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::FutureExt;
use septa_core::{
    Identity, PeerId,
    node::{BanSubject, BookLimits, KnownAddr, KnownPeer, Provenance, Snapshot, WallTime},
};
use septa_driver::{
    FileStorage, Node, Storage,
    node::{BuildError, Component, Event, EventFilter, EventKind, Intent, PeerState},
    storage::{Loaded, StorageError},
};

use super::{LONG, Nodes, states, until};
use crate::world::calm;

/// Keeps the last snapshot in memory and counts.
#[derive(Default)]
struct Memory {
    kept: Mutex<Option<Snapshot>>,
    stores: Mutex<Vec<Result<(), StorageError>>>,
    failing: Mutex<bool>,
}

impl Storage for Memory {
    fn load(&self) -> Result<Loaded, StorageError> {
        Ok(self.kept.lock().unwrap().clone().map_or(Loaded::Nothing, |kept| Loaded::Snapshot(Box::new(kept))))
    }

    fn store(&self, snapshot: &Snapshot) -> Result<(), StorageError> {
        let failing = *self.failing.lock().unwrap();
        let result = if failing { Err(StorageError::DiskFull { path: "/full".into() }) } else { Ok(()) };
        if !failing {
            *self.kept.lock().unwrap() = Some(snapshot.clone());
        }
        self.stores.lock().unwrap().push(result.clone());
        result
    }
}

impl Memory {
    fn stores(&self) -> usize {
        self.stores.lock().unwrap().len()
    }
}

#[test]
fn a_node_that_restarts_finds_its_persistent_peers_and_keeps_its_bans() {
    let mut nodes = Nodes::new(calm(), 2);
    let bob = nodes.nodes[1].clone();
    let carol = Identity::from_ed25519_seed([77; 32]).peer_id();
    let storage = Arc::new(Memory::default());
    let host = nodes.hosts[0].clone();
    let make =
        || Node::builder(Identity::from_ed25519_seed([50; 32])).storage(storage.clone()).build(host.clone()).unwrap();
    let (first, second) = (make(), make);
    let second = nodes.run(async {
        let addr = bob.bind(&nodes.addr(1)).await.unwrap();
        first.add_peer(bob.peer_id(), &[addr], Intent::Persistent).unwrap();
        first.ban(carol, Some(Duration::from_secs(3600))).unwrap();
        first.set_metadata(bob.peer_id(), "name", b"bob").unwrap();
        // In the middle of the dial.
        first.shutdown_gracefully(LONG).await.unwrap();
        assert!(nodes.simulation.now() < septa_core::Instant::from_nanos(1_000_000_000));
        let second = second();
        assert!(second.recollection().set_aside.is_none());
        until(&mut states(&second, bob.peer_id()), PeerState::Established).await;
        assert_eq!(second.metadata(&bob.peer_id(), "name").unwrap(), b"bob");
        assert_eq!(second.bans()[0].subject, BanSubject::Peer(carol));
        second
    });
    nodes.nodes.push(second);
    nodes.end();
}

#[test]
fn changes_are_gathered_and_stored_once_each_interval_and_at_the_end() {
    let mut nodes = Nodes::new(calm(), 1);
    let storage = Arc::new(Memory::default());
    let identity = Identity::from_ed25519_seed([50; 32]);
    let node = Node::builder(identity).storage(storage.clone()).build(nodes.hosts[0].clone()).unwrap();
    let peer = |seed| Identity::from_ed25519_seed([seed; 32]).peer_id();
    nodes.run(async {
        nodes.sleep(Duration::from_secs(60)).await;
        assert_eq!(storage.stores(), 0, "nothing has changed");
        for seed in 100..150 {
            node.add_peer(peer(seed), &[nodes.addr(7)], Intent::Dormant).unwrap();
            nodes.sleep(Duration::from_millis(90)).await;
        }
        assert_eq!(storage.stores(), 0, "the interval is not over");
        nodes.sleep(Duration::from_secs(1)).await;
        assert_eq!(storage.stores(), 1);
        nodes.sleep(Duration::from_secs(60)).await;
        assert_eq!(storage.stores(), 1);
        assert_eq!(storage.kept.lock().unwrap().as_ref().unwrap().peers.len(), 50);
        node.add_peer(peer(99), &[nodes.addr(7)], Intent::Dormant).unwrap();
        node.shutdown_gracefully(LONG).await.unwrap();
        assert_eq!(storage.stores(), 2, "what was not stored yet is stored at the end");
        assert_eq!(storage.kept.lock().unwrap().as_ref().unwrap().peers.len(), 51);
    });
    nodes.nodes.push(node);
    nodes.end();
}

#[test]
fn a_storage_that_fails_is_tried_again_and_shown_in_the_health() {
    let mut nodes = Nodes::new(calm(), 1);
    let storage = Arc::new(Memory::default());
    let identity = Identity::from_ed25519_seed([50; 32]);
    let node = Node::builder(identity).storage(storage.clone()).build(nodes.hosts[0].clone()).unwrap();
    nodes.run(async {
        assert!(node.health().is_healthy);
        *storage.failing.lock().unwrap() = true;
        let mut events = node.subscribe(EventFilter::new().kind(EventKind::Failing).kind(EventKind::Recovered));
        node.add_peer(nodes.peer(0), &[nodes.addr(7)], Intent::Dormant).unwrap();
        nodes.sleep(Duration::from_secs(16)).await;
        let Some(Event::Failing { component: Component::Storage, cause }) = events.try_next() else {
            panic!("no event")
        };
        assert!(cause.contains("No space left on device"), "{cause}");
        assert_eq!(events.try_next(), None, "once, however often it is tried");
        assert_eq!(storage.stores(), 3, "once each interval, not more often");
        let health = node.health();
        assert!(!health.is_healthy && health.storage_error.unwrap().contains("free disk space"));
        *storage.failing.lock().unwrap() = false;
        nodes.sleep(Duration::from_secs(6)).await;
        assert!(node.health().is_healthy);
        assert_eq!(events.try_next(), Some(Event::Recovered { component: Component::Storage }));
        assert_eq!(storage.kept.lock().unwrap().as_ref().unwrap().peers.len(), 1);
        // One that fails at the end does not hold up the end.
        *storage.failing.lock().unwrap() = true;
        node.remove_peer(nodes.peer(0)).unwrap();
        assert!(node.shutdown_gracefully(LONG).await.unwrap_err().storage.is_some());
        assert!(!node.health().is_running);
    });
    nodes.nodes.push(node);
    nodes.end();
}

#[test]
fn a_second_node_on_the_same_file_is_refused_and_a_corrupt_one_is_set_aside() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("book.json");
    std::fs::write(&path, "{\"version\": 1, not json").unwrap();
    let mut nodes = Nodes::new(calm(), 1);
    let storage = Arc::new(FileStorage::open(&path).unwrap());
    assert!(matches!(FileStorage::open(&path), Err(StorageError::Locked { .. })));
    let identity = Identity::from_ed25519_seed([50; 32]);
    let node = Node::builder(identity).storage(storage).build(nodes.hosts[0].clone()).unwrap();
    let (set_aside, why) = node.recollection().set_aside.clone().unwrap();
    assert!(set_aside.exists() && !why.is_empty());
    nodes.nodes.push(node);
    nodes.end();
}

#[test]
fn everything_that_is_wrong_with_a_configuration_is_told_at_once() {
    let nodes = Nodes::new(calm(), 1);
    let config = septa_driver::node::Config { max_dials: 0, max_connections: 0, ..Default::default() };
    let limits = septa_driver::node::NodeLimits { max_waiting_streams: 0, ..Default::default() };
    let identity = Identity::from_ed25519_seed([50; 32]);
    let builder = Node::builder(identity).config(config).limits(limits).agent_version(&"x".repeat(300));
    let Err(BuildError::Config(errors)) = builder.build(nodes.hosts[0].clone()) else { panic!() };
    let text = errors.to_string();
    for expected in ["max_dials", "max_connections", "max_waiting_streams", "agent version"] {
        assert!(text.contains(expected), "{expected} in {text}");
    }
    nodes.end();
}

#[test]
fn the_end_tells_whether_everything_was_stored() {
    let storage = Arc::new(Memory::default());
    let mut nodes = Nodes::new(calm(), 2);
    let make = || {
        let builder = Node::builder(Identity::from_ed25519_seed([50; 32])).storage(storage.clone());
        builder.build(nodes.hosts[0].clone()).unwrap()
    };
    let (first, second) = (make(), make());
    nodes.run(async {
        for (node, is_full) in [(&first, true), (&second, false)] {
            *storage.failing.lock().unwrap() = is_full;
            node.add_peer(nodes.peer(0), &[nodes.addr(7)], Intent::Dormant).unwrap();
            let expected = if is_full { Err(Some(StorageError::DiskFull { path: "/full".into() })) } else { Ok(()) };
            assert_eq!(node.shutdown_gracefully(LONG).await.map_err(|error| error.storage), expected);
        }
        assert_eq!(
            nodes.nodes[0].shutdown_gracefully(LONG).await,
            Ok(()),
            "there is nothing to store without a storage"
        );
    });
    nodes.nodes.extend([first, second]);
    nodes.end();
}

/// What a full book on a real disk costs a node that meets 20 peers in half a minute.
#[test]
fn a_full_book_is_not_written_anew_for_a_few_peers() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("book.json");
    let storage = Arc::new(FileStorage::open(&path).unwrap());
    let known = |number: u32| {
        let [_, a, b, c] = number.to_be_bytes();
        let peer = PeerId::from_bytes(&[0, 3, a, b, c]).unwrap();
        let addr = format!("/ip4/10.{a}.{b}.{c}/tcp/4001").parse().unwrap();
        let last_seen = WallTime::from_secs(i64::from(number));
        let addr = KnownAddr { addr, provenance: Provenance::Identify, last_success: None, failures: 0 };
        KnownPeer {
            peer,
            addrs: vec![addr],
            metadata: Default::default(),
            protected: false,
            intent: Intent::Dormant,
            last_seen,
        }
    };
    let max_peers = BookLimits::default().max_peers;
    let full = Snapshot { peers: (0..u32::try_from(max_peers).unwrap()).map(known).collect(), bans: Vec::new() };
    storage.store(&full).unwrap();
    let before = std::fs::read(&path).unwrap();

    let mut nodes = Nodes::new(calm(), 1);
    let host = nodes.hosts[0].clone();
    let node = nodes.run(async {
        let builder = Node::builder(Identity::from_ed25519_seed([50; 32])).storage(storage.clone());
        let node = builder.start(host).await.unwrap();
        assert_eq!(node.known_peers().len(), max_peers);
        for seed in 100..120 {
            let peer = Identity::from_ed25519_seed([seed; 32]).peer_id();
            node.add_peer(peer, &[nodes.addr(7)], Intent::Dormant).unwrap();
            nodes.sleep(Duration::from_millis(1500)).await;
        }
        assert_eq!(node.shutdown_gracefully(LONG).await, Ok(()));
        node
    });
    let after = std::fs::read(&path).unwrap();
    assert!(after.starts_with(&before), "it was written anew");
    let written = after.len() - before.len();
    // Each peer evicts another one.
    assert!(written < 20 * 500, "{written} bytes for 20 peers");
    let found = storage.recover().unwrap();
    assert_eq!((found.snapshot.peers.len(), found.damage), (max_peers, None));
    nodes.nodes.push(node);
    nodes.end();
}

#[test]
fn a_flush_stores_at_once_and_returns_the_outcome_of_a_store_that_began_after_it() {
    let mut nodes = Nodes::new(calm(), 1);
    let storage = Arc::new(Memory::default());
    let identity = Identity::from_ed25519_seed([50; 32]);
    let node = Node::builder(identity).storage(storage.clone()).build(nodes.hosts[0].clone()).unwrap();
    let peer = |seed| Identity::from_ed25519_seed([seed; 32]).peer_id();
    let stored_bans = || storage.kept.lock().unwrap().as_ref().unwrap().bans.len();
    nodes.run(async {
        assert_eq!(nodes.nodes[0].flush_book().await, Err(StorageError::NoStorage));

        node.ban(peer(100), None).unwrap();
        assert_eq!(futures_util::future::join(node.flush_book(), node.flush_book()).await, (Ok(()), Ok(())));
        assert_eq!((stored_bans(), storage.stores()), (1, 1));

        *storage.failing.lock().unwrap() = true;
        node.ban(peer(101), None).unwrap();
        assert_eq!(node.flush_book().await, Err(StorageError::DiskFull { path: "/full".into() }));
        *storage.failing.lock().unwrap() = false;
        assert_eq!((node.flush_book().await, stored_bans()), (Ok(()), 2));
        assert!(nodes.simulation.now() < septa_core::Instant::from_nanos(1_000_000_000), "no interval was waited for");

        node.shutdown_gracefully(LONG).await.unwrap();
        assert_eq!(node.flush_book().await, Ok(()));
    });
    nodes.nodes.push(node);
    nodes.end();
}

/// Never comes back from a store, as a disk that has gone away.
struct Hanging;

impl Storage for Hanging {
    fn load(&self) -> Result<Loaded, StorageError> {
        Ok(Loaded::Nothing)
    }

    fn store(&self, _: &Snapshot) -> Result<(), StorageError> {
        unreachable!("the runtime below never runs it")
    }
}

#[test]
fn a_storage_that_hangs_does_not_hold_up_the_end_beyond_its_deadline() {
    let mut nodes = Nodes::new(calm(), 1);
    let host = Arc::new(super::hanging::Hanging::new(nodes.hosts[0].clone()));
    let identity = Identity::from_ed25519_seed([50; 32]);
    let node = Node::builder(identity).storage(Arc::new(Hanging)).build(host).unwrap();
    nodes.run(async {
        node.add_peer(nodes.peer(0), &[nodes.addr(7)], Intent::Dormant).unwrap();
        nodes.sleep(Duration::from_secs(34)).await;
        let health = node.health();
        assert_eq!((health.storing_for, health.is_healthy), (Some(Duration::from_secs(29)), true));
        nodes.sleep(Duration::from_secs(1)).await;
        assert!(!node.health().is_healthy);
        let begin = nodes.simulation.now();
        let (flushed, ended) =
            futures_util::future::join(node.flush_book(), node.shutdown_gracefully(Duration::from_secs(2))).await;
        assert_eq!(flushed, Err(StorageError::Unfinished));
        assert_eq!(ended.unwrap_err().storage, Some(StorageError::Unfinished));
        let took = nodes.simulation.now().saturating_duration_since(begin);
        assert!(took >= Duration::from_secs(2) && took < Duration::from_millis(2100), "{took:?}");
        assert_eq!(node.live_tasks(), 0);
    });
    nodes.nodes.push(node);
    nodes.end();
}

/// A book that takes for ever to read.
struct Endless;

impl Storage for Endless {
    fn load(&self) -> Result<Loaded, StorageError> {
        panic!("read by a task")
    }

    fn store(&self, _: &Snapshot) -> Result<(), StorageError> {
        Ok(())
    }
}

#[test]
fn starting_with_a_large_book_does_not_block_the_caller() {
    let nodes = Nodes::new(calm(), 1);
    let host = Arc::new(super::hanging::Hanging::new(nodes.hosts[0].clone()));
    let starting = Node::builder(Identity::from_ed25519_seed([50; 32])).storage(Arc::new(Endless)).start(host);
    assert!(starting.now_or_never().is_none());
    nodes.end();
}
