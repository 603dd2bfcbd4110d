use super::*;

const ID: &str = "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5";

type Parser = fn(&str) -> Result<Multiaddr, String>;

/// Asserts the meaning of each text. `ID` stands for a peer ID.
#[track_caller]
fn assert_means(parse: Parser, table: &[(&str, &str)]) {
    for (text, address) in table {
        assert_eq!(parse(&text.replace("ID", ID)), Ok(address.replace("ID", ID).parse().unwrap()), "{text:?}");
    }
}

fn to_listen(text: &str) -> Result<Multiaddr, String> {
    to_listen_on_both(text).map(|binding| binding.address)
}

#[test]
fn a_pasted_address_means_the_same() {
    let plain = "/ip4/127.0.0.1/tcp/4001";
    for parse in [to_listen, of_peer, of_anyone, of_seed, |text: &str| to_announce(text, &[])] {
        for pasted in [" @ ", "@\r", "\"@\"", "'@'\n", "@/", "tcp://@"] {
            assert_means(
                parse,
                &[(&pasted.replace('@', plain), plain), (&pasted.replace('@', "127.0.0.1:4001"), plain)],
            );
        }
        for line in ["LISTENING @", "  septa echo @ --protocol /echo", "listens on   @ (signed)", r#"{"address":"@"}"#]
        {
            assert_means(parse, &[(&line.replace('@', plain), plain)]);
        }
    }
}

#[test]
fn a_peer_is_on_this_machine_and_at_port_4001_unless_told() {
    assert_means(
        of_peer,
        &[
            ("7", "/ip4/127.0.0.1/tcp/7"),
            (":7", "/ip4/127.0.0.1/tcp/7"),
            ("localhost:7", "/ip4/127.0.0.1/tcp/7"),
            ("localhost", "/ip4/127.0.0.1/tcp/4001"),
            ("10.0.0.1", "/ip4/10.0.0.1/tcp/4001"),
            ("db-0", "/dns/db-0/tcp/4001"),
            ("example.com.", "/dns/example.com./tcp/4001"),
            ("tcp://my_host:7", "/dns/my_host/tcp/7"),
            ("127.1:7", "/dns/127.1/tcp/7"),
            ("[::1]:7", "/ip6/::1/tcp/7"),
            ("[::1]", "/ip6/::1/tcp/4001"),
            ("::1", "/ip6/::1/tcp/4001"),
            ("::1:40123", "/ip6/::1/tcp/40123"),
            ("2001:db8::8888", "/ip6/2001:db8::8888/tcp/4001"),
            ("2001:db8::1:1", "/ip6/2001:db8::1:1/tcp/4001"),
            ("ip4/10.0.0.1/tcp/7", "/ip4/10.0.0.1/tcp/7"),
            ("/dnsaddr/example.com", "/dnsaddr/example.com"),
            ("host:7/p2p/ID", "/dns/host/tcp/7/p2p/ID"),
            ("host/p2p/ID/p2p-circuit/p2p/ID", "/dns/host/tcp/4001/p2p/ID/p2p-circuit/p2p/ID"),
        ],
    );
    assert_means(of_relay, &[("host/p2p/ID/p2p-circuit/p2p/ID", "/dns/host/tcp/4001/p2p/ID")]);
}

#[test]
fn a_port_alone_listens_everywhere() {
    let everywhere = ["7", ":7", "*:7", "0.0.0.0:7"].map(|text| (text, "/ip4/0.0.0.0/tcp/7"));
    assert_means(to_listen, &everywhere);
    assert_means(to_listen, &[("::", "/ip6/::/tcp/4001"), (":::4002", "/ip6/::/tcp/4002")]);
}

#[test]
fn an_announced_host_gets_the_port_that_the_node_listens_on() {
    let listen = ["0", "7"].map(|port| to_listen(port).unwrap());
    assert_eq!(to_announce("host", &listen), of_peer("host:7"));
    assert_eq!(to_announce("host:8", &listen), of_peer("host:8"));
    assert_eq!(to_announce("host", &listen[..1]).unwrap_err(), "the port is missing; write one such as host:4001");
    assert_eq!(to_announce(":8", &listen).unwrap_err(), "the host is missing; write one such as 192.0.2.1:8");
}

#[test]
fn http_is_served_on_loopback_unless_an_address_is_named() {
    for text in ["7", ":7", " '7' ", "localhost:7", "http://localhost:7/metrics", "HTTP 127.0.0.1:7"] {
        assert_eq!(to_serve_http(text), Ok(([127, 0, 0, 1], 7).into()), "{text}");
    }
    for text in ["0.0.0.0:7", "[::]:7", "10.1.2.3:7"] {
        assert_eq!(to_serve_http(text), Ok(text.parse().unwrap()));
        assert!(to_serve_cargo(text).unwrap_err().ends_with("127.0.0.1:7"), "{text}");
    }
    for (text, advice) in [("http://host:7/", "127.0.0.1:7"), ("localhost", "9100")] {
        assert!(to_serve_http(text).unwrap_err().ends_with(advice) && to_serve_http(advice).is_ok(), "{text}");
    }
}

#[test]
fn an_error_ends_in_a_value_that_works_and_keeps_what_was_typed() {
    let table: [(Parser, _, _); 23] = [
        (of_peer, "", "192.0.2.1:4001"),
        (of_peer, "host:", "host:4001"),
        (of_peer, "host:65536", "host:4001"),
        (of_peer, "host 7", "host:7"),
        (of_peer, "10.0.0.256", "192.0.2.1:4001"),
        (of_peer, "https://host:7/path", "host:7"),
        (of_peer, "/ip4/10.0.0.1:7", "10.0.0.1:7"),
        (of_peer, "/ip4/host/tcp/7/p2p/ID", "host:7/p2p/ID"),
        (of_peer, "/ip4/10.0.0.1/tcp/7/p2p/12D3", "10.0.0.1:7"),
        (of_peer, "ID", "192.0.2.1:4001/p2p/ID"),
        (of_peer, "ID@host:7", "host:7/p2p/ID"),
        (of_peer, "::1:4002", "[::1]:4002"),
        (of_anyone, "host", "host:4001"),
        (of_anyone, "::1", "[::1]:4001"),
        (of_seed, "/ip6/::1/udp/7/quic/p2p/ID", "/ip6/::1/udp/7/quic-v1/p2p/ID"),
        (of_seed, "/ip6/::1/tcp/7/http/p2p/ID", "[::1]:7/p2p/ID"),
        (of_seed, "/dns4/host", "host:4001"),
        (of_relay, "/ip4/10.0.0.1/udp/7/p2p/ID", "/ip4/10.0.0.1/udp/7/quic-v1/p2p/ID"),
        (to_listen, "::1:4002", "[::1]:4002"),
        (to_listen, "host:7", "0.0.0.0:7"),
        (to_listen, "/tcp/7", "0.0.0.0:7"),
        (to_listen, "udp://127.0.0.1:7", "/ip4/127.0.0.1/udp/7/quic-v1"),
        (to_listen, "localhost:99999", "127.0.0.1:4001"),
    ];
    for (parse, text, advice) in table {
        let (error, advice) = (parse(&text.replace("ID", ID)).unwrap_err(), advice.replace("ID", ID));
        assert!(error.ends_with(&format!(" {advice}")) && parse(&advice).is_ok(), "{text}: {error}");
    }
}

#[test]
fn none_of_several_addresses_is_dropped() {
    for text in ["a:1 b:2", "a:1,b:2", "a:1, b:2"] {
        assert!(of_peer(text).unwrap_err().ends_with("such as a:1, or if several are allowed, a:1,b:2"), "{text}");
    }
    for text in ["a b:2", "a,b:2", "a:1 /dns/b/tcp/2", "/dns/b/tcp/2 3"] {
        assert!(of_peer(text).is_err(), "{text}");
    }
}

#[test]
fn an_address_stands_for_both_transports_unless_it_names_one() {
    let quic = "/ip4/127.0.0.1/udp/7/quic-v1";
    for (text, address, adds_quic) in [
        ("7", "/ip4/0.0.0.0/tcp/7", true),
        ("localhost:7", "/ip4/127.0.0.1/tcp/7", true),
        ("tcp://localhost:7", "/ip4/127.0.0.1/tcp/7", false),
        ("/ip4/127.0.0.1/tcp/7", "/ip4/127.0.0.1/tcp/7", false),
        ("quic://localhost:7", quic, false),
        (quic, quic, false),
    ] {
        let listen = to_listen_on_both(text).unwrap();
        assert_eq!((listen.address.to_string().as_str(), listen.adds_quic), (address, adds_quic), "{text}");
    }
    assert_eq!(of_peer("quic://host").unwrap().to_string(), "/dns/host/udp/4001/quic-v1");
}
