//! What an application can do if only a limited relay leads to its peer.

use std::{assert_matches, time::Duration};

use futures_util::future::join;
use septa_contract::world::ECHO;
use septa_driver::{
    OpenStreamError,
    channel::Received,
    nat::{CircuitLimit, Path, RelayConfig},
    node::{Event, OpenError, PeerState, ReachError},
};
use septa_sim::NatOptions;

use super::{HOME, Internet, SECOND, SYMMETRIC, TestNode, assert_echoes, waiting};

const LIMIT: CircuitLimit = CircuitLimit { duration: Some(Duration::from_secs(120)), bytes: Some(128 << 10) };

/// Returns a limited relay, a dialer, and a listener that echoes.
async fn hosts(internet: &Internet, router: NatOptions, is_allowed: bool) -> [TestNode; 3] {
    let relay = internet.relay(RelayConfig::default()).await;
    let alice = internet.behind(router, |node| node.allow_limited_relays(is_allowed)).await;
    let bob = internet.behind(router, |node| relay.as_relay()(node).allow_limited_relays(is_allowed)).await;
    bob.serve_echo();
    [relay, alice, bob]
}

#[test]
fn without_a_punch_only_pings_use_the_circuit() {
    Internet::run(async |internet| {
        let [relay, alice, bob] = hosts(internet, SYMMETRIC, false).await;
        let (mut events, peer) = (alice.path_events(), bob.peer_id());
        let [near, far] = [&alice, &bob].map(|host| host.channel("chat").unwrap());
        near.send(peer, &b"there"[..]).await.unwrap();
        far.send(alice.peer_id(), &b"back"[..]).await.unwrap();

        let only_relay = ReachError::OnlyLimitedRelay { peer, relay: relay.peer_id() };
        assert_eq!(alice.connect_to(&bob.circuit().await).await.unwrap_err(), only_relay);
        assert_eq!(alice.connect(peer).await.unwrap_err(), only_relay);
        let connection = alice.connection(&peer).unwrap();
        let (path, circuit) = (connection.path(), *connection.path().circuit().unwrap());
        assert_eq!((circuit.limit, circuit.is_restricted), (Some(LIMIT), true));
        let relayed = Event::PathChanged { peer, connection: connection.id().unwrap(), path };
        assert_eq!(waiting(&mut events), [relayed, Event::StaysRelayed { peer, circuit }]);

        for (from, to) in [(&alice, peer), (&bob, alice.peer_id())] {
            let error = from.open_stream(&to, &[ECHO]).await.unwrap_err();
            assert_matches!(error, OpenError::Stream { error: OpenStreamError::LimitedRelay, .. });
            assert_eq!(from.state(&to), PeerState::Connected);
        }
        for channel in [near, far] {
            assert_eq!(internet.within(20 * SECOND, channel.recv()).await, None);
        }
        connection.ping().await.unwrap();
    });
}

#[test]
fn an_application_that_allows_it_uses_the_circuit_until_the_relay_cuts_it() {
    Internet::run(async |internet| {
        let [_relay, alice, bob] = hosts(internet, SYMMETRIC, true).await;
        let [near, far] = [&alice, &bob].map(|host| host.channel("chat").unwrap());
        let connection = alice.connect_to(&bob.circuit().await).await.unwrap();
        let (start, circuit) = (internet.now(), *connection.path().circuit().unwrap());
        assert_eq!((circuit.limit, circuit.is_restricted), (Some(LIMIT), false));
        assert_echoes(&mut alice.open_stream(&bob.peer_id(), &[ECHO]).await.unwrap()).await;
        near.send(bob.peer_id(), &b"hi"[..]).await.unwrap();
        assert_matches!(far.recv().await, Some(Received::Message { body, .. }) if body == "hi");

        let reason = connection.closed().await;
        let lasted = internet.since(start);
        assert!((119 * SECOND..=120 * SECOND).contains(&lasted), "{lasted:?}: {reason}");
    });
}

#[test]
fn a_listener_that_knows_no_address_of_its_peer_waits_for_the_punch() {
    Internet::run(async |internet| {
        let [_relay, alice, bob] = hosts(internet, HOME, false).await;
        let (mut events, circuit) = (bob.path_events(), bob.circuit().await);
        let listening = async {
            assert_matches!(events.next().await, Some(Event::PathChanged { path: Path::Relayed(_), .. }));
            bob.connect(alice.peer_id()).await
        };
        let (far, near) = join(listening, alice.connect_to(&circuit)).await;
        assert_eq!([far, near].map(|connection| connection.unwrap().path()), [Path::Direct; 2]);
    });
}

#[test]
fn streams_and_messages_wait_for_the_punch() {
    Internet::run(async |internet| {
        let [_relay, alice, bob] = hosts(internet, HOME, false).await;
        let [near, far] = [&alice, &bob].map(|host| host.channel("chat").unwrap());
        near.send(bob.peer_id(), &b"hi"[..]).await.unwrap();
        alice.dial_addr(&bob.circuit().await).await.unwrap();
        let path = || alice.connection(&bob.peer_id()).unwrap().path();
        assert_ne!(path(), Path::Direct);

        let streaming = async {
            let mut stream = alice.open_stream(&bob.peer_id(), &[ECHO]).await.unwrap();
            assert_eq!(path(), Path::Direct);
            assert_echoes(&mut stream).await;
        };
        let receiving = async {
            assert_matches!(far.recv().await, Some(Received::Message { body, .. }) if body == "hi");
            assert_eq!(path(), Path::Direct);
        };
        join(streaming, receiving).await;
    });
}
