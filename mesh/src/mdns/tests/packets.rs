//! The bytes on the wire. `captured/` holds packets of the stock peers in `interop/`, sent from 10.1.0.2.

use alloc::{format, vec};

use simple_dns::{
    Packet, ResourceRecord, TYPE,
    rdata::{RData, TXT},
};

use super::*;
use crate::{
    mdns::{MAX_ADDRS, MAX_PACKET_LEN},
    testing::fuzz,
};

macro_rules! captured {
    ($name:literal) => {
        include_bytes!(concat!("captured/", $name, ".bin")).as_slice()
    };
}

const GO: &str = "12D3KooWPvvEXqt2ycj1A1tE4UYxQdNmm2EgT83SFPPG8Q1Tub54";
const ANSWERS: [(&[u8], u16, &str); 4] = [
    (captured!("go-answer"), 35263, GO),
    (captured!("go-announcement"), 35263, GO),
    (captured!("js-answer"), 36055, "12D3KooWCqZG5MYCcVVXxEGai3BThm9TogD1ruWs58fwwspzVwEY"),
    (captured!("rust-answer"), 40435, "12D3KooWEYdu7vyEqh8v8ocrFE7ffZJCgQxan9Xb3kVm9QLnjZDP"),
];

#[test]
fn each_stock_answer_yields_its_tcp_address() {
    for (packet, port, peer) in ANSWERS {
        let mut rig = Rig::new();
        rig.hear(NEIGHBOUR, packet);
        assert_eq!(rig.book, [(peer.parse().unwrap(), format!("{NEIGHBOUR}:{port}").parse().unwrap())].into());
    }
}

#[test]
fn each_stock_query_is_understood() {
    for query in [captured!("go-query"), captured!("js-query"), captured!("rust-query")] {
        assert!(packet::decode(&Service::default(), query).unwrap().asks_for_peers);
    }
    assert_eq!(packet::query(&Service::default()).unwrap(), captured!("js-query"));
}

#[test]
fn go_probes_announces_and_says_goodbye() {
    let mut rig = Rig::new();
    for (packet, found) in [(captured!("go-probe"), 0), (captured!("go-announcement"), 1), (captured!("go-goodbye"), 0)]
    {
        rig.hear(NEIGHBOUR, packet);
        assert_eq!(rig.book.len(), found);
    }
}

#[test]
fn the_largest_answer_fits_one_frame_and_has_what_each_peer_needs() {
    let longest = PeerId::from_bytes(&[&[0, 42][..], &[255; 42]].concat()).unwrap();
    let types = |records: &[ResourceRecord<'_>]| records.iter().map(|one| one.rdata.type_code()).collect::<Vec<_>>();
    for (addr, ip) in [("10.1.0.1:7 ", TYPE::A), ("[fd01:1111:1111:1111:1111:1111:1111:1111]:65535 ", TYPE::AAAA)] {
        let bytes = packet::answer(&Service::default(), 0, longest, &tcp(&addr.repeat(MAX_ADDRS)), TTL).unwrap();
        assert!(bytes.len() <= 1500 - 48, "{} bytes, plus the headers of IPv6 and UDP", bytes.len());
        let packet = Packet::parse(&bytes).unwrap();
        assert_eq!(types(&packet.answers), [TYPE::PTR]);
        assert_eq!(types(&packet.additional_records), [TYPE::TXT, TYPE::SRV, ip]);
    }
}

#[test]
fn another_service_is_ignored() {
    let mut bytes = answer(2, "10.1.0.2:7");
    bytes[13..17].copy_from_slice(b"_own");
    assert!(packet::decode(&Service::default(), &bytes).unwrap().claims.is_empty());
}

#[test]
fn a_service_of_the_application_replaces_the_default() {
    let mut rig = Rig::new();
    rig.service = "chat".parse().unwrap();
    rig.mdns = rig.mdns.with_service(rig.service.clone());
    rig.hear(NEIGHBOUR, &answer(2, "10.1.0.2:7"));
    rig.hear(NEIGHBOUR, &packet::answer(&rig.service, 0, peer(3), &tcp("10.1.0.2:8"), TTL).unwrap());
    rig.run(500);
    assert_eq!(rig.found(), "10.1.0.2:8");
    assert_eq!([rig.times(|sent| sent.asks_for_peers).len(), rig.times(|sent| !sent.claims.is_empty()).len()], [1, 1]);
}

#[test]
fn a_service_is_written_as_in_go_or_js_and_fits_into_a_name() {
    let parse = |text: &str| text.parse::<Service>().ok().map(|service| service.0);
    assert_eq!(["chat", "chat.local", "chat.local."].map(parse), [(); 3].map(|()| Some("chat.local".into())));
    assert_eq!(parse("chat."), Some("chat".into()));
    let [label, longest] = ["a".repeat(63), "ab.".repeat(61)[..182].to_string() + "c"];
    assert!(parse(&label).is_some() && parse(&longest).is_some());
    assert_eq!(["", ".", "a..b", &(label + "a"), &(longest + "c")].map(parse), [const { None }; 5]);
}

#[test]
fn the_numbered_keys_of_py_are_read() {
    let (bytes, mut txt) = (answer(2, "10.1.0.2:7"), TXT::new());
    for (key, port) in [("dnsaddr", 1), ("dnsaddr2", 2), ("dnsaddr10", 3), ("dnsaddress", 4)] {
        txt.add_char_string(format!("{key}=/ip4/10.1.0.2/tcp/{port}/p2p/{}", peer(2)).try_into().unwrap());
    }
    let (mut packet, mut rig) = (Packet::parse(&bytes).unwrap(), Rig::new());
    packet.additional_records[0].rdata = RData::TXT(txt);
    rig.hear(NEIGHBOUR, &packet.build_bytes_vec().unwrap());
    assert_eq!(rig.found(), "10.1.0.2:1 10.1.0.2:2 10.1.0.2:3");
}

#[test]
fn size_and_records_are_bounded() {
    let query = packet::query(&Service::default()).unwrap();
    for excess in [0, 1] {
        let padded = [query.clone(), vec![0; MAX_PACKET_LEN + excess - query.len()]].concat();
        let mut crowded = Packet::parse(&query).unwrap();
        crowded.questions = vec![crowded.questions[0].clone(); packet::MAX_RECORDS + excess];
        for bytes in [padded, crowded.build_bytes_vec().unwrap()] {
            assert_eq!(packet::decode(&Service::default(), &bytes).is_some(), excess == 0);
        }
    }
}

#[test]
fn a_name_that_points_to_itself_is_refused() {
    for name in [&b"\xc0\x0c"[..], b"\x01a\xc0\x0c"] {
        assert!(
            packet::decode(&Service::default(), &[b"\0\0\0\0\0\x01\0\0\0\0\0\0", name, b"\0\x0c\0\x01"].concat())
                .is_none()
        );
    }
}

#[test]
fn damaged_answers_break_no_invariant() {
    for (packet, ..) in ANSWERS {
        for at in 0..packet.len() {
            fuzz::mdns(&packet[..at]);
            fuzz::mdns(&[&packet[..at], &[packet[at] ^ (1 << (at % 8))], &packet[at + 1..]].concat());
        }
    }
}
