//! Errors say what the operating system has said, and who has done what.

use std::{assert_matches, future::poll_fn, io, sync::Arc, time::Duration};

use futures_util::future::join;
use septa_core::{
    Identity, Multiaddr,
    connection::{Config, DenyReason, DialSecurity, HandshakeMode, HandshakeRefusal, Layer},
};
use septa_driver::{
    CloseReason, ListenError, Node, RefuseReason,
    node::{DialFailure, Event, EventFilter, EventKind, ReachError},
};

use crate::{
    faulty::{Faults, Faulty, fail},
    node::Nodes,
    world::{ECHO, World, calm, next_connection},
};

/// A node on a host that fails when it is told to.
fn carol(world: &World) -> (Node, Arc<Faults>) {
    let (host, faults) = Faulty::around(&world.simulation.host("carol"));
    (Node::builder(Identity::from_ed25519_seed([3; 32])).build(host).unwrap(), faults)
}

/// `EMFILE`.
const TOO_MANY_FILES: i32 = if cfg!(windows) { 10_024 } else { 24 };
/// `EPROTO` of Linux and macOS. Windows has none, and reports `WSAECONNABORTED`.
const PROTOCOL_ERROR: i32 = if cfg!(windows) {
    10_053
} else if cfg!(target_vendor = "apple") {
    100
} else {
    71
};
/// `ETIMEDOUT`.
#[cfg(target_os = "linux")]
const TIMED_OUT: i32 = 110;

#[test]
fn connecting_and_listening_keep_the_cause_of_the_system() {
    let world = World::new(calm());
    let (carol, faults) = carol(&world);
    world.run(async {
        let system = io::Error::from_raw_os_error;
        fail(&faults.connects, system(TOO_MANY_FILES));
        let dial = async |addr: &Multiaddr| carol.dial_addr(addr).await.unwrap().failed[0].why.to_string();
        let error = dial(&world.bob_addr()).await;
        assert!(error.contains("Too many open files"), "{error}");
        fail(&faults.connects, io::Error::other("the proxy said no"));
        assert_eq!(dial(&world.bob_addr()).await, "the proxy said no");

        let name: Multiaddr = "/dns4/nosuch.test/tcp/4001".parse().unwrap();
        let said = "failed to lookup address information: Name or service not known";
        for (said, expected) in [
            (said, "Name or service not known"),
            ("Temporary failure in name resolution", "Temporary failure in name resolution"),
            ("Non-recoverable failure in name resolution", "Non-recoverable failure in name resolution"),
        ] {
            fail(&faults.resolves, io::Error::other(said));
            let error = dial(&name).await;
            assert!(error.contains(expected), "{error}");
        }

        let local = Multiaddr::from_socket_addr((world.simulation.ip(3), 0).into());
        fail(&faults.listens, system(TOO_MANY_FILES));
        let error = carol.bind(&local).await.unwrap_err();
        assert!(
            matches!(error, ListenError::Io { .. }) && error.to_string().contains("Too many open files"),
            "{error}"
        );
        fail(&faults.listens, io::Error::other("not on a Sunday"));
        let error = carol.bind(&local).await.unwrap_err();
        assert!(error.to_string().ends_with("not on a Sunday"), "{error}");
        let _losses = carol.shutdown_gracefully(Duration::ZERO).await;
    });
    world.end();
}

#[test]
fn a_node_tells_of_each_address_what_the_system_said() {
    let nodes = Nodes::new(calm(), 1);
    let (host, faults) = Faulty::around(&nodes.simulation.host("carol"));
    let node = Node::builder(Identity::from_ed25519_seed([50; 32])).build(host).unwrap();
    let bob = Identity::from_ed25519_seed([51; 32]).peer_id();
    nodes.run(async {
        let addr = nodes.addr(0).with_peer(bob).unwrap();
        fail(&faults.connects, io::ErrorKind::PermissionDenied.into());
        let error = node.connect_to(&addr).await.unwrap_err();
        let ReachError::Failed { attempts, .. } = &error else { panic!("{error}") };
        assert_matches!(attempts[0].why, DialFailure::System { .. }, "{error}");
        assert!(error.to_string().contains("permission denied (a firewall"), "{error}");
        node.remove_peer(bob).unwrap();
        let name: Multiaddr = format!("/dns4/nosuch.test/tcp/4001/p2p/{bob}").parse().unwrap();
        fail(&faults.resolves, io::Error::other("failed to lookup address information: Name or service not known"));
        let error = node.connect_to(&name).await.unwrap_err().to_string();
        assert!(error.contains("/dns4/nosuch.test/tcp/4001: Name or service not known"), "{error}");
        node.shutdown_gracefully(Duration::ZERO).await.unwrap();
    });
    nodes.end();
}

/// Clients that have gone before they were accepted, as Linux and macOS report them.
#[test]
fn aborted_dialers_cost_a_listener_no_pause_and_are_no_error() {
    let world = World::new(calm());
    let (carol, faults) = carol(&world);
    world.run(async {
        let addr = Multiaddr::from_socket_addr((world.simulation.ip(3), 4001).into());
        let aborted = [io::ErrorKind::ConnectionAborted, io::ErrorKind::InvalidInput, io::ErrorKind::ConnectionReset];
        aborted.into_iter().cycle().take(30).for_each(|kind| fail(&faults.accepts, kind.into()));
        fail(&faults.accepts, io::Error::from_raw_os_error(PROTOCOL_ERROR));
        let mut failures = carol.subscribe(EventFilter::new().kind(EventKind::Failing));
        let addr = carol.bind(&addr).await.unwrap();
        let before = world.simulation.now();
        world.alice.connect_to(&addr).await.unwrap();
        assert!(faults.accepts.lock().unwrap().is_empty());
        assert_eq!(world.simulation.now(), before);
        carol.shutdown_gracefully(Duration::from_secs(1)).await.unwrap();
        assert_eq!(failures.next().await, None);
    });
    world.end();
}

/// Else an error that comes again at once, for ever, would keep a processor busy.
#[test]
fn a_listener_that_is_broken_pauses_whatever_it_says() {
    let world = World::new(calm());
    let (carol, faults) = carol(&world);
    world.run(async {
        let addr = Multiaddr::from_socket_addr((world.simulation.ip(3), 4001).into());
        (0..=4096).for_each(|_| fail(&faults.accepts, io::ErrorKind::InvalidInput.into()));
        let mut failures = carol.subscribe(EventFilter::new().kind(EventKind::Failing));
        carol.bind(&addr).await.unwrap();
        assert_matches!(failures.next().await, Some(Event::Failing { cause, .. }) if cause.contains("invalid input"));
        let _losses = carol.shutdown_gracefully(Duration::from_secs(1)).await;
    });
    world.end();
}

#[cfg(target_os = "linux")]
#[test]
fn a_network_that_fails_is_named_and_a_peer_that_resets_an_idle_connection_has_ended_it() {
    let world = World::new(calm());
    let (carol, faults) = carol(&world);
    world.run(async {
        let addr = world.listen().await;
        let connect = async || {
            // Until the last connection has ended at both nodes.
            world.simulation.sleep(Duration::from_secs(60)).await;
            let (far, near) = join(next_connection(&world.bob), carol.connect_to(&addr)).await;
            let near = near.unwrap();
            near.ping().await.unwrap();
            far.ping().await.unwrap();
            (near, far)
        };
        let (near, far) = connect().await;
        fail(&faults.reads, io::Error::from_raw_os_error(TIMED_OUT));
        far.ping().await.unwrap_err();
        let reason = near.closed().await;
        assert_eq!(reason.to_string(), "the network failed: Connection timed out");
        let (near, _far) = connect().await;
        fail(&faults.writes, io::Error::other("forbidden by a rule of the firewall"));
        near.ping().await.unwrap_err();
        let reason = near.closed().await;
        assert_eq!(reason, CloseReason::Failed { cause: "forbidden by a rule of the firewall".to_owned() });

        let (near, far) = connect().await;
        world.simulation.reset_connections();
        assert_eq!((near.closed().await, far.closed().await), (CloseReason::Eof, CloseReason::Eof));
        let _losses = carol.shutdown_gracefully(Duration::from_secs(1)).await;
    });
    world.end();
}

#[test]
fn another_peer_than_the_expected_one_is_named_with_its_address() {
    let nodes = Nodes::new(calm(), 2);
    let [alice, bob] = [0, 1].map(|number| nodes.nodes[number].clone());
    let expected = Identity::from_ed25519_seed([77; 32]).peer_id();
    nodes.run(async {
        bob.bind(&nodes.addr(1)).await.unwrap();
        let addr = nodes.addr(1).with_peer(expected).unwrap();
        let error = alice.connect_to(&addr).await.unwrap_err().to_string();
        let found = bob.peer_id();
        let words = format!(
            "{}: the handshake failed: another peer answered: expected peer {expected}, found {found}",
            nodes.addr(1)
        );
        assert!(error.contains(&words), "{error}");
    });
    nodes.end();
}

/// A peer without the handshake of the applications refuses at once, whoever has dialed.
#[test]
fn a_peer_without_our_handshake_is_refused_within_some_round_trips() {
    let handshake = HandshakeMode::Application { timeout: Duration::from_secs(30) };
    let with_handshake = || Config { handshake, ..Config::default() };
    let unsupported = CloseReason::HandshakeRefused(HandshakeRefusal::Stream(RefuseReason::Unsupported));
    for dialer_has_it in [true, false] {
        let world = World::with(
            calm(),
            |alice| if dialer_has_it { alice.connection_config(with_handshake()) } else { alice },
            |bob| if dialer_has_it { bob } else { bob.connection_config(with_handshake()) },
        );
        world.run(async {
            let before = world.simulation.now();
            let mut closed = [&world.bob, &world.alice][usize::from(dialer_has_it)]
                .subscribe(EventFilter::new().kind(EventKind::Closed));
            let addr = world.listen().await;
            if dialer_has_it {
                world.alice.keep(addr).unwrap();
            } else {
                // The listener learns it from the first stream of the application.
                let near = world.alice.connect_to(&addr).await.unwrap();
                assert!(near.open_stream(&[ECHO]).await.unwrap().read_chunk().await.is_err());
            }
            assert_matches!(closed.next().await, Some(Event::Closed { reason, .. }) if reason == unsupported);
            let took = world.simulation.now().saturating_duration_since(before);
            assert!(took < Duration::from_millis(100), "{took:?}");
        });
        world.end();
    }
}

#[test]
fn a_node_gives_a_peer_without_our_handshake_up_at_once() {
    let handshake = HandshakeMode::Application { timeout: Duration::from_secs(30) };
    let config = Config { handshake, ..Config::default() };
    let nodes = Nodes::with(
        calm(),
        2,
        |number, builder| {
            if number == 0 { builder.connection_config(config.clone()) } else { builder }
        },
    );
    let [alice, bob] = [0, 1].map(|number| nodes.nodes[number].clone());
    nodes.run(async {
        let addr = bob.bind(&nodes.addr(1)).await.unwrap();
        let before = nodes.simulation.now();
        let error = alice.connect_to(&addr).await.unwrap_err();
        let took = nodes.simulation.now().saturating_duration_since(before);
        assert!(took < Duration::from_millis(100), "{took:?}: {error}");
    });
    nodes.end();
}

#[test]
fn a_handshake_that_fails_is_told_with_the_address() {
    let nodes = Nodes::new(calm(), 2);
    let bob = nodes.nodes[1].clone();
    nodes.run(async {
        let addr = bob.bind(&nodes.addr(1)).await.unwrap();
        let mut events = bob.subscribe(EventFilter::new().kind(EventKind::HandshakeFailed));
        let mut socket = nodes.hosts[0].connect(addr.socket_addr().unwrap()).await.unwrap();
        let proposal = b"\x13/multistream/1.0.0\n\x0d/secio/1.0.0\n";
        poll_fn(|cx| socket.writer.poll_write(cx, proposal)).await.unwrap();
        nodes.sleep(Duration::from_millis(10)).await;
        let dialed_from = Multiaddr::from_socket_addr(socket.local);
        drop(socket);
        let Some(Event::HandshakeFailed { remote, reason, .. }) = events.next().await else { panic!("no event") };
        assert_eq!((remote, reason), (dialed_from, CloseReason::NothingInCommon(Layer::Security)));
    });
    nodes.end();
}

#[test]
fn a_dial_tells_another_node_with_the_same_identity_from_the_node_itself() {
    for security in [DialSecurity::Noise, DialSecurity::Tls] {
        let simulation = septa_sim::Simulation::new(1);
        let builder = || Node::builder(Identity::from_ed25519_seed([1; 32])).dial_security(security);
        let nodes = ["node", "twin"].map(|name| builder().build(simulation.host(name)).unwrap());
        let failures = simulation.block_on(async {
            let mut failures = Vec::new();
            for (node, host) in nodes.iter().zip(1..) {
                let addr = node.bind(&Multiaddr::from_socket_addr((simulation.ip(host), 4001).into())).await.unwrap();
                let dialed = nodes[0].dial_addr(&addr.without_peer().unwrap()).await.unwrap();
                failures.extend(dialed.failed.iter().map(|attempt| attempt.why.clone()));
            }
            failures
        });
        let itself = DialFailure::Denied(DenyReason::SelfDial);
        assert_eq!(failures.unwrap(), [itself, DialFailure::SharedIdentity], "{security:?}");
    }
}
