//! Hostile routers.

use alloc::{string::String, vec::Vec};
use core::net::SocketAddrV4;

use crate::{
    port_map::{
        Event, REMOVAL_TIMEOUT,
        http::{self, MAX_PATH_LEN, Url},
        message::{Mapping, Port, Purpose, Request},
        nat_pmp, upnp,
    },
    testing::home::{GATEWAY, Home, Quirk, ROUTE},
};

/// Decodes a response of each kind. Asserts that limits hold, and that each URL stays with the router.
pub fn port_map_wire(data: &[u8]) {
    let bare = || http::Response { is_ok: true, body: String::from_utf8_lossy(data).into_owned() };
    let response = http::decode(data, true).unwrap_or_else(bare);

    let internal = Port { is_udp: false, addr: SocketAddrV4::new(ROUTE.local, 4001) };
    let mapping = Mapping { internal, external: 4001 };
    for request in [Request::ExternalIp, Request::Add(mapping), Request::Check(mapping, Purpose::Removal)] {
        nat_pmp::decode(request, data);
        upnp::decode(request, &response);
    }

    let location = Url { addr: SocketAddrV4::new(GATEWAY, 80), path: "/".into() };
    let services = upnp::decode_services(&response.body, &location);
    assert!(services.len() <= upnp::MAX_SERVICES);
    for url in services.into_iter().map(|service| service.url).chain(upnp::decode_location(data, GATEWAY)) {
        assert_eq!(*url.addr.ip(), GATEWAY);
        assert!(url.path.len() <= MAX_PATH_LEN && !url.path.contains([' ', '\r', '\n']));
    }
}

/// Changes listeners, the router and its responses. Asserts that only the router is contacted, that failures and
/// recoveries alternate, and that the ports are mapped once the router is honest.
pub fn port_mapper(data: &[u8]) {
    const LISTENERS: [&str; 3] = ["/ip4/0.0.0.0/tcp/1", "/ip4/0.0.0.0/udp/1/quic-v1", "/ip4/10.0.0.2/tcp/2/ws"];
    const QUIRKS: [Quirk; 4] = [Quirk::OnlyPermanent, Quirk::RenewalConflicts, Quirk::RefusesUdp, Quirk::RefusesNatPmp];

    let mut home = Home::new(true);
    for &[operation, number, byte] in data.as_chunks().0 {
        let index = usize::from(number);
        let replace = |response: &mut Vec<u8>| {
            let at = index * response.len() / 256;
            response[at] = byte;
        };
        match operation % 16 {
            0 => home.listen(&LISTENERS[index % 4..]),
            1 => home.pass(u64::from(number % 32)),
            2 => home.router.restart(),
            3 => home.router.has_upnp ^= true,
            4 => home.router.has_nat_pmp ^= true,
            5 => home.router.quirk = QUIRKS.get(index % 5).copied(),
            6 => home.route = (number < 192).then_some(ROUTE),
            7 => _ = home.step(|response| response.truncate(index)),
            8 | 9 => _ = home.step(replace),
            _ => _ = home.step(|_| {}),
        }
    }

    home.route = Some(ROUTE);
    home.router.has_upnp = true;
    home.router.quirk = None;
    home.listen(&LISTENERS);
    home.pass(60);
    assert_eq!(home.mapped.len(), LISTENERS.len());
    assert!(home.reports.chunks(2).all(|pair| matches!(pair, [Event::Failing(_), Event::Recovered])));

    home.mapper.shutdown(home.now);
    home.pass(REMOVAL_TIMEOUT.as_secs());
    assert!(home.mapper.is_shut_down() && home.mapped.is_empty());
}
