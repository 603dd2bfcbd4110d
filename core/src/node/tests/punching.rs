//! The sockets of a hole punch: which addresses are dialed, and which role each socket takes.

use core::{net::SocketAddr, time::Duration};
use std::{vec, vec::Vec};

use super::{
    circuits::circuit,
    driver::{Driver, addr, peer},
};
use crate::{
    ExpectedPeer, Multiaddr, Role,
    connection::DenyReason,
    node::{Circuit, Config, Endpoints, MAX_PUNCH_ADDRS, Prefix, Punch, Route, Scope},
};

const WINDOW: Duration = Duration::from_millis(500);
const TICK: Duration = Duration::from_nanos(1);
/// The role and the expectation of an ordinary inbound socket.
const STRANGER: (Role, ExpectedPeer) = (Role::Listener, ExpectedPeer::Any);

fn public(port: u16) -> SocketAddr {
    ([8, 8, 8, 8], port).into()
}

fn of_punch(role: Role) -> (Role, ExpectedPeer) {
    (role, ExpectedPeer::Exactly(peer(5)))
}

/// A node with a circuit to peer 5.
fn relayed(scope: Scope) -> Driver {
    let mut driver = Driver::new(Config::default());
    driver.relayed(Circuit { scope, ..circuit() }, peer(5));
    driver
}

impl Driver {
    fn punch(&mut self, role: Role, addrs: &[SocketAddr]) {
        let punch = Punch { peer: peer(5), addrs: addrs.to_vec(), role, port: 4001, window: WINDOW };
        self.call(|node, now| node.punch(now, &punch));
    }

    fn punched_addrs(&self) -> Vec<SocketAddr> {
        self.dials.values().map(|addr| addr.socket_addr().unwrap()).collect()
    }

    fn accept_from(&mut self, remote: SocketAddr) -> (Role, ExpectedPeer) {
        self.try_accept_from(remote).unwrap()
    }

    fn try_accept_from(&mut self, remote: SocketAddr) -> Result<(Role, ExpectedPeer), DenyReason> {
        let endpoints = Endpoints { local: addr(200), remote: Multiaddr::from_socket_addr(remote) };
        let link = self.call(|node, now| node.handle_incoming(now, endpoints))?;
        Ok((link.role, link.expected))
    }
}

#[test]
fn addresses_are_dialed_at_once_up_to_the_maximum() {
    let addrs: Vec<SocketAddr> = (1..).map(public).take(MAX_PUNCH_ADDRS + 1).collect();
    for named in [MAX_PUNCH_ADDRS, MAX_PUNCH_ADDRS + 1] {
        let mut driver = relayed(Scope::Global);
        driver.punch(Role::Dialer, &addrs[..named]);
        assert_eq!(driver.punched_addrs(), addrs[..MAX_PUNCH_ADDRS]);
        assert!(driver.dials.keys().all(|attempt| driver.node.route(*attempt) == Route::Punch(4001)));
        assert_eq!(driver.sleep(), Some(WINDOW));
        assert_eq!((driver.dials.len(), driver.aborted.len()), (0, MAX_PUNCH_ADDRS));
    }
}

#[test]
fn a_banned_address_is_not_punched() {
    let (mut driver, banned) = (relayed(Scope::Global), SocketAddr::from(([7, 7, 7, 7], 1)));
    driver.call(|node, now| node.ban(now, Prefix::host(banned.ip()).into(), None)).unwrap();
    driver.punch(Role::Dialer, &[banned, public(1)]);
    assert_eq!(driver.punched_addrs(), [public(1)]);
}

#[test]
fn only_addresses_within_the_scope_of_the_circuit_are_punched() {
    let parse = |text: &str| text.parse::<SocketAddr>().unwrap();
    let addrs =
        ["8.8.8.8:1", "10.0.0.1:1", "[::ffff:10.0.0.2]:1", "127.0.0.1:1", "224.0.0.1:1", "0.0.0.0:1"].map(parse);
    for (scope, allowed) in [(Scope::Global, 1), (Scope::Network, 3), (Scope::Machine, 4)] {
        let mut driver = relayed(scope);
        driver.punch(Role::Dialer, &addrs);
        let ips = |addrs: &[SocketAddr]| addrs.iter().map(|addr| addr.ip().to_canonical()).collect::<Vec<_>>();
        assert_eq!(ips(&driver.punched_addrs()), ips(&addrs[..allowed]), "{scope:?}");
    }
}

#[test]
fn only_a_relayed_peer_is_punched() {
    let mut driver = Driver::new(Config::default());
    driver.punch(Role::Dialer, &[public(1)]);
    driver.reach(peer(5));
    driver.punch(Role::Dialer, &[public(1)]);
    assert_eq!(driver.punched_addrs(), []);
}

#[test]
fn a_dialed_socket_takes_the_role_of_the_punch_and_ends_the_other_dials() {
    for role in [Role::Dialer, Role::Listener] {
        let mut driver = relayed(Scope::Global);
        driver.punch(role, &[public(1), public(2)]);
        let attempts: Vec<_> = driver.dials.keys().copied().collect();
        let link = driver.dialed(attempts[0]).unwrap();
        assert_eq!((link.role, link.expected), of_punch(role));
        driver.open(link.id().unwrap(), peer(5));
        assert_eq!((driver.node.connection_to(&peer(5)), driver.aborted), (link.id(), vec![attempts[1]]));
    }
}

#[test]
fn an_accepted_socket_takes_the_role_of_the_punch_for_ten_seconds() {
    let mut driver = relayed(Scope::Global);
    driver.punch(Role::Dialer, &[public(1)]);
    assert_eq!(driver.accept_from(([7, 7, 7, 7], 1).into()), STRANGER);
    driver.wait(Duration::from_secs(10) - TICK);
    assert_eq!(driver.accept_from(public(1)), of_punch(Role::Dialer));
    // The timer of the driver can be late.
    driver.now = driver.now.saturating_add(TICK);
    assert_eq!(driver.accept_from(public(1)), STRANGER);
}

#[test]
fn another_port_of_the_address_takes_the_role_until_the_dials_end() {
    let mut driver = relayed(Scope::Global);
    driver.punch(Role::Dialer, &[public(1)]);
    driver.wait(WINDOW - TICK);
    assert_eq!(driver.accept_from(public(2)), of_punch(Role::Dialer));
    driver.wait(TICK);
    assert_eq!(driver.accept_from(public(3)), STRANGER);
}

#[test]
fn another_port_of_the_address_takes_the_role_before_the_dials_begin() {
    let mut driver = relayed(Scope::Global);
    let punch = Punch { peer: peer(5), addrs: vec![public(1)], role: Role::Dialer, port: 4001, window: Duration::ZERO };
    driver.call(|node, now| node.punch(now, &punch));
    assert_eq!(driver.accept_from(public(2)), of_punch(Role::Dialer));
}

#[test]
fn a_punch_claims_a_bounded_number_of_accepted_sockets() {
    let mut driver = relayed(Scope::Global);
    driver.punch(Role::Dialer, &[public(1)]);
    (0..MAX_PUNCH_ADDRS).for_each(|_| assert_eq!(driver.accept_from(public(1)), of_punch(Role::Dialer)));
    assert_eq!(driver.accept_from(public(1)), STRANGER);
}

#[test]
fn the_next_punch_keeps_the_dials_of_the_addresses_that_it_names_again() {
    let mut driver = relayed(Scope::Global);
    driver.punch(Role::Dialer, &[public(1), public(2)]);
    let attempts: Vec<_> = driver.dials.keys().copied().collect();
    driver.punch(Role::Dialer, &[public(2), public(3)]);
    assert_eq!((driver.punched_addrs(), driver.aborted), (vec![public(2), public(3)], vec![attempts[0]]));
}

#[test]
fn an_address_that_is_banned_during_the_punch_is_refused() {
    let mut driver = relayed(Scope::Global);
    driver.punch(Role::Dialer, &[public(1)]);
    driver.call(|node, now| node.ban(now, Prefix::host(public(1).ip()).into(), None)).unwrap();
    assert_eq!(driver.try_accept_from(public(1)), Err(DenyReason::Banned));
}

#[test]
fn sockets_of_a_punch_count_towards_the_limit_of_connections() {
    let config =
        Config { max_connections: 2, max_inbound: 2, high_watermark: 2, low_watermark: 2, ..Config::default() };
    let mut driver = Driver::new(config);
    driver.relayed(Circuit { scope: Scope::Global, ..circuit() }, peer(5));
    driver.punch(Role::Dialer, &[public(1)]);
    assert_eq!(driver.try_accept_from(public(1)), Ok(of_punch(Role::Dialer)));
    assert_eq!(driver.try_accept_from(public(1)), Err(DenyReason::Limit));
}
