//! Connections through relays: how they are dialed and admitted, and when a direct one replaces them.

use core::{assert_matches, time::Duration};
use std::{format, vec::Vec};

use super::driver::{Driver, addr, ordered, peer};
use crate::{
    ConnectionId, ExpectedPeer, Link, Multiaddr, PeerId,
    connection::{CloseReason, codes},
    link::{ConnectionMessage, NodeMessage, Query},
    node::{
        Circuit, Config, Endpoints, Event, Intent, MAX_PENDING_CIRCUITS, Path, PeerState, Provenance, Route, Scope,
    },
};

pub(super) const RETIRE: ConnectionMessage = ConnectionMessage::Retire { code: codes::connection::SUPPLANTED };

pub(super) fn circuit() -> Circuit {
    Circuit { relay: peer(9), limit: None, is_restricted: false, scope: Scope::Global }
}

/// The address through the relay at one of its IPs.
fn through(ip: usize) -> Multiaddr {
    format!("/ip4/9.9.{ip}.9/tcp/4001/p2p/{}/p2p-circuit", peer(9)).parse().unwrap()
}

impl Driver {
    fn offered(&mut self, ip: usize, circuit: Circuit, source: PeerId) -> Link {
        let endpoints = Endpoints { local: addr(200), remote: through(ip) };
        self.call(|node, now| node.handle_incoming_circuit(now, endpoints, circuit, source)).unwrap()
    }

    /// Opens an inbound circuit.
    pub(super) fn relayed(&mut self, circuit: Circuit, source: PeerId) -> ConnectionId {
        let id = self.offered(0, circuit, source).id().unwrap();
        self.open(id, source);
        id
    }

    /// Opens an outbound circuit.
    fn reach_relayed(&mut self, peer: PeerId) -> ConnectionId {
        self.call(|node, now| node.add_peer(now, peer, &[through(0)], Intent::Persistent)).unwrap();
        let (attempt, _) = self.dials.pop_first().unwrap();
        let endpoints = Endpoints { local: addr(200), remote: through(0) };
        let link = self.call(|node, now| node.handle_dialed_circuit(now, attempt, endpoints, circuit()));
        let id = link.unwrap().id().unwrap();
        self.open(id, peer);
        id
    }

    pub(super) fn direct(&mut self, number: u8, peer: PeerId) -> ConnectionId {
        let id = self.incoming(number);
        self.open(id, peer);
        id
    }

    /// Checks that a connection is retired, and answers the probe that lets it return.
    #[track_caller]
    pub(super) fn retire_to_standby(&mut self, id: ConnectionId) {
        self.answer_probe(id);
        assert_eq!(self.take(id), Some(RETIRE));
    }

    fn take_paths(&mut self) -> Vec<Path> {
        let path = |event| if let Event::PathChanged { path, .. } = event { Some(path) } else { None };
        self.take_events().into_iter().filter_map(path).collect()
    }
}

/// The end that decides among duplicates and the end that does not, each with the other's id.
pub(super) fn both_ends() -> [(Driver, PeerId); 2] {
    let (small, large) = ordered();
    [(small, large), (large, small)].map(|(local, remote)| (Driver::of(local, Config::default()), remote))
}

#[test]
fn a_direct_connection_replaces_an_older_circuit_once_it_has_answered() {
    for is_dialed in [false, true] {
        for (mut driver, remote) in both_ends() {
            let relayed = if is_dialed { driver.reach_relayed(remote) } else { driver.relayed(circuit(), remote) };
            let direct = driver.direct(1, remote);
            assert_eq!((driver.node.connection_to(&remote), driver.take(relayed)), (Some(direct), None));
            driver.answer_probe(direct);
            driver.retire_to_standby(relayed);
            assert_eq!(driver.take(direct), None);
            assert_eq!(driver.take_paths(), [Path::Relayed(circuit()), Path::Direct]);
        }
    }
}

#[test]
fn a_newer_circuit_gives_way_to_a_direct_connection_that_answers() {
    for is_dialed in [false, true] {
        for (mut driver, remote) in both_ends() {
            let direct = if is_dialed { driver.reach(remote) } else { driver.direct(1, remote) };
            let relayed = driver.relayed(circuit(), remote);
            assert_eq!((driver.node.connection_to(&remote), driver.take(relayed)), (Some(direct), None));
            driver.answer_probe(direct);
            driver.retire_to_standby(relayed);
            assert_eq!(driver.take(direct), None);
            assert_eq!(driver.take_paths(), []);
        }
    }
}

#[test]
fn a_circuit_replaces_a_direct_connection_that_is_silent() {
    for (mut driver, remote) in both_ends() {
        let (direct, relayed) = (driver.direct(1, remote), driver.relayed(circuit(), remote));
        assert_matches!(driver.take(direct), Some(ConnectionMessage::Query(Query::Probe(_))));
        driver.wait(Config::default().settle_timeout);
        assert_eq!((driver.take(direct), driver.take(relayed)), (Some(RETIRE), None));
        assert_eq!(driver.node.connection_to(&remote), Some(relayed));
        assert_eq!(driver.take_paths(), [Path::Relayed(circuit())]);
    }
}

#[test]
fn a_direct_connection_that_answers_late_replaces_the_circuit_again() {
    for (mut driver, remote) in both_ends() {
        let direct = driver.direct(1, remote);
        let relayed = driver.relayed(circuit(), remote);
        driver.wait(Duration::from_secs(2));
        assert_eq!(driver.node.connection_to(&remote), Some(relayed));

        driver.answer_probe(direct);
        assert_eq!(driver.take(direct), Some(RETIRE));
        driver.answer_probe(direct);
        assert_eq!(driver.take(direct), Some(ConnectionMessage::Reinstate));
        driver.retire_to_standby(relayed);
        assert_eq!(driver.take_paths(), [Path::Relayed(circuit()), Path::Direct]);
    }
}

#[test]
fn a_circuit_stays_in_use_until_the_direct_connection_is_ready() {
    for (mut driver, remote) in both_ends() {
        let (relayed, direct) = (driver.relayed(circuit(), remote), driver.incoming(1));
        driver.secure(direct, remote);
        assert_eq!(driver.take(direct), Some(ConnectionMessage::Admission(Ok(()))));
        driver.tell(direct, NodeMessage::Opened { is_ready: false, is_shutting_down: false });
        driver.answer_probe(direct);
        assert_eq!((driver.node.connection_to(&remote), driver.take(relayed)), (Some(relayed), None));
        driver.tell(direct, NodeMessage::Opened { is_ready: true, is_shutting_down: false });
        driver.retire_to_standby(relayed);
        assert_eq!(driver.node.connection_to(&remote), Some(direct));
    }
}

#[test]
fn a_kept_peer_is_dialed_again_when_its_direct_path_fails_beside_a_retiring_circuit() {
    for (mut driver, remote) in both_ends() {
        let relayed = driver.reach_relayed(remote);
        let direct = driver.direct(1, remote);
        driver.answer_probe(direct);
        driver.retire_to_standby(relayed);

        driver.close(direct, CloseReason::KeepAliveTimeout);
        assert_eq!(driver.node.connection_to(&remote), None);
        driver.wait(Duration::from_secs(2));
        driver.only_dial();
    }
}

#[test]
fn a_circuit_returns_when_the_direct_connection_ends_unless_it_is_restricted() {
    for is_restricted in [false, true] {
        for (mut driver, remote) in both_ends() {
            let relayed = driver.relayed(Circuit { is_restricted, ..circuit() }, remote);
            let direct = driver.direct(1, remote);
            driver.answer_probe(direct);
            driver.retire_to_standby(relayed);

            driver.close(direct, CloseReason::Eof);
            assert_eq!(driver.node.connection_to(&remote), (!is_restricted).then_some(relayed));
        }
    }
}

#[test]
fn a_restricted_circuit_is_final_only_without_a_direct_connection_in_the_making() {
    let (mut driver, remote) = (Driver::new(Config::default()), peer(5));
    let circuit = Circuit { is_restricted: true, ..circuit() };
    driver.relayed(circuit, remote);
    assert_eq!((driver.node.state(&remote), driver.node.only_limited_relay(&remote)), (PeerState::Connected, None));
    driver.take_events();
    (0..2).for_each(|_| driver.call(|node, now| node.stay_relayed(now, remote)));
    assert_eq!(driver.take_events(), [Event::StaysRelayed { peer: remote, circuit }]);
    assert_eq!(driver.node.only_limited_relay(&remote), Some(circuit));

    let direct = driver.incoming(1);
    driver.secure(direct, remote);
    assert_eq!(driver.node.only_limited_relay(&remote), None);
    driver.tell(direct, NodeMessage::Opened { is_ready: true, is_shutting_down: false });
    assert_eq!(driver.node.state(&remote), PeerState::Established);
}

/// Returns the addresses in the order in which they are dialed if none answers, each with its time in milliseconds.
fn dial_order(addrs: &[Multiaddr]) -> Vec<(Multiaddr, u128)> {
    let mut driver = Driver::new(Config::default());
    driver.call(|node, now| node.add_peer(now, peer(5), addrs, Intent::Persistent)).unwrap();
    let (start, mut order) = (driver.now, Vec::new());
    while order.len() < addrs.len() {
        let new = driver.dials.values().filter(|addr| order.iter().all(|(seen, _)| seen != *addr));
        let time = driver.now.saturating_duration_since(start).as_millis();
        order.extend(new.map(|addr| (addr.clone(), time)).collect::<Vec<_>>());
        driver.sleep().unwrap();
    }
    order
}

#[test]
fn circuits_are_dialed_last_and_after_twice_the_pause() {
    let order = dial_order(&[through(0), addr(1), through(1), addr(2)]);
    assert_eq!(order, [(addr(1), 0), (addr(2), 250), (through(0), 750), (through(1), 1250)]);
}

#[test]
fn silent_direct_addresses_leave_one_slot_to_a_circuit() {
    let order = dial_order(&[through(0), addr(1), addr(2), addr(3), addr(4), addr(5)]);
    assert_eq!(order[2..5], [(addr(3), 500), (through(0), 1000), (addr(4), 10_000)]);
}

#[test]
fn a_circuit_has_twice_the_time_and_its_relay_is_not_resolved_here() {
    let (mut driver, remote) = (Driver::new(Config::default()), peer(5));
    let named: Multiaddr = format!("/dns4/relay.example/tcp/1/p2p/{}/p2p-circuit", peer(9)).parse().unwrap();
    driver.call(|node, now| node.add_peer(now, remote, &[named], Intent::Persistent)).unwrap();
    let attempt = driver.only_dial();
    assert_eq!(driver.node.route(attempt), Route::Circuit { peer: remote, scope: Scope::Machine, is_manual: true });
    assert_eq!(driver.sleep(), Some(2 * Config::default().dial_timeout));
    assert_eq!(driver.aborted, [attempt]);
}

#[test]
fn one_pending_circuit_too_many_replaces_the_oldest() {
    let mut driver = Driver::new(Config::default());
    // Neither of these counts.
    driver.incoming(1);
    driver.relayed(circuit(), peer(5));
    let ids: Vec<_> = (0..MAX_PENDING_CIRCUITS).map(|ip| driver.offered(ip, circuit(), peer(6)).id()).collect();
    assert_eq!(driver.sent.len(), 0);
    driver.offered(MAX_PENDING_CIRCUITS, circuit(), peer(6));
    let close = ConnectionMessage::Close { code: codes::connection::RESOURCE_LIMIT };
    assert_eq!((driver.take(ids[0].unwrap()), driver.sent.len()), (Some(close), 0));
}

#[test]
fn the_handshake_of_a_circuit_accepts_only_the_source_that_the_relay_has_named() {
    let link = Driver::new(Config::default()).offered(0, circuit(), peer(5));
    assert_eq!(link.expected, ExpectedPeer::Exactly(peer(5)));
}

#[test]
fn a_pinned_peer_is_dialed_from_its_port() {
    for (port, route) in [(Some(4001), Route::Preferably(4001)), (None, Route::Plain)] {
        let mut driver = Driver::new(Config::default());
        driver.call(|node, now| node.pin(now, peer(9), Some(1)));
        driver.call(|node, now| node.pin(now, peer(9), port));
        driver.call(|node, now| node.add_peer(now, peer(9), &[addr(9)], Intent::Persistent)).unwrap();
        assert_eq!(driver.node.route(driver.only_dial()), route);
    }
}

#[test]
fn pinned_peers_and_relays_with_circuits_are_not_trimmed() {
    let mut driver = Driver::new(Config { high_watermark: 3, low_watermark: 1, ..Config::default() });
    driver.call(|node, now| node.pin(now, peer(8), Some(4001)));
    let [pinned, relay, stranger] = [8, 9, 10].map(|number| driver.direct(number, peer(number)));
    let relayed = driver.relayed(circuit(), peer(5));
    driver.wait(Duration::from_secs(60));
    let is_closed = [pinned, relay, stranger, relayed].map(|id| driver.take(id).is_some());
    assert_eq!(is_closed, [false, false, true, true]);

    driver.call(|node, now| node.pin(now, peer(8), None));
    [stranger, relayed].into_iter().for_each(|id| driver.close(id, CloseReason::Local));
    // These are too young to be trimmed.
    (11..13).for_each(|number| _ = driver.direct(number, peer(number)));
    assert_eq!([pinned, relay].map(|id| driver.take(id).is_some()), [true; 2]);
}

#[test]
fn a_shutdown_closes_the_connection_to_a_relay_after_its_circuits() {
    let mut driver = Driver::new(Config::default());
    let relay = driver.direct(9, peer(9));
    let circuits = [5, 6].map(|number| driver.relayed(circuit(), peer(number)));
    driver.call(|node, now| node.shutdown(now));
    let close = Some(ConnectionMessage::Close { code: codes::connection::SHUTDOWN });
    for id in circuits {
        assert_eq!((&driver.take(id), driver.take(relay)), (&close, None));
        driver.close(id, CloseReason::Local);
    }
    assert_eq!(driver.take(relay), close);
}

#[test]
fn a_circuit_through_a_name_enters_the_book_only_if_it_was_dialed_without_a_scope() {
    let named: Multiaddr = format!("/dns4/relay.example/tcp/4001/p2p/{}/p2p-circuit", peer(9)).parse().unwrap();
    for (addr, scope, kept) in
        [(&named, Scope::Global, 0), (&named, Scope::Machine, 1), (&through(0), Scope::Global, 1)]
    {
        let mut driver = Driver::new(Config::default());
        driver.call(|node, now| node.dial_addr(now, &addr.with_peer(peer(3)).unwrap(), scope)).unwrap();
        let (attempt, _) = driver.dials.pop_first().unwrap();
        let endpoints = Endpoints { local: super::driver::addr(200), remote: through(0) };
        let link = driver.call(|node, now| node.handle_dialed_circuit(now, attempt, endpoints, circuit()));
        driver.open(link.unwrap().id().unwrap(), peer(3));
        assert_eq!(driver.node.book().dial_addrs(&peer(3)).count(), kept, "{addr} {scope:?}");
    }
}

#[test]
fn only_a_chosen_peer_at_a_chosen_private_relay_can_name_private_addresses() {
    let scope_of = |is_relay_chosen: bool, is_peer_chosen: bool, is_relay_public: bool| {
        let mut driver = Driver::new(Config::default());
        driver.node.set_relays(&Vec::from_iter(addr(1).with_peer(peer(9)).ok().filter(|_| is_relay_chosen)));
        driver.reach(peer(9));
        if is_relay_public {
            let public = "/ip4/9.9.9.9/tcp/4001".parse().unwrap();
            driver.call(|node, now| node.add_addr(now, peer(9), &public, Provenance::Identify)).unwrap();
        }
        if is_peer_chosen {
            driver.call(|node, now| node.set_allow_list(now, [peer(9), peer(5)]));
        }
        let id = driver.relayed(circuit(), peer(5));
        driver.node.scope_of(id).unwrap()
    };

    assert_eq!(scope_of(true, true, false), Scope::Network);
    assert_eq!(
        [scope_of(false, true, false), scope_of(true, false, false), scope_of(true, true, true)],
        [Scope::Global; 3]
    );
}
