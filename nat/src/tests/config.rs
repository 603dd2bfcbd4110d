//! The settings, and the protocols that follow from them.

use alloc::{format, vec};

use septa_core::{Multiaddr, machine::Protocol, testing::swarm::peer_id};

use super::{circuit_addr, client, node, server};
use crate::{
    Config, InvalidRelay, RelayConfig,
    autonat::{DIAL_BACK, DIAL_REQUEST, v1},
    dcutr::DCUTR,
    relay::{HOP, STOP},
    testing::remote::relay_addr,
};

fn validate(relays: impl IntoIterator<Item = Multiaddr>) -> Result<(), InvalidRelay> {
    Config { relays: Some(relays.into_iter().collect()), ..Config::default() }.validate()
}

#[test]
fn there_can_be_32_relays_and_no_more() {
    assert_eq!(validate((1..=32).map(relay_addr)), Ok(()));
    assert_eq!(validate((1..=33).map(relay_addr)), Err(InvalidRelay::TooMany));
}

#[test]
fn the_address_of_a_relay_is_tcp_or_quic_and_has_its_id() {
    let id = peer_id(1);
    let named = format!("/dns4/relay.example/udp/1/quic-v1/p2p/{id}").parse().unwrap();
    assert_eq!(validate(vec![named, circuit_addr(1)]), Ok(()));
    for text in ["/ip4/8.0.1.1/tcp/1".into(), format!("/ip4/8.0.1.1/udp/1/quic/p2p/{id}"), format!("/p2p/{id}")] {
        let addr: Multiaddr = text.parse().unwrap();
        assert_eq!(validate([relay_addr(2), addr.clone()]), Err(InvalidRelay::Addr(addr)));
    }
}

#[test]
fn only_the_protocols_of_the_enabled_parts_are_served() {
    assert_eq!(node(Config { hole_punching: false, ..Config::default() }).nat.served(), [DIAL_BACK]);
    assert_eq!(client(&[]).nat.served(), [DIAL_BACK, STOP, DCUTR]);
    assert_eq!(server(RelayConfig::default()).nat.served(), [DIAL_BACK, DCUTR, HOP, DIAL_REQUEST, v1::PROTOCOL]);
}

#[test]
fn a_node_without_relays_or_peers_has_no_timer_and_no_command() {
    let idle = node(Config::default());
    assert_eq!((idle.nat.poll_timeout(), idle.commands, idle.events), (None, vec![], vec![]));
}
