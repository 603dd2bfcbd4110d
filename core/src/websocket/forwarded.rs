//! Finds the client behind reverse proxies, each of which appends its own client to a header.

use core::net::{IpAddr, SocketAddr};

use super::config::Config;

/// Returns the rightmost hop that is no trusted proxy, or the leftmost if all are. A client can forge the hops before it.
///
/// A hop without an IP, such as `unknown`, is not trusted, so the client is then unknown.
pub(super) fn client(hops: impl Iterator<Item = Option<IpAddr>>, config: &Config) -> Option<IpAddr> {
    hops.reduce(|client, hop| if hop.is_some_and(|ip| config.is_proxy(ip)) { client } else { hop })?
}

/// Parses an IP address that can have a port or brackets, as some load balancers write it in `X-Forwarded-For`.
pub(super) fn parse_ip(text: &str) -> Option<IpAddr> {
    let with_port = || text.parse().ok().as_ref().map(SocketAddr::ip);
    Some(text.trim_matches(['[', ']']).parse().ok().or_else(with_port)?.to_canonical())
}

/// Parses an element of `Forwarded` (RFC 7239), such as `for="[2001:db8::1]:80";proto=https`.
pub(super) fn parse_element(element: &str) -> Option<IpAddr> {
    let mut ip = None;
    for pair in element.split_terminator(';') {
        let (name, value) = pair.trim_ascii().split_once('=')?;
        let value = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(value);
        // The header was split inside a quoted value, such as a host in which the client has hidden a `for`.
        if name.contains('"') || value.contains('"') {
            return None;
        }
        if name.eq_ignore_ascii_case("for") {
            ip = parse_ip(value);
        }
    }
    ip
}
