//! Connecting, accepting, and whom to trust.

use std::{
    assert_matches,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use septa_core::{
    Identity, Multiaddr, Role,
    crypto::{AeadKey, Provider, RustCrypto, X25519Key},
};
use septa_driver::{
    CloseReason, ListenError, Node,
    node::{BuildError, Config, DialFailure, Event, EventFilter, EventKind, NodeLimits, ReachError},
};

use crate::world::{World, calm, conditions};

/// Lets alice dial `addr` in vain, and returns why the last attempt has failed.
async fn failure(world: &World, addr: &Multiaddr) -> DialFailure {
    match world.alice.connect_to(addr).await {
        Err(ReachError::Failed { mut attempts, peer, .. }) => {
            world.alice.remove_peer(peer).unwrap();
            attempts.pop().unwrap().why
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn both_ends_know_each_other() {
    for conditions in conditions(16) {
        let world = World::new(conditions);
        let (near, far) = world.run(world.connected());
        assert_eq!((near.peer_id(), far.peer_id()), (world.bob.peer_id(), world.alice.peer_id()), "{conditions:?}");
        assert_eq!(near.remote_addr(), far.local_addr());
        assert_eq!(near.local_addr(), far.remote_addr());
        assert_eq!(near.channel_binding(), far.channel_binding());
        assert_eq!((near.role(), far.role()), (Role::Dialer, Role::Listener));
        drop((near, far));
        world.end();
    }
}

#[test]
fn a_wrong_peer_is_refused_by_both_ends() {
    for conditions in conditions(8) {
        let world = World::new(conditions);
        let stranger = Identity::from_ed25519_seed([9; 32]).peer_id();
        let mut failures = world.bob.subscribe(EventFilter::new().kind(EventKind::HandshakeFailed));
        world.run(async {
            world.listen().await;
            let why = failure(&world, &world.bob_addr().with_peer(stranger).unwrap()).await;
            assert_matches!(why, DialFailure::Closed(CloseReason::Protocol(_)));
            assert_matches!(failures.next().await, Some(Event::HandshakeFailed { role: Role::Listener, .. }));
        });
        world.end();
    }
}

#[test]
fn an_address_without_a_peer_needs_a_decision() {
    let world = World::new(calm());
    let addr = world.bob_addr();
    let error = world.run(world.alice.connect_to(&addr)).unwrap_err();
    assert!(error.to_string().contains("/p2p/"), "{error}");
    world.run(world.listen());
    assert_eq!(world.run(world.alice.dial_addr(&addr)).unwrap().reached, [world.bob.peer_id()]);
}

#[test]
fn names_are_resolved_and_their_addresses_tried_in_turn() {
    let world = World::new(calm());
    let (nobody, bob) = (world.simulation.ip(77), world.simulation.ip(2));
    world.simulation.add_name("bob.example", vec![nobody, bob]);
    let at = |name: &str| format!("{name}/tcp/4001/p2p/{}", world.bob.peer_id()).parse().unwrap();
    world.run(async {
        world.listen().await;
        assert_eq!(failure(&world, &at("/dns4/nowhere.example")).await, DialFailure::ResolveFailed);
        assert_eq!(failure(&world, &at("/dns6/bob.example")).await, DialFailure::ResolveFailed);
        let connection = world.alice.connect_to(&at("/dns/bob.example")).await.unwrap();
        assert_eq!(connection.remote_addr(), world.bob_addr());
    });
    world.end();
}

#[test]
fn nobody_there_means_an_error_with_address_and_reason() {
    let world = World::new(calm());
    let addr = world.bob_addr().with_peer(world.bob.peer_id()).unwrap();
    let error = world.run(world.alice.connect_to(&addr)).unwrap_err().to_string();
    assert!(error.contains("/ip4/10.0.0.2/tcp/4001: the other end refused"), "{error}");
}

#[test]
fn a_listener_that_says_nothing_costs_the_connect_timeout() {
    let world = World::new(calm());
    world.run(async {
        let _silent = world.bob.runtime().listen((world.simulation.ip(2), 4001).into()).await.unwrap();
        let why = failure(&world, &world.bob_addr().with_peer(world.bob.peer_id()).unwrap()).await;
        assert_matches!(why, DialFailure::TimedOut | DialFailure::Closed(CloseReason::UpgradeTimeout));
    });
    assert_eq!(world.simulation.now().as_nanos(), 10_000_000_000);
    world.end();
}

#[test]
fn listening_fails_at_once_where_it_cannot_work() {
    let world = World::new(calm());
    world.run(async {
        let addr = world.bob.bind("/ip4/127.0.0.1/tcp/0").await.unwrap();
        assert_ne!(addr.socket_addr().unwrap().port(), 0);
        assert_eq!(world.bob.listen_addrs(), std::slice::from_ref(&addr));
        let taken = world.bob.bind(&addr).await.unwrap_err();
        assert!(taken.to_string().contains("address in use"), "{taken}");
        let elsewhere = world.bob.bind("/ip4/10.0.0.1/tcp/1").await.unwrap_err();
        assert_matches!(elsewhere, ListenError::Io { .. }, "{elsewhere}");
        for unsuitable in ["/ip4/127.0.0.1/udp/1/quic", "/dns/example.com/tcp/1", "/memory/1"] {
            let error = world.bob.bind(unsuitable.parse::<Multiaddr>().unwrap()).await.unwrap_err();
            assert_matches!(error, ListenError::Unsupported { .. }, "{unsuitable}: {error}");
        }
        assert!(world.bob.stop_listening(&addr));
        assert_eq!(world.bob.listen_addrs(), []);
    });
    world.end();
}

#[test]
fn a_node_reports_every_wrong_value_at_once() {
    let simulation = septa_sim::Simulation::new(1);
    let error = Node::builder(Identity::from_ed25519_seed([1; 32]))
        .limits(NodeLimits { max_waiting_streams: 0, ..Default::default() })
        .config(Config { max_dials: 0, ..Default::default() })
        .agent_version(&"x".repeat(257))
        .build(simulation.host("a"))
        .unwrap_err();
    assert_matches!(&error, BuildError::Config(errors) if errors.iter().count() == 3, "{error}");
}

/// Pure Rust that counts the keys it makes.
#[derive(Default, Debug)]
struct Counting(AtomicUsize);

impl Provider for Counting {
    fn chacha20_poly1305(&self, key: &[u8; 32]) -> Box<dyn AeadKey> {
        RustCrypto.chacha20_poly1305(key)
    }
    fn x25519_key(&self, secret: &[u8; 32]) -> Box<dyn X25519Key> {
        self.0.fetch_add(1, Ordering::Relaxed);
        RustCrypto.x25519_key(secret)
    }
    fn sha256(&self, parts: &[&[u8]]) -> [u8; 32] {
        RustCrypto.sha256(parts)
    }
    fn ed25519_sign(&self, seed: &[u8; 32], message: &[u8]) -> [u8; 64] {
        RustCrypto.ed25519_sign(seed, message)
    }
}

#[test]
fn the_provider_of_the_builder_wins_over_the_runtimes() {
    let counting = Arc::new(Counting::default());
    let world = World::with(calm(), |builder| builder.provider(counting.clone()), |builder| builder);
    world.run(async {
        let _connected = world.connected().await;
    });
    // Its static key, and the ephemeral one of a single handshake.
    assert_eq!(counting.0.load(Ordering::Relaxed), 2);
    world.end();
}
