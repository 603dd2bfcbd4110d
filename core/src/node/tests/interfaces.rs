//! The machine loses and gains addresses.

use core::{net::IpAddr, time::Duration};
use std::vec::Vec;

use super::driver::{Driver, addr, peer};
use crate::{
    ConnectionId,
    connection::CloseReason,
    node::{Config, Intent, PeerState, Provenance},
};

/// The local address of every connection.
const OWN: &str = "10.0.0.200";
const SECOND: Duration = Duration::from_secs(1);

/// Lists loopback and these addresses a second later, and returns the connections that are lost.
fn list(driver: &mut Driver, ips: &[&str]) -> Vec<ConnectionId> {
    let ips: Vec<IpAddr> = ips.iter().chain(&["127.0.0.1"]).map(|ip| ip.parse().unwrap()).collect();
    driver.wait(SECOND);
    let lost = driver.call(|node, now| node.handle_interfaces(now, &ips));
    assert!(lost.iter().all(|(_, cause)| cause == "this machine no longer has the address 10.0.0.200"), "{lost:?}");
    lost.into_iter().map(|(id, _)| id).collect()
}

fn connected(ips: &[&str]) -> (Driver, ConnectionId) {
    let mut driver = Driver::new(Config::default());
    let id = driver.reach(peer(7));
    assert_eq!(list(&mut driver, ips), []);
    (driver, id)
}

#[test]
fn a_connection_whose_address_is_replaced_is_dialed_again_at_once_whatever_the_intent() {
    for intent in [Intent::Persistent, Intent::Transient, Intent::Dormant] {
        let mut driver = Driver::new(Config { transient_attempts: 1, ..Config::default() });
        let id = driver.incoming(1);
        driver.open(id, peer(7));
        driver.call(|node, now| node.add_peer(now, peer(7), &[addr(1)], intent)).unwrap();
        assert_eq!(list(&mut driver, &[OWN]), []);
        assert_eq!(list(&mut driver, &["10.0.0.201"]), [id]);
        driver.close(id, CloseReason::Io);
        driver.only_dial();
        let info = driver.node.peer_info(&peer(7)).unwrap();
        assert_eq!((info.failures, info.intent), (0, intent));
    }
}

#[test]
fn a_peer_that_is_being_disconnected_is_not_dialed_again() {
    let (mut driver, id) = connected(&[OWN]);
    driver.call(|node, now| node.add_addr(now, peer(7), &addr(2), Provenance::Manual)).unwrap();
    driver.call(|node, now| node.disconnect(now, peer(7)));
    assert_eq!(list(&mut driver, &["10.0.0.201"]), [id]);
    driver.close(id, CloseReason::Io);
    assert_eq!(driver.node.state(&peer(7)), PeerState::Disconnected);
}

#[test]
fn an_interface_can_be_down_for_three_seconds_while_another_one_is_up() {
    let (mut driver, id) = connected(&[OWN, "192.168.0.2"]);
    for _ in 0..2 {
        assert_eq!(list(&mut driver, &[OWN, "192.168.0.2"]), []);
        (0..3).for_each(|_| assert_eq!(list(&mut driver, &["192.168.0.2"]), []));
    }
    assert_eq!(list(&mut driver, &["192.168.0.2"]), [id]);
}

#[test]
fn a_machine_without_a_network_keeps_its_connections_until_it_has_another_address() {
    let (mut driver, id) = connected(&[OWN, "2001:db8::1"]);
    (0..20).for_each(|_| assert_eq!(list(&mut driver, &["169.254.0.1", "fe80::1"]), []));
    assert_eq!(list(&mut driver, &["2001:db8::2"]), [], "IPv4 may still return");
    assert_eq!(list(&mut driver, &["2001:db8::2", "10.0.0.201"]), [id]);
}

#[test]
fn other_addresses_come_and_go_without_effect() {
    // The second connection has an address that no interface lists, as behind a transparent proxy.
    for own in [OWN, "10.0.0.9"] {
        let (mut driver, _) = connected(&[own, "10.1.0.1"]);
        (2..9).for_each(|last| assert_eq!(list(&mut driver, &[own, &std::format!("10.1.0.{last}")]), []));
    }
}

#[test]
fn a_connection_within_the_machine_stays() {
    let (mut driver, id) = connected(&[OWN]);
    let within = driver.incoming(200);
    driver.open(within, peer(8));
    assert_eq!(list(&mut driver, &["10.0.0.201"]), [id]);
}

#[test]
fn a_new_address_ends_the_backoff() {
    let mut driver = Driver::new(Config::default());
    driver.call(|node, now| node.add_peer(now, peer(7), &[addr(1)], Intent::Persistent)).unwrap();
    for _ in 0..6 {
        driver.fail(driver.only_dial());
        driver.sleep();
    }
    driver.fail(driver.only_dial());
    list(&mut driver, &[]);
    list(&mut driver, &["169.254.0.1"]);
    assert!(driver.dials.is_empty());
    list(&mut driver, &[OWN]);
    driver.fail(driver.only_dial());
    assert!(driver.sleep().unwrap() < 2 * SECOND, "the route may come a moment after the address");
}
