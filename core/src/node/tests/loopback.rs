//! The rates of clients on this machine.

use super::driver::{Driver, addr, ordered};
use crate::{
    connection::CloseReason,
    link::{ConnectionMessage, NodeMessage},
    multiaddr::Transport,
    node::{Config, Endpoints, Scope},
    websocket::Remote,
};

const LOOPBACK: &str = "/ip4/127.0.0.1/tcp/50000";
const ADMITTED: Option<ConnectionMessage> = Some(ConnectionMessage::Admission(Ok(())));

/// Lets 600 clients come and go in one instant. Returns how many could begin a handshake, and how many were admitted.
fn visit(driver: &mut Driver, from: &str, websocket: Option<Remote>) -> (usize, usize) {
    let client = ordered().0;
    let mut begun = 0;
    let mut admitted = 0;
    for _ in 0..600 {
        let endpoints = Endpoints { local: addr(200), remote: from.parse().unwrap() };
        let Ok(link) = driver.call(|node, now| node.handle_incoming(now, endpoints)) else { continue };
        let id = link.id().unwrap();
        if let Some(remote) = websocket {
            driver.tell(id, NodeMessage::Requested(remote));
        }
        if websocket.is_none() || driver.take(id) == ADMITTED {
            begun += 1;
            driver.secure(id, client);
            admitted += usize::from(driver.take(id) == ADMITTED);
        }
        driver.close(id, CloseReason::Eof);
        driver.take(id);
    }
    (begun, admitted)
}

#[test]
fn local_clients_get_the_overall_rates_and_take_nothing_from_other_networks() {
    for from in [LOOPBACK, "/ip6/::1/udp/50000/quic-v1"] {
        let driver = &mut Driver::new(Config::default());
        assert_eq!(visit(driver, from, None), (512, 256));
        assert_eq!(visit(driver, "/ip4/10.0.0.1/tcp/50000", None), (32, 16));
    }
}

#[test]
fn the_clients_of_a_local_proxy_and_pages_keep_the_rates_of_one_network() {
    for (min_scope, expected) in [(Scope::Machine, (512, 256)), (Scope::Network, (32, 16)), (Scope::Global, (32, 16))] {
        let remote = Remote { transport: Transport::WebSocket, forwarded_for: None, min_scope };
        assert_eq!(visit(&mut Driver::new(Config::default()), LOOPBACK, Some(remote)), expected);
    }
}

#[test]
fn a_rate_that_the_application_has_lowered_applies_to_local_clients() {
    let mut config = Config::default();
    config.handshake_rates.prefix.burst = 15;
    assert_eq!(visit(&mut Driver::new(config.clone()), LOOPBACK, None), (512, 15));

    config.connect_rates.prefix.interval *= 2;
    let page = Remote { transport: Transport::WebSocket, forwarded_for: None, min_scope: Scope::Global };
    assert_eq!(visit(&mut Driver::new(config), LOOPBACK, Some(page)), (32, 15));
}
