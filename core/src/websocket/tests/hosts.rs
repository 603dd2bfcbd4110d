//! Admission, scope and dialing of WebSockets, on hosts.

use std::{boxed::Box, format, string::String, sync::Arc, time::Duration, vec::Vec};

use crate::{
    ConnectionId, Instant, Multiaddr,
    host::{self, Action, Output},
    node::{self, BanSubject, Component, Endpoints, Event, Intent, Scope},
    testing::{
        self,
        hosts::{Net, addr, peer},
    },
    websocket::{
        Config, Tls, TlsSession,
        http::{MAX_HEAD, MAX_HEADERS},
    },
};

const REQUEST: &str = "GET /x HTTP/1.1\r\nupgrade: WebSocket\r\nConnection: keep-alive, upgrade\r\n\
    Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
const PROXY: &str = "127.0.0.1";

fn parse(text: &str) -> Multiaddr {
    text.parse().unwrap()
}

/// Two hosts, of which the first serves these suffixes on its port.
fn net(config: Config, served: &[&str]) -> Net {
    let limits = node::Config { max_per_prefix: 2, max_pending_per_prefix: 2, ..Default::default() };
    let mut net = Net::new(2, 1, &limits, &Default::default(), &testing::providers()[0]);
    net.hosts.iter_mut().for_each(|host| host.node_mut().enable_websocket(config.clone()));
    let listeners = Vec::from_iter(served.iter().map(|suffix| parse(&format!("/ip4/0.0.0.0/tcp/4001{suffix}"))));
    net.hosts[0].node_mut().set_listeners(&listeners);
    net
}

/// Returns the connection and the response. `None` if the socket is refused before it is read.
fn send(net: &mut Net, from: &str, head: &str) -> Option<(ConnectionId, String)> {
    let (host, mut out, mut response) = (&mut net.hosts[0], [0; 64], String::new());
    let endpoints = Endpoints { local: addr(0), remote: parse(&format!("/ip4/{from}/tcp/9")) };
    let id = host.handle_accepted(net.now, endpoints).ok()?;
    host.handle_recv(net.now, id, &mut head.as_bytes().to_vec());
    while let Some(output) = host.poll(net.now, &mut out) {
        if let Output::Transmit(transmit) = output {
            response += str::from_utf8(&out[..transmit.len]).unwrap();
            host.handle_sent(net.now, transmit.id, &[]);
        }
    }
    Some((id, response))
}

fn status(net: &mut Net, from: &str, headers: &str) -> Option<u16> {
    send(net, from, &format!("{REQUEST}{headers}\r\n")).map(|(_, response)| response[9..12].parse().unwrap())
}

fn behind(proxy: &str) -> Config {
    Config::default().trusted_proxies([format!("{proxy}/32").parse().unwrap()])
}

#[test]
fn a_head_is_taken_up_to_its_limits() {
    let padded = |len: usize| format!("X: {}\r\n", "a".repeat(len - REQUEST.len() - 7));
    for (headers, expected) in [
        (padded(MAX_HEAD), 101),
        (padded(MAX_HEAD + 1), 431),
        ("X: a\r\n".repeat(MAX_HEADERS - 4), 101),
        ("X: a\r\n".repeat(MAX_HEADERS - 3), 431),
        ("Sec-WebSocket-Version: 8\r\n".into(), 426),
    ] {
        assert_eq!(status(&mut net(Config::default(), &["/ws"]), PROXY, &headers), Some(expected));
    }
    let response = |head: &str| send(&mut net(Config::default(), &["", "/ws"]), PROXY, head).unwrap().1;
    assert!(response("HEAD / HTTP/1.0\n\n").starts_with("HTTP/1.1 426"));
    // The example of RFC 6455, section 1.3.
    assert!(response(&format!("{REQUEST}\r\n")).ends_with(" s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n"));
}

#[test]
fn only_the_listed_origins_get_in() {
    for (origin, expected) in [
        ("https://a.test", 101),
        ("http://a.test", 403),
        ("https://a.test.evil.test", 403),
        ("http://b.test:8080", 101),
        ("http://b.test", 403),
        ("null", 403),
    ] {
        let net = &mut net(Config::default().allowed_origins([" HTTPS://A.test:443/chat", "b.test:8080"]), &["/ws"]);
        assert_eq!(status(net, PROXY, &format!("Origin: {origin}\r\n")), Some(expected), "{origin}");
        assert_eq!(status(net, PROXY, ""), Some(101));
    }
}

#[test]
fn without_a_list_only_pages_of_the_visitors_machine_or_of_the_dialed_ip_get_in() {
    for (origin, host, expected) in [
        ("http://localhost:8080", "127.0.0.1:4001", 101),
        ("http://app.localhost", "node.test", 101),
        ("http://127.0.0.1:8080", "localhost:4001", 101),
        ("http://[::1]:8080", "127.0.0.1:4001", 101),
        ("http://192.168.1.5:8080", "192.168.1.5:4001", 101),
        ("http://[fd00::5]", "[fd00::5]:4001", 101),
        ("http://192.168.1.6:8080", "192.168.1.5:4001", 403),
        ("https://a.test", "127.0.0.1:4001", 403),
        ("http://rebound.test:4001", "rebound.test:4001", 403),
        ("http://localhost.a.test", "localhost:4001", 403),
        ("http://notlocalhost", "localhost:4001", 403),
        ("http://127.0.0.1.a.test", "127.0.0.1:4001", 403),
        ("null", "127.0.0.1:4001", 403),
    ] {
        let headers = format!("Origin: {origin}\r\nHost: {host}\r\n");
        assert_eq!(status(&mut net(Config::default(), &["/ws"]), PROXY, &headers), Some(expected), "{origin}");
    }
}

#[test]
fn a_page_or_the_client_of_a_proxy_is_not_taken_for_this_machine() {
    for (config, headers, scope) in [
        (Config::default(), "", Scope::Machine),
        (Config::default(), "Origin: http://localhost\r\n", Scope::Global),
        (Config::default().allowed_origins(["*"]), "Origin: https://a.test\r\n", Scope::Global),
        (Config::default().allowed_origins(["a.test"]), "Origin: https://a.test\r\n", Scope::Network),
        (Config::default(), "X-Forwarded-For: 127.0.0.1\r\n", Scope::Global),
        (behind(PROXY), "", Scope::Global),
        (behind(PROXY), "X-Forwarded-For: 127.0.0.1, unknown\r\n", Scope::Global),
        (behind(PROXY), "X-Forwarded-For: ::1\r\nX-Forwarded-For: 127.0.0.1, [fd00::1]:5\r\n", Scope::Network),
    ] {
        let net = &mut net(config, &["/ws"]);
        let (id, _) = send(net, PROXY, &format!("{REQUEST}{headers}\r\n")).unwrap();
        assert_eq!(net.hosts[0].node().scope_of(id), Some(scope), "{headers}");
    }
}

#[test]
fn limits_and_bans_apply_to_the_client_of_a_trusted_proxy() {
    let (proxy, stranger) = ("198.51.100.1", "198.51.100.2");
    let (net, client) =
        (&mut net(behind(proxy), &["", "/ws"]), |last| format!("X-Forwarded-For: 203.0.113.{last}\r\n"));
    net.hosts[0].node_mut().ban(net.now, BanSubject::Prefix("203.0.113.9/32".parse().unwrap()), None).unwrap();
    assert_eq!(
        [1, 1, 1, 2, 9, 3].map(|last| status(net, proxy, &client(last)).unwrap()),
        [101, 101, 503, 101, 403, 101]
    );
    assert_eq!([4, 9, 5].map(|last| status(net, stranger, &client(last))), [Some(101), Some(101), None]);
    // Without a client, the proxy counts as itself.
    let is_served = |_| !send(net, proxy, "\x13/multistream/1.0.0\n\x07/noise\n").unwrap().1.is_empty();
    assert_eq!([1, 2, 3].map(is_served), [true, true, false]);
}

#[test]
fn the_client_is_the_last_hop_that_is_no_trusted_proxy() {
    let config = Config::default().trusted_proxies(["127.0.0.1/32", "10.0.0.0/8"].map(|it| it.parse().unwrap()));
    for (headers, client) in [
        ("X-Forwarded-For: 192.0.2.66, 192.0.2.1,10.0.0.1, 10.0.0.2", "192.0.2.1"),
        ("X-Forwarded-For: junk, 192.0.2.1:5\r\nx-forwarded-for: [::ffff:10.0.0.1]:6", "192.0.2.1"),
        ("X-Forwarded-For: 10.0.0.1, [2001:db8::1], ::ffff:10.0.0.2", "2001:db8::1"),
        ("X-Forwarded-For: 10.0.0.1, 10.0.0.2", "10.0.0.1"),
        ("X-Forwarded-For: 192.0.2.66, unknown, 10.0.0.1", PROXY),
        ("X-Forwarded-For: 192.0.2.1\r\nForwarded: for=192.0.2.66", "192.0.2.1"),
        ("Forwarded: for=192.0.2.66, proto=https;For=\"[2001:db8::1]:5\", for=10.0.0.1;by=_a", "2001:db8::1"),
        ("Forwarded: for=192.0.2.66, for=_hidden", PROXY),
        ("Forwarded: for=192.0.2.1;host=\"a,for=192.0.2.66;b=\"", PROXY),
    ] {
        let net = &mut net(config.clone(), &["/ws"]);
        let (id, _) = send(net, PROXY, &format!("{REQUEST}{headers}\r\n\r\n")).unwrap();
        let remote = &net.hosts[0].node().endpoints(id).unwrap().remote;
        assert_eq!(node::leading_ip(remote), client.parse().ok(), "{headers}");
    }
}

#[test]
fn a_close_is_answered_during_and_after_the_handshake() {
    for is_open in [false, true] {
        for (code, reply) in [(1000_u16, 1000_u16), (1001, 1001), (4000, 4000), (1006, 1002)] {
            let net = &mut net(Config::default(), &["/ws"]);
            let id = if is_open {
                net.hosts[1].node_mut().dial_addr(net.now, &parse(&format!("{}/ws", addr(0))), Scope::Machine).unwrap();
                net.wait(Duration::from_secs(1));
                net.hosts[0].node().connection_to(&peer(1)).unwrap()
            } else {
                send(net, PROXY, &format!("{REQUEST}\r\n")).unwrap().0
            };

            let host = &mut net.hosts[0];
            host.handle_recv(net.now, id, &mut [&b"\x88\x82\0\0\0\0"[..], &code.to_be_bytes()].concat());
            let mut out = [0; 256];
            let mut sent = Vec::new();
            loop {
                match host.poll(net.now, &mut out).expect("the socket is not shut down") {
                    Output::Transmit(transmit) => {
                        sent.extend_from_slice(&out[..transmit.len]);
                        host.handle_sent(net.now, id, &[]);
                    }
                    Output::Action(Action::Shutdown { .. }) => break,
                    _ => {}
                }
            }
            assert_eq!(sent, [[0x88, 2], reply.to_be_bytes()].concat(), "{code}");
        }
    }
}

/// Has a certificate that expires after 20 s, and is renewed after 40 s.
#[derive(Debug)]
struct LateRenewal;

impl Tls for LateRenewal {
    fn client(&self, _: &str) -> Result<Box<dyn TlsSession>, String> {
        Err("unused".into())
    }

    fn server(&self, _: Instant) -> Result<Box<dyn TlsSession>, String> {
        Err("unused".into())
    }

    fn check_certificate(&self) -> Result<(), String> {
        Ok(())
    }

    fn certificate_expires_in(&self, now: Instant) -> Option<Result<Duration, String>> {
        let has_expired = (20..40).contains(&now.saturating_duration_since(Instant::EPOCH).as_secs());
        Some(if has_expired { Err("expired".into()) } else { Ok(Duration::from_secs(1)) })
    }
}

#[test]
fn an_idle_host_reports_the_expiry_and_the_renewal_of_its_certificate_once() {
    let mut net = net(Config::default().with_tls(Arc::new(LateRenewal)), &["/tls/ws"]);
    let host = &mut net.hosts[0];
    let mut events = Vec::new();
    for _ in 0..60 {
        let now = host.poll_timeout().unwrap();
        host.handle_timeout(now);
        while let Some(output) = host.poll(now, &mut [0; 64]) {
            if let Output::Event(host::Event::Node(event)) = output {
                events.push(event);
            }
        }
    }

    let failing = Event::Failing { component: Component::Certificate, cause: "expired".into() };
    assert_eq!(events, [failing, Event::Recovered { component: Component::Certificate }]);

    host.node_mut().set_listeners(&[]);
    assert_eq!(host.node().poll_timeout(), None);
}

#[test]
fn a_port_serves_the_listed_transports_and_closes_without_a_timeout() {
    for served in [&[""][..], &["/ws"], &["", "/ws"]] {
        for dialed in ["", "/ws"] {
            let (mut net, addr) = (net(Config::default(), served), parse(&format!("{}{dialed}", addr(0))));
            net.hosts[1].node_mut().dial_addr(net.now, &addr, Scope::Machine).unwrap();
            net.wait(Duration::from_secs(5));
            let node = net.hosts[0].node();
            let local = node.connection_to(&peer(1)).map(|id| &node.endpoints(id).unwrap().local);
            assert_eq!(local, served.contains(&dialed).then_some(&addr), "{served:?}");
            net.hosts[1].node_mut().disconnect(net.now, peer(0));
            assert!(net.run(Duration::from_millis(50), |net| net.sockets.is_empty()));
        }
    }
}

/// The first request to the event loop of a host that is told of these addresses, by a stranger or else by its user.
fn first_request(prepare: fn(&mut node::Node), is_stranger: bool, addrs: &[&str]) -> String {
    let mut net = Net::new(1, 1, &Default::default(), &Default::default(), &testing::providers()[0]);
    let (node, mut addrs) = (net.hosts[0].node_mut(), Vec::from_iter(addrs.iter().map(|text| parse(text))));
    prepare(node);
    addrs.extract_if(.., |_| is_stranger).for_each(|addr| node.add_addr_from(net.now, &peer(2), peer(1), &addr));
    node.add_peer(net.now, peer(1), &addrs, Intent::Persistent).unwrap();
    let request = std::iter::from_fn(|| net.hosts[0].poll(net.now, &mut [0; 64])).find_map(|output| match output {
        Output::Action(Action::Connect { addr, .. }) => Some(format!("connect {addr}")),
        Output::Action(Action::Resolve { addr, .. }) => Some(format!("resolve {addr}")),
        _ => None,
    });
    request.unwrap_or_default()
}

#[test]
fn an_event_loop_is_asked_only_for_what_it_has() {
    let (tcp, ws, name) = ("/ip4/192.0.2.1/tcp/1", "/ip4/192.0.2.1/tcp/2/ws", "/dns/a.test/tcp/3/tls/ws");
    let (framing, page): (fn(&mut node::Node), _) =
        (|node| node.enable_websocket(Config::default()), node::Node::delegate_websocket);
    assert_eq!(first_request(|_| {}, true, &[ws, name]), "");
    assert_eq!(first_request(|_| {}, false, &[ws]), format!("connect {ws}"));
    assert_eq!(first_request(framing, true, &[name, ws]), "connect /ip4/192.0.2.1/tcp/2");
    assert_eq!(first_request(framing, false, &[ws, tcp]), format!("connect {tcp}"));
    assert_eq!(first_request(framing, false, &["/dns/a.test/tcp/3/ws"]), "resolve /dns/a.test/tcp/3");
    assert_eq!(first_request(page, true, &[tcp, "/dns/a.test/tcp/3/ws", "/ip4/10.0.0.1/tcp/3/tls/ws"]), "");
    assert_eq!(first_request(page, true, &[tcp, name]), format!("connect {name}"));
}
