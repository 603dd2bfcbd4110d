//! Addresses on the command line. An address such as `127.0.0.1:4001` gets an error with the equivalent multiaddr.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use septa_core::{Multiaddr, multiaddr::Protocol};

/// Parses an address to listen on.
pub(crate) fn to_listen(text: &str) -> Result<Multiaddr, String> {
    bare(text).parse().map_err(|error| match meant(text) {
        Some(address) if address.socket_addr().is_some() => format!("write {address}"),
        Some(_) => {
            "cannot listen on a host name; write /ip4/0.0.0.0/tcp/PORT for every address of this machine".to_owned()
        }
        None => format!("{error}; an address looks like /ip4/127.0.0.1/tcp/4001"),
    })
}

/// Parses the address of a peer.
pub(super) fn of_peer(text: &str) -> Result<Multiaddr, String> {
    bare(text).parse().map_err(|error| match meant(text) {
        Some(address) if address.peer_id().is_some() => format!("write {address}"),
        Some(address) => format!(
            "write {address}/p2p/PEER_ID, as septa listen prints it on the other machine; \
             with --any-peer, {address} is enough"
        ),
        None => format!("{error}; an address looks like /ip4/127.0.0.1/tcp/4001/p2p/12D3KooW..."),
    })
}

/// Parses an address at which any peer is welcome. Other common notations are accepted.
pub(crate) fn of_anyone(text: &str) -> Result<Multiaddr, String> {
    of_peer(text).or_else(|error| meant(text).ok_or(error))
}

/// Works like [`of_anyone`], but only for TCP.
pub(crate) fn of_seed(text: &str) -> Result<Multiaddr, String> {
    Some(of_anyone(text)?).filter(is_tcp).ok_or_else(|| "write a TCP address, such as /dns4/HOST/tcp/4001".to_owned())
}

/// Parses the address of a relay. That of a circuit through it will do, too.
pub(super) fn of_relay(text: &str) -> Result<Multiaddr, String> {
    let address = of_anyone(text).ok().map(|address| address.relay_addr().unwrap_or(address));
    let expected = "copy the address that septa relay prints, such as /ip4/192.0.2.1/tcp/4001/p2p/12D3KooW...";
    address.filter(|address| is_tcp(address) && address.peer_id().is_some()).ok_or_else(|| expected.to_owned())
}

/// Whether an address is reachable over TCP, or names a peer behind a relay that is.
pub(crate) fn is_dialable(address: &Multiaddr) -> bool {
    is_tcp(address) || (address.peer_id().is_some() && address.relay_addr().is_some_and(|relay| is_tcp(&relay)))
}

/// Whether an address is reachable over TCP. A node would only report that the transport failed.
pub(crate) fn is_tcp(address: &Multiaddr) -> bool {
    let mut protocols = address.protocols();
    let is_name = matches!(protocols.next(), Some(Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_)));
    let has_port = matches!(protocols.next(), Some(Protocol::Tcp(_)));
    let is_all = matches!(protocols.next(), None | Some(Protocol::P2p(_))) && protocols.next().is_none();
    address.socket_addr().is_some() || (is_name && has_port && is_all)
}

/// Converts an address in another common notation, such as `127.0.0.1:4001`, to a multiaddr.
pub(crate) fn meant(text: &str) -> Option<Multiaddr> {
    let text = bare(text);
    let text = text.strip_prefix("tcp://").unwrap_or(text);
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Some(Multiaddr::from_socket_addr(address));
    }
    if let Ok(address) = format!("/{text}").parse() {
        return Some(address);
    }
    let (host, port) = text.rsplit_once(':')?;
    let port = port.parse().ok()?;
    match host {
        "localhost" => Some(Multiaddr::from_socket_addr(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port))),
        _ if host.contains(':') => None,
        _ => Multiaddr::from_protocols([Protocol::Dns(host), Protocol::Tcp(port)]).ok(),
    }
}

/// Removes what comes with an address that was pasted or read from a file: spaces, a line end, quotes, a final slash.
fn bare(text: &str) -> &str {
    let text = text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\''));
    text.strip_suffix('/').unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pasted_address_means_the_same() {
        let plain = "/ip4/127.0.0.1/tcp/4001";
        for pasted in [" @ ", "@\r", "\"@\"", "'@'\n", "@/"] {
            for parse in [to_listen, of_peer, of_seed] {
                assert_eq!(parse(&pasted.replace('@', plain)), Ok(plain.parse().unwrap()), "{pasted:?}");
            }
            assert_eq!(of_anyone(&pasted.replace('@', "127.0.0.1:4001")), Ok(plain.parse().unwrap()), "{pasted:?}");
        }
    }

    #[test]
    fn what_other_programs_take_is_told_as_a_multiaddr() {
        for (text, address) in [
            ("127.0.0.1:4001", "/ip4/127.0.0.1/tcp/4001"),
            ("[::1]:4001", "/ip6/::1/tcp/4001"),
            ("localhost:4001", "/ip4/127.0.0.1/tcp/4001"),
            ("example.com:4001", "/dns/example.com/tcp/4001"),
            ("tcp://example.com:4001", "/dns/example.com/tcp/4001"),
            ("ip4/127.0.0.1/tcp/4001", "/ip4/127.0.0.1/tcp/4001"),
        ] {
            let told = of_peer(text).unwrap_err();
            assert!(told.starts_with(&format!("write {address}/p2p/PEER_ID, ")), "{text}: {told}");
        }
        assert_eq!(to_listen("[::]:4001").unwrap_err(), "write /ip6/::/tcp/4001");
        assert!(to_listen("example.com:4001").unwrap_err().starts_with("cannot listen on a host name"));
    }

    #[test]
    fn what_means_nothing_gets_an_example() {
        for text in ["", "4001", "a b:1", "host:65536", "host:", ":1", "::1:x", "/ip4/1.2.3"] {
            for told in [of_peer(text).unwrap_err(), to_listen(text).unwrap_err()] {
                assert!(told.contains("; an address looks like /ip4/127.0.0.1/tcp/4001"), "{text}: {told}");
            }
        }
    }
}
