//! Dials of addresses whose peers are unknown.

use std::{format, vec, vec::Vec};

use super::driver::{Driver, addr, ordered, peer};
use crate::{
    Multiaddr,
    connection::{CloseReason, DenyReason},
    link::ConnectionMessage,
    node::{Config, DialFailure, Dialed, Event, Intent, MAX_ADDR_DIALS, PeerState, Provenance, Scope},
};

fn dial(driver: &mut Driver, addr: &Multiaddr) -> Result<(), DialFailure> {
    driver.call(|node, now| node.dial_addr(now, addr, Scope::Machine)).map(drop)
}

fn dial_name(driver: &mut Driver, suffix: &str, scope: Scope, ips: &[Multiaddr]) {
    let name = format!("/dns/seeds.example/tcp/4001{suffix}").parse().unwrap();
    driver.call(|node, now| node.dial_addr(now, &name, scope)).unwrap();
    let (id, _) = driver.resolves.pop_first().unwrap();
    driver.call(|node, now| node.handle_resolved(now, id, ips));
}

fn outcomes(driver: &mut Driver) -> Vec<Dialed> {
    let outcome = |event| if let Event::AddrDialed { outcome, .. } = event { Some(outcome) } else { None };
    driver.take_events().into_iter().filter_map(outcome).collect()
}

fn failures(outcome: &Dialed) -> Vec<DialFailure> {
    outcome.failed.iter().map(|failed| failed.why.clone()).collect()
}

#[test]
fn each_ip_of_a_name_can_be_another_peer_a_stranger_or_the_node_itself() {
    let mut driver = Driver::new(Config { allow_list: Some([peer(3), peer(4)].into()), ..Config::default() });
    dial_name(&mut driver, "", Scope::Machine, &[3, 4, 5, 6, 7].map(addr));
    for number in [3, 4] {
        let id = driver.dialed(driver.only_dial()).unwrap().id().unwrap();
        driver.open(id, peer(number));
        assert_eq!(driver.node.state(&peer(number)), PeerState::Established);
        assert_eq!(driver.node.book().intent(&peer(number)), Some(Intent::Dormant));
    }
    let denied = [(peer(3), DenyReason::Duplicate), (peer(5), DenyReason::Banned), (ordered().1, DenyReason::SelfDial)];
    for (found, reason) in denied {
        let id = driver.dialed(driver.only_dial()).unwrap().id().unwrap();
        driver.secure(id, found);
        assert_eq!(driver.take(id), Some(ConnectionMessage::Admission(Err(reason))));
        driver.close(id, CloseReason::Denied(reason));
    }
    let [outcome] = outcomes(&mut driver).try_into().unwrap();
    assert_eq!(outcome.reached, [peer(3), peer(4)]);
    assert_eq!(failures(&outcome), [DenyReason::Banned, DenyReason::SelfDial].map(DialFailure::Denied));
    assert!(driver.node.book().dial_addrs(&peer(3)).eq(&[addr(3), addr(5)]));
    assert!(driver.node.book().len() == 2 && driver.node.dialer.addr_dials().next().is_none());
}

#[test]
fn a_dial_that_names_its_peer_ends_when_that_is_reached() {
    let mut driver = Driver::new(Config::default());
    dial_name(&mut driver, &format!("/p2p/{}", peer(3)), Scope::Machine, &[3, 4, 5].map(addr));
    let first = driver.only_dial();
    driver.sleep();
    let link = driver.dialed(first).unwrap();
    assert_eq!(link.expected, crate::ExpectedPeer::Exactly(peer(3)));
    driver.open(link.id().unwrap(), peer(3));
    assert_eq!((outcomes(&mut driver).len(), driver.aborted.len(), driver.dials.len()), (1, 1, 0));
}

#[test]
fn scope_and_bans_apply_after_resolving() {
    let mut driver = Driver::new(Config::default());
    let network = "192.0.2.0/24".parse::<crate::node::Prefix>().unwrap();
    driver.call(|node, now| node.ban(now, network.into(), None)).unwrap();
    let ips = ["127.0.0.1", "10.0.0.1", "100.64.0.1", "0.0.0.0", "192.0.2.1", "100.128.0.1"];
    dial_name(&mut driver, "", Scope::Global, &ips.map(|ip| format!("/ip4/{ip}/tcp/1").parse().unwrap()));
    driver.sleep();
    let mut expected = vec![DialFailure::OutOfScope; 4];
    expected.extend([DialFailure::Denied(DenyReason::Banned), DialFailure::TimedOut]);
    assert_eq!(failures(&outcomes(&mut driver)[0]), expected);
}

#[test]
fn dials_are_limited_queue_for_slots_and_end_with_a_shutdown() {
    let mut driver = Driver::new(Config { max_dials: 4, ..Config::default() });
    (0..MAX_ADDR_DIALS as u8).chain([0]).for_each(|number| dial(&mut driver, &addr(number)).unwrap());
    assert_eq!(dial(&mut driver, &addr(255)), Err(DialFailure::Denied(DenyReason::Limit)));
    driver.sleep();
    assert!(driver.dials.values().eq(&[4, 5, 6, 7].map(addr)));
    driver.call(|node, now| node.shutdown(now));
    assert_eq!((outcomes(&mut driver).len(), driver.node.is_idle()), (MAX_ADDR_DIALS, true));
    assert_eq!(dial(&mut driver, &addr(0)), Err(DialFailure::Denied(DenyReason::ShuttingDown)));
}

#[test]
fn hearsay_displaces_none_of_a_peers_own_addresses_and_can_be_withdrawn() {
    let Driver { mut node, now, .. } = Driver::new(Config::default());
    (0..16).for_each(|number| node.add_addr(now, peer(3), &addr(number), Provenance::Identify).unwrap());
    for provenance in [Provenance::Exchange, Provenance::Local] {
        assert!(node.add_addr(now, peer(3), &addr(99), provenance).is_err());
        node.add_addr(now, peer(4), &addr(0), provenance).unwrap();
        assert_eq!(node.dial_candidates(8), [peer(3)]);
        [3, 4].into_iter().for_each(|number| node.withdraw_addr(now, &peer(number), &addr(0)));
        assert_eq!((node.book().len(), node.book().dial_addrs(&peer(3)).count()), (1, 16));
    }
}
