//! Addresses as a web page writes them.

use alloc::{format, string::ToString};

use super::{OTHER, PEER};
use crate::multiaddr::notation::parse_in_page;

#[test]
fn every_form_is_a_websocket() {
    for (text, expected) in [
        ("127.0.0.1:7", "/ip4/127.0.0.1/tcp/7/ws"),
        ("ws://[::1]:7", "/ip6/::1/tcp/7/ws"),
        ("ws://[::1]", "/ip6/::1/tcp/80/ws"),
        ("localhost:7", "/dns/localhost/tcp/7/ws"),
        ("wss://localhost", "/dns/localhost/tcp/443/tls/ws"),
        ("http://user:secret@example.com", "/dns/example.com/tcp/80/ws"),
        ("HTTPS://example.com/", "/dns/example.com/tcp/443/tls/ws"),
    ] {
        for suffix in ["", &format!("/p2p/{PEER}"), &format!("/p2p/{OTHER}/p2p-circuit/p2p/{PEER}")] {
            assert_eq!(parse_in_page(&format!("{text}{suffix}")).unwrap().to_string(), format!("{expected}{suffix}"));
        }
    }
}

#[test]
fn the_path_of_a_proxy_stays_as_it_is() {
    for path in ["/a/b?c=%20", "/ws/", "//a//", "/p2p", "/p2p/", "/p2p/v1/a%2Fb?to=http://c/", "/@a"] {
        for suffix in ["", "#top", &format!("/p2p/{PEER}")] {
            let address = parse_in_page(&format!("wss://proxy.test:7{path}{suffix}")).unwrap();
            let stored = address.location().unwrap().path.unwrap();
            assert_eq!(format!("/{}", stored.strip_prefix('/').unwrap_or(stored)), path);
            assert_eq!(address.peer_id().is_some(), suffix.ends_with(PEER));
        }
    }
}

#[test]
fn another_transport_and_a_damaged_id_are_refused() {
    for text in ["quic://a:7", "tcp://a:7", ":7", "ws://a/p2p/12D3KooWK", "ws://a/p2p/undefined", "a:7/p2p/null"] {
        assert_eq!(parse_in_page(text), None, "{text}");
    }
}
