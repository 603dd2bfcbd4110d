//! Every row of the multiaddr table.

use core::assert_matches;

use super::*;

const ONION3: &str = "vww6ybal4bd7szmgncyruucpgfkqahzddi37ktceo3ah7ngmcopnpyyd";
const GARLIC32: &str = "566niximlxdzpanmn4qouucvua3k7neniwss47li5r6ugoertzuq";

/// `protocols.csv` of multiformats/multiaddr with a value for each row, and `plaintextv2`, which go adds.
#[test]
fn every_protocol_is_read_and_written_in_both_forms() {
    let table: [(&str, &str); 39] = [
        ("/ip4/192.0.2.1", "04c0000201"),
        ("/tcp/4001", "060fa1"),
        ("/udp/4001", "91020fa1"),
        ("/dccp/4001", "210fa1"),
        ("/ip6/2001:db8::1", "2920010db8000000000000000000000001"),
        ("/ip6zone/eth0", "2a0465746830"),
        ("/ipcidr/24", "2b18"),
        ("/dns/a.b", "3503612e62"),
        ("/dns4/a.b", "3603612e62"),
        ("/dns6/a.b", "3703612e62"),
        ("/dnsaddr/a.b", "3803612e62"),
        ("/sctp/4001", "84010fa1"),
        ("/udt", "ad02"),
        ("/utp", "ae02"),
        ("/unix/run/a.sock", "90030b2f72756e2f612e736f636b"),
        ("/onion/timaq4ygg2iegci7:80", "bc039a18087306369043091f0050"),
        (
            &format!("/onion3/{ONION3}:1234"),
            "bd03adadec040be047f9658668b11a504f3155001f231a37f54c4476c07fb4cc139ed7e30304d2",
        ),
        (&format!("/garlic32/{GARLIC32}"), "bf0320efbcd45d0c5dc79781ac6f20ea5055a036afb48d45a52e7d68ec7d4338919e69"),
        ("/tls", "c003"),
        ("/sni/a.b", "c10303612e62"),
        ("/noise", "c603"),
        ("/quic", "cc03"),
        ("/quic-v1", "cd03"),
        ("/webtransport", "d103"),
        ("/certhash/uEgNvb28", "d2030512036f6f6f"),
        ("/http", "e003"),
        ("/http-path/api%2Fv0%2520x", "e1030a6170692f763025323078"),
        ("/https", "bb03"),
        ("/ws", "dd03"),
        ("/wss", "de03"),
        ("/p2p-websocket-star", "df03"),
        ("/p2p-stardust", "9502"),
        ("/p2p-webrtc-star", "9302"),
        ("/p2p-webrtc-direct", "9402"),
        ("/webrtc-direct", "9802"),
        ("/webrtc", "9902"),
        ("/p2p-circuit", "a202"),
        ("/memory/7", "89060000000000000007"),
        ("/plaintextv2", "e1d8c103"),
    ];
    for (text, bytes) in table {
        let read = addr(text);
        assert_eq!(hex::encode(read.as_bytes()), bytes, "{text}");
        assert_eq!(read.to_string(), text);
        let parts: Vec<_> = read.protocols().collect();
        assert_matches!(parts[..], [part] if !matches!(part, Protocol::Unknown(_)), "{parts:?}");
        assert_eq!(Multiaddr::from_bytes(read.as_bytes()), Ok(read.clone()));
        assert_eq!(Multiaddr::from_protocols(parts), Ok(read));
    }
}

#[test]
fn addresses_as_other_implementations_print_them_are_read() {
    for text in [
        "/ip4/203.0.113.1/udp/4001/quic-v1/webtransport/certhash/uEiAkH5a4DPGKUuOBjYw0CgwjvcJCJMD2K_1aluKR_tpevQ/certhash/uEiAfbgiymPP2_nX7Dgir8B4QkksjHp2lVuJZz0F79Be9JA",
        "/ip4/203.0.113.1/udp/4001/webrtc-direct/certhash/uEiAkH5a4DPGKUuOBjYw0CgwjvcJCJMD2K_1aluKR_tpevQ",
        "/ip4/203.0.113.1/tcp/4001/tls/sni/203-0-113-1.k51qzi5uqu5d.libp2p.direct/ws",
        "/dns4/example.com/tcp/443/tls/http/http-path/.well-known%2Flibp2p",
        "/ip4/10.0.0.0/ipcidr/8",
    ] {
        let full = format!("{text}/p2p/{PEER}");
        let whole = if text.contains("http-path") { text } else { &full };
        assert_eq!(addr(whole).to_string(), whole);
        assert_eq!(addr(&format!("{whole}/")), addr(whole), "a slash may end it");
    }
}

#[test]
fn a_certificate_hash_is_read_in_any_multibase_and_written_in_base64url() {
    let hash = [&[0x12, 32][..], &[0xa7; 32]].concat();
    for base in [
        ::multibase::Base::Base16Lower,
        ::multibase::Base::Base32Lower,
        ::multibase::Base::Base36Lower,
        ::multibase::Base::Base58Btc,
        ::multibase::Base::Base64,
        ::multibase::Base::Base64UrlPad,
    ] {
        let text = format!("/certhash/{}/ws", ::multibase::encode(base, &hash));
        let parts = addr(&text);
        assert_eq!(parts.protocols().collect::<Vec<_>>(), [Protocol::Certhash(&hash), Protocol::Ws]);
        assert!(parts.to_string().starts_with("/certhash/uEiC"), "{parts}");
    }
}

#[test]
fn the_path_of_a_unix_socket_takes_the_rest_and_may_be_percent_encoded() {
    let socket = addr("/unix/run/user/1000/a b.sock");
    assert_eq!(socket.protocols().collect::<Vec<_>>(), [Protocol::Unix("/run/user/1000/a b.sock")]);
    for text in [
        "/unix/run/user/1000/a b.sock/",
        "/unix/%2Frun%2Fuser%2f1000%2Fa%20b.sock",
        "/unix/run%2fuser%2F1000%2Fa b.sock",
    ] {
        assert_eq!(addr(text), socket, "{text}");
    }
    // Nothing else is decoded.
    assert_eq!(addr("/unix/run/a%20b").protocols().next(), Some(Protocol::Unix("/run/a%20b")));
    assert_eq!(addr("/ip4/192.0.2.1/unix//a").to_string(), "/ip4/192.0.2.1/unix//a");
    assert_eq!(addr(&format!("/unix/a/p2p/{PEER}")).peer_id(), None);

    assert_eq!("/unix/%2Frun%2Fa/ws".parse::<Multiaddr>(), Err(Error::AfterPath));
    assert_eq!(bytes("9003022f61dd03"), Err(Error::AfterPath));
    assert_eq!(socket.with_peer(peer(PEER)), Err(Error::AfterPath));
    for path in ["", "/", "run/a", "/run/", "/a\nb", "/a\tb", "/a\u{85}", "/%2Frun", "/a%2fb/c"] {
        assert_eq!(Multiaddr::from_protocols([Protocol::Unix(path)]), Err(Error::Path), "{path:?}");
        let mut encoded = Vec::new();
        Protocol::Unix(path).encode_to(&mut encoded);
        assert_eq!(Multiaddr::from_bytes(&encoded), Err(Error::Path), "{path:?}");
    }
    assert_eq!(format!("/unix/{}", "a".repeat(100_000)).parse::<Multiaddr>(), Err(Error::TooLong));
}

#[test]
fn http_paths_are_percent_encoded() {
    for (path, text) in [
        ("user", "/http-path/user"),
        ("api/v0/login", "/http-path/api%2Fv0%2Flogin"),
        ("tmp/foo/../bar", "/http-path/tmp%2Ffoo%2F..%2Fbar"),
        ("a%20space", "/http-path/a%2520space"),
        ("a b+c\u{e9}\n", "/http-path/a%20b%2Bc%C3%A9%0A"),
    ] {
        assert_eq!(Multiaddr::from_protocols([Protocol::HttpPath(path)]).unwrap().to_string(), text);
        assert_eq!(addr(text).protocols().next(), Some(Protocol::HttpPath(path)));
    }
    assert_eq!(addr("/http-path/a+b:@").protocols().next(), Some(Protocol::HttpPath("a+b:@")));
    for text in ["/http-path/a%f", "/http-path/%", "/http-path/%zz", "/http-path/%+1", "/http-path/%ff"] {
        assert_eq!(text.parse::<Multiaddr>(), Err(Error::Value), "{text}");
    }
    assert_eq!("/http-path//ws".parse::<Multiaddr>(), Err(Error::Path));
    assert_eq!(bytes("e10300"), Err(Error::Path));
    assert_eq!(bytes("e10301ff"), Err(Error::Path));
    assert_eq!(format!("/http-path/{}", "%20".repeat(100_000)).parse::<Multiaddr>(), Err(Error::TooLong));
}

#[test]
fn hidden_services_have_their_length_and_a_port() {
    assert_eq!(addr(&format!("/onion3/{}:1", ONION3.to_uppercase())), addr(&format!("/onion3/{ONION3}:1")));
    for text in [
        "/onion/timaq4ygg2iegci:80".into(),
        "/onion/timaq4ygg2iegci77:80".into(),
        "/onion/9imaq4ygg2iegci7:80".into(),
        "/onion/timaq4ygg2iegci7".into(),
        "/onion/timaq4ygg2iegci7:080".into(),
        "/onion/timaq4ygg2iegci7:65536".into(),
        "/onion/timaq4ygg2iegci7:1:2".into(),
        format!("/onion3/{}:80", &ONION3[1..]),
        format!("/onion3/{ONION3}"),
        format!("/garlic32/{}1", &GARLIC32[1..]),
    ] {
        assert_eq!(text.parse::<Multiaddr>(), Err(Error::Value), "{text}");
    }
    assert_eq!("/onion/timaq4ygg2iegci7:0".parse::<Multiaddr>(), Err(Error::Service));
    assert_eq!(Multiaddr::from_protocols([Protocol::Onion3([7; 35], 0)]), Err(Error::Service));
    for (len, good) in [(31, false), (32, true), (33, false), (34, false), (35, true), (40, true)] {
        let hash = vec![7; len];
        let made = Multiaddr::from_protocols([Protocol::Garlic32(&hash)]);
        assert_eq!(made.is_ok(), good, "{len}");
        assert!(made.is_ok_and(|made| made.to_string().parse() == Ok(made)) == good);
    }
    for len in 384..400 {
        let destination: Vec<u8> = (0..len).map(|at: u32| 0xff_u8.wrapping_sub((at / 7) as u8)).collect();
        let made = Multiaddr::from_protocols([Protocol::Garlic64(&destination)]);
        assert_eq!(made.is_ok(), len >= 386, "{len}");
        let Ok(made) = made else { continue };
        let text = made.to_string();
        assert!(text.len() % 4 == "/garlic64/".len() % 4 && text.contains('~') && !text.contains('_'), "{text}");
        assert_eq!(addr(&text), made);
        assert_eq!(addr(text.trim_end_matches('=')), made);
        assert_eq!(text.replace('~', "_").parse::<Multiaddr>(), Err(Error::Value));
    }
}
