//! Bytes, keys and names.

use alloc::{format, string::ToString, vec};

use septa_core::protobuf::Writer;

use super::*;

fn entry(id: &[u8], addrs: &[&[u8]]) -> Vec<u8> {
    let (mut entry, mut field) = (Vec::new(), Vec::new());
    addrs.iter().fold(Writer::new(&mut entry).bytes(1, id), |writer, addr| writer.bytes(2, addr));
    Writer::new(&mut field).bytes(8, &entry);
    field
}

fn closer(bytes: &[u8]) -> Vec<Contact> {
    wire::decode(bytes, Scope::Machine).unwrap().closer
}

#[test]
fn messages_and_keys_have_the_specified_bytes() {
    let encoded = wire::encode(Kind::AddProvider, b"k", &[], &[&contact(1)], Scope::Machine);
    assert_eq!(hex::encode(encoded), "080212016b4a120a060004000000011208040a000002060fa1");
    assert_eq!(Key::sha256(b"abc").to_string(), "1220ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    assert_eq!(Key::content(&[b'x'; 32]), Key::sha256(format!("septa-content{}", "x".repeat(32)).as_bytes()));
    assert_eq!(Key::registry(b"x"), Key::sha256(b"septa-registryx"));
    assert_eq!([0, 1, 512, 513].map(|len| Key::new(&vec![1; len]).is_ok()), [false, true, true, false]);
}

#[test]
fn a_network_is_named_as_in_any_implementation() {
    for name in ["team", "/team", "/team/kad/1.0.0"] {
        assert_eq!(Config::new(name).unwrap().protocol.as_str(), "/team/kad/1.0.0");
    }
    for name in ["", "/", "a b", "a\n", "ü", &"a".repeat(101)] {
        assert_eq!(Config::new(name), Err(InvalidNetwork), "{name}");
    }
    assert_eq!(Config::for_protocol("/kameo/registry/1.0.0").unwrap().protocol.as_str(), "/kameo/registry/1.0.0");
    let served = |name| Kademlia::new(Config::new(name).unwrap(), peer_id(0), Seed::from_bytes([1; 32])).served().len();
    assert_eq!(["ipfs", "ipfs/lan", &"a".repeat(100)].map(served), [0, 1, 1]);
}

#[test]
fn a_response_yields_40_peers_and_100_providers() {
    for extra in [0, 1] {
        let [peers, providers] = [40, 100].map(|count| Vec::from_iter((0..count + extra).map(contact)));
        let bytes = message(&peers, &providers);
        let decoded = wire::decode(&bytes, Scope::Machine).unwrap();
        assert_eq!((&*decoded.closer, &*decoded.providers), (&peers[..40], &providers[..100]));
    }
}

#[test]
fn a_peer_keeps_16_addresses_with_tcp_first() {
    for quic in [15, 16] {
        let addrs = (1..=quic).map(|port| format!("/ip4/10.0.0.1/udp/{port}/quic-v1").parse().unwrap());
        let addrs = addrs.chain(addr([10, 0, 0, 1]).with_peer(peer_id(1))).collect();
        let kept = closer(&message(&[Contact { id: peer_id(1), addrs }], &[])).remove(0).addrs;
        assert_eq!((kept.len(), &kept[0]), (16, &addr([10, 0, 0, 1])));
    }
}

#[test]
fn malformed_and_oversized_entries_cost_only_themselves() {
    let padded = |peer, len: usize| entry(peer_id(peer).as_bytes(), &[&vec![0xff; len - 11]]);
    let good = entry(peer_id(3).as_bytes(), &[b"", contact(3).addrs[0].as_bytes()]);
    let decoded =
        closer(&[entry(b"", &[]), entry(b"\x12\x20short", &[]), padded(1, 8192), padded(2, 8193), good].concat());
    assert_eq!(decoded, [Contact { id: peer_id(1), addrs: Vec::new() }, contact(3)]);
}

#[test]
fn long_addresses_fill_neither_memory_nor_a_response() {
    let name = |port| format!("/dns4/{}.{}/tcp/{port}", "a".repeat(61), "b".repeat(61)).parse().unwrap();
    let greedy = Contact::new(peer_id(1), (1..=9).map(name).collect(), Scope::Global);
    assert_eq!(greedy.addrs.iter().map(|addr| addr.as_bytes().len()).sum::<usize>(), 1024);
    let bytes = message(&vec![greedy; 40], &[]);
    assert!(bytes.len() <= 15 * 1024);
    assert_eq!(closer(&bytes).iter().filter(|peer| peer.addrs.len() == 2).count(), 40);
}

#[test]
fn a_truncated_response_keeps_its_first_peers() {
    let long = [message(&[contact(1)], &[]).to_vec(), message(&[], &[contact(2)]).repeat(20_000)].concat();
    let decoded = wire::decode(&long[..256 * 1024], Scope::Machine).unwrap();
    assert_eq!((decoded.closer, decoded.providers.len(), decoded.is_truncated), ([contact(1)].into(), 100, true));
    assert_eq!(wire::decode(&long[..256 * 1024 - 1], Scope::Machine), Err(Violation));
}
