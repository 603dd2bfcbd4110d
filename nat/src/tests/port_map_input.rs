//! Unusual and hostile responses from the local network.

use alloc::{format, vec::Vec};
use core::{iter::from_fn, net::Ipv4Addr};

use crate::{
    port_map::{
        Action, DefaultRoute, PortMapError,
        http::{self, MAX_PATH_LEN, MAX_RESPONSE_LEN, Url},
        upnp::{self, MAX_SERVICES},
    },
    testing::home::{GATEWAY, Home, ROUTE, search_response},
};

/// A home whose search has had no response yet.
fn searching(gateway: Option<Ipv4Addr>) -> Home {
    let mut home = Home::new(true);
    home.router.has_upnp = false;
    home.route = Some(DefaultRoute { gateway, ..ROUTE });
    home.listen(&["/ip4/0.0.0.0/tcp/4001"]);
    home.pass(0);
    home
}

/// Responds to the search, and returns whether the machine connects.
fn connects(home: &mut Home, from: impl Into<Ipv4Addr>, location: &str) -> bool {
    home.mapper.handle_datagram(home.now, (from.into(), 1900).into(), &search_response(location));
    matches!(from_fn(|| home.mapper.poll_action()).last(), Some(Action::Connect { .. }))
}

#[test]
fn a_url_with_another_ip_is_requested_from_the_responder() {
    let mut home = searching(Some(GATEWAY));
    home.router.has_upnp = true;
    home.mapper.handle_datagram(home.now, (GATEWAY, 1900).into(), &search_response("http://10.0.0.3:5000/root.xml"));
    // The home asserts that each connection goes to the gateway.
    home.pass(0);
    assert_eq!(home.mapped.len(), 1);
}

#[test]
fn only_the_gateway_or_else_a_device_of_the_subnet_is_believed() {
    assert!(connects(&mut searching(Some(GATEWAY)), GATEWAY, "http://10.0.0.1/"));
    assert!(!connects(&mut searching(Some(GATEWAY)), [10, 0, 0, 3], "http://10.0.0.3/"));
    assert!(connects(&mut searching(None), [10, 0, 0, 3], "http://10.0.0.3/"));
    assert!(!connects(&mut searching(None), [10, 0, 1, 3], "http://10.0.1.3/"));

    let mut home = searching(None);
    home.mapper.handle_datagram(home.now, ([10, 0, 0, 3], 5351).into(), &[0, 128, 0, 0, 0, 0, 0, 0, 11, 0, 0, 1]);
    assert_eq!(home.mapper.poll_action(), None);
}

#[test]
fn a_url_cannot_lead_elsewhere_or_add_headers() {
    for location in ["http://router/", "http://10.0.0.1:1@10.0.0.3/", "http://10.0.0.1/a b"] {
        assert!(!connects(&mut searching(None), GATEWAY, location), "{location}");
    }

    let location = Url::parse("http://10.0.0.1", GATEWAY).unwrap();
    let services = |url: &str, count| {
        let kind = "<serviceType>urn:schemas-upnp-org:service:WANIPConnection:2</serviceType>";
        let list = format!("<service>{kind}<controlURL>{url}</controlURL></service>").repeat(count);
        upnp::decode_services(&format!("<root><URLBase>http://10.0.0.1:81/</URLBase>{list}</root>"), &location)
    };
    assert_eq!(services("a?b&amp;c", 1)[0].url, Url::parse("http://10.0.0.1:81/a?b&c", GATEWAY).unwrap());
    assert_eq!(services(&"a".repeat(MAX_PATH_LEN - 1), MAX_SERVICES + 1).len(), MAX_SERVICES);
    assert_eq!(services("http://10.0.0.3:82/a", 1)[0].url, Url::parse("http://10.0.0.1:82/a", GATEWAY).unwrap());
    for url in ["http://router/", "/a\r\nHost:b", &"a".repeat(MAX_PATH_LEN)] {
        assert!(services(url, 1).is_empty(), "{url}");
    }
}

#[test]
fn a_router_has_ten_seconds_to_add_a_mapping() {
    for (seconds, mapped) in [(9, 1), (10, 0)] {
        let mut home = Home::new(true);
        home.listen(&["/ip4/0.0.0.0/tcp/4001"]);
        let mut has_external_ip = false;
        while !has_external_ip {
            home.step(|response| has_external_ip = response.ends_with(b"</NewExternalIPAddress></s:Envelope>"));
        }
        while home.mapper.poll_action().is_some() {}

        home.router.has_upnp = false;
        home.pass(seconds);
        home.mapper.handle_recv(home.now, b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
        home.pass(0);
        assert_eq!(home.mapped.len(), mapped);
    }
}

#[test]
fn a_response_that_never_ends_is_given_up() {
    for (len, cause) in
        [(MAX_RESPONSE_LEN, "it did not respond in time"), (MAX_RESPONSE_LEN + 1, "its response is too long")]
    {
        let mut home = searching(None);
        assert!(connects(&mut home, GATEWAY, "http://10.0.0.1/"));

        let mut response = Vec::from(b"HTTP/1.1 200 OK\r\n\r\n");
        response.resize(len, b' ');
        home.mapper.handle_recv(home.now, &response);
        home.pass(6);
        assert_eq!(home.mapper.mapped_addrs(), Some(Err(PortMapError::Failed(cause.into()))));
    }
}

#[test]
fn a_round_tries_four_root_devices_of_a_responder_and_then_another_responder() {
    let mut home = searching(None);
    for (device, expected) in [(1, true), (1, false), (2, true), (3, true), (4, true), (5, false)] {
        let is_tried = connects(&mut home, [10, 0, 0, 3], &format!("http://10.0.0.3/{device}.xml"));
        assert_eq!(is_tried, expected, "device {device}");
        if is_tried {
            home.mapper.handle_recv(home.now, b"HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n<root/>");
            home.pass(0);
        }
    }
    assert!(connects(&mut home, GATEWAY, "http://10.0.0.1/"));
}

#[test]
fn a_round_tries_four_responders() {
    let mut home = searching(None);
    for last in 11..=15 {
        let is_tried = connects(&mut home, [10, 0, 0, last], &format!("http://10.0.0.{last}/"));
        assert_eq!(is_tried, last < 15);
        home.mapper.handle_socket_error(home.now, "refused".into());
        home.pass(0);
    }
}

#[test]
fn a_body_ends_with_its_length_its_last_chunk_or_the_connection() {
    for (rest, has_ended) in [
        ("CONTENT-LENGTH: 3\r\n\r\nabc", false),
        ("Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n2;x\r\nbc\r\n0\r\n", false),
        ("\r\nabc", true),
    ] {
        let input = format!("HTTP/1.1 200 OK\r\n{rest}").into_bytes();
        assert_eq!(http::decode(&input, has_ended).unwrap().body, "abc");
        assert!((0..input.len()).all(|len| http::decode(&input[..len], false).is_none()));
    }
}

#[test]
fn a_router_that_responds_only_to_a_search_for_its_service_is_found() {
    for service in ["WANIPConnection", "WANPPPConnection"] {
        let target = format!("ST: urn:schemas-upnp-org:service:{service}:1\r\n");
        let mut home = searching(Some(GATEWAY));
        home.now = home.mapper.poll_timeout().unwrap();
        home.mapper.handle_timeout(home.now);
        let is_search = |action: &Action| match action {
            Action::Send { data, .. } => core::str::from_utf8(data).unwrap().contains(&target),
            _ => false,
        };
        let searches = from_fn(|| home.mapper.poll_action()).filter(is_search).count();
        assert_eq!(searches, 2);

        let response = format!("HTTP/1.1 200 OK\r\n{target}LOCATION: http://10.0.0.1:5000/\r\n\r\n");
        home.router.has_upnp = true;
        home.mapper.handle_datagram(home.now, (GATEWAY, 1900).into(), response.as_bytes());
        home.pass(0);
        assert_eq!(home.mapped.len(), 1);
    }
}

#[test]
fn a_failed_search_admits_that_the_gateway_was_a_guess() {
    let mut home = searching(None);
    home.pass(3);
    assert_eq!(home.mapper.mapped_addrs(), Some(Err(PortMapError::UnknownGateway(GATEWAY))));
}

#[test]
fn a_router_whose_service_is_turned_off_is_not_called_offline() {
    for (code, error) in [(2, PortMapError::NotAllowed), (3, PortMapError::NoExternalIp)] {
        let mut home = Home::new(false);
        home.listen(&["/ip4/0.0.0.0/tcp/4001"]);
        while home.step(|response| response[3] = code) {}
        home.pass(3);
        assert_eq!(home.mapper.mapped_addrs(), Some(Err(error)));
    }
}
