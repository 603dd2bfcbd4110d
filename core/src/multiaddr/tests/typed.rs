//! Addresses as people type them. The tests of the program's options cover further notations.

use alloc::{format, string::ToString, vec::Vec};
use core::net::{IpAddr, SocketAddr};

use super::{PEER, addr, peer};
use crate::{
    Multiaddr, ToMultiaddr,
    multiaddr::binding::{Binder, Failure, dialable_address},
};

#[test]
fn the_advice_for_a_peer_ends_in_an_address_that_works() {
    for text in ["host:7", "/dnsaddr/host", "/ip4/10.0.0.1/udp/7/quic", PEER, &format!("/p2p/{PEER}")] {
        let error = text.to_peer().unwrap_err().to_string();
        let advice = error.rsplit(' ').next().unwrap().replace("PEER_ID", PEER);
        assert!(error.contains(&format!("{text:?}")), "{error}");
        assert_eq!(advice.to_peer().unwrap().0, peer(PEER), "{error}");
    }
    for text in ["host:0/p2p/ID", "/p2p/ID/p2p-circuit/p2p/ID", "host/p2p/ID/p2p-circuit"] {
        assert!(text.replace("ID", PEER).to_peer().is_err(), "{text}");
    }
    assert!(format!("host/p2p/{PEER}/p2p-circuit/p2p/{PEER}").to_peer().is_ok());
}

#[test]
fn no_text_causes_a_panic_or_puts_control_characters_into_an_error() {
    let pieces = ["ws://a/", "/p2p/", "\u{1b}", "é", ":7", "[", " a:1", "/ip4/", ""];
    for first in pieces {
        for second in pieces {
            for third in pieces {
                let text = [first, second, third].concat();
                for error in [text.to_peer().err(), text.to_binding().err()].into_iter().flatten() {
                    assert!(!error.to_string().contains(char::is_control), "{text:?}");
                }
            }
        }
    }
}

/// Binds on a machine where `taken` is in use, and free ports count from 100. Returns the listeners and the failures.
fn bind(addresses: &[&dyn ToMultiaddr], taken: &str) -> (Vec<Multiaddr>, Vec<Failure>) {
    let bindings: Vec<_> = addresses.iter().map(|address| address.to_binding().unwrap()).collect();
    let mut binder = Binder::new(&bindings, true);
    let mut free_ports = 100..;
    let mut failures = Vec::new();
    while let Some(address) = binder.next_address() {
        let (transport, mut socket) = address.socket().unwrap();
        if socket.port() == 0 {
            socket.set_port(free_ports.next().unwrap());
        }
        if taken.to_multiaddr() == Ok(address) {
            failures.push(binder.handle_failed());
        } else {
            binder.handle_bound(transport.at(socket));
        }
    }
    (binder.finish(), failures)
}

fn list(text: &str) -> Vec<Multiaddr> {
    text.split_whitespace().map(|word| word.to_multiaddr().unwrap()).collect()
}

#[test]
fn an_address_stands_for_the_transports_and_families_that_it_leaves_open() {
    let socket: SocketAddr = "10.0.0.1:7".parse().unwrap();
    let table: [(&[&dyn ToMultiaddr], _); 7] = [
        (&[&"7"], "0.0.0.0:7 [::]:7 quic://0.0.0.0:7 quic://[::]:7"),
        (&[&"tcp://:7"], "0.0.0.0:7 [::]:7"),
        (&[&"0.0.0.0:0"], "0.0.0.0:100 quic://0.0.0.0:100"),
        (&[&socket], "10.0.0.1:7 quic://10.0.0.1:7"),
        (&[&(socket.ip(), 7)], "10.0.0.1:7 quic://10.0.0.1:7"),
        (&[&addr("/ip4/10.0.0.1/tcp/7")], "10.0.0.1:7"),
        (&[&socket, &"quic://10.0.0.1:7"], "10.0.0.1:7 quic://10.0.0.1:7"),
    ];
    for (addresses, listeners) in table {
        assert_eq!(bind(addresses, "").0, list(listeners));
    }
}

#[test]
fn an_extra_listener_moves_only_if_any_port_will_do() {
    for (address, taken, failure, listeners) in [
        ("7", "0.0.0.0:7", Failure::Fatal, ""),
        ("7", "[::]:7", Failure::Skipped, "0.0.0.0:7 quic://0.0.0.0:7"),
        ("0", "[::]:100", Failure::Retried, "0.0.0.0:100 [::]:101 quic://0.0.0.0:100 quic://[::]:101"),
        ("0", "quic://[::]:100", Failure::Retried, "0.0.0.0:100 [::]:100 quic://0.0.0.0:100 quic://[::]:101"),
    ] {
        assert_eq!(bind(&[&address], taken), (list(listeners), [failure].into()));
    }
}

#[test]
fn a_wildcard_is_replaced_by_the_ip_that_reaches_furthest() {
    for (listeners, ips, address) in [
        ("0.0.0.0:7", "127.0.0.1 169.254.0.1 10.0.0.1 10.0.0.2", "10.0.0.1:7"),
        ("0.0.0.0:7", "", "127.0.0.1:7"),
        ("127.0.0.1:7", "10.0.0.1", "127.0.0.1:7"),
        ("ws://[::]:7/path", "fe80::1 10.0.0.1", "ws://[::1]:7/path"),
        ("0.0.0.0:7 quic://[::]:9 [::]:8", "127.0.0.1 2001:db8::1", "[2001:db8::1]:8"),
    ] {
        let ips: Vec<IpAddr> = ips.split_whitespace().map(|ip| ip.parse().unwrap()).collect();
        assert_eq!(dialable_address(&list(listeners), &ips), Some(address.to_multiaddr().unwrap()));
    }
}
