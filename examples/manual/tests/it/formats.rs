//! `Format` writes rust-libp2p's bytes, and withstands hostile ones.

use std::fmt;

use septa::{Format, Multiaddr, PeerId, fuzz::Fuzzer, host::Snapshot, protocol::peer_id};
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{SeqAccess, Visitor},
};

const FORMATS: [Format; 2] = [Format::Cbor, Format::Json];

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Contact {
    peer: PeerId,
    addresses: Vec<Multiaddr>,
}

fn contact() -> Contact {
    Contact { peer: peer_id(1), addresses: vec!["/ip4/127.0.0.1/tcp/1".parse().unwrap()] }
}

#[test]
fn peer_ids_and_addresses_are_bytes_in_cbor_and_text_in_json() {
    let peer = peer_id(1);
    let cbor = [b"\xa2\x64peer\x46", peer.as_bytes(), b"\x69addresses\x81\x48\x04\x7f\0\0\x01\x06\0\x01"].concat();
    let json = format!(r#"{{"peer":"{peer}","addresses":["/ip4/127.0.0.1/tcp/1"]}}"#);
    for (format, bytes) in [(Format::Cbor, cbor), (Format::Json, json.into_bytes())] {
        assert_eq!(format.encode(&contact()).unwrap(), bytes);
        assert_eq!(format.decode(&bytes), Ok(contact()));
    }

    let text = Format::Cbor.encode(&peer.to_string()).unwrap();
    assert_eq!(Format::Cbor.decode(&text), Ok(peer));
}

#[test]
fn a_peer_id_passes_through_tags_and_flattening() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(tag = "type")]
    enum Tagged {
        Hello {
            #[serde(flatten)]
            contact: Contact,
        },
    }

    for format in FORMATS {
        let hello = Tagged::Hello { contact: contact() };
        let bytes = format.encode(&hello).unwrap();
        assert_eq!(format.decode(&bytes), Ok(hello));
    }
}

#[derive(Serialize, Deserialize, Debug)]
enum Chain {
    End,
    Link(Box<Chain>),
}

#[test]
fn nesting_ends_at_127_levels() {
    for format in FORMATS {
        for (depth, is_accepted) in [(127, true), (128, false)] {
            let chain = (0..depth).fold(Chain::End, |inner, _| Chain::Link(Box::new(inner)));
            let bytes = format.encode(&chain).unwrap();
            assert_eq!(format.decode::<Chain>(&bytes).is_ok(), is_accepted, "{format} {depth}");
        }
    }
}

#[test]
fn a_flat_list_that_reads_as_nested_variants_cannot_overflow_the_stack() {
    let bytes = Format::Cbor.encode(&vec!["Link"; 50_000]).unwrap();
    let error = Format::Cbor.decode::<Vec<Chain>>(&bytes).unwrap_err();
    assert_eq!(error.to_string(), "CBOR: invalid type: unit variant, expected a variant with a value");
}

#[test]
fn a_type_never_sees_a_length_that_is_only_declared() {
    struct Trusting;

    impl<'de> Deserialize<'de> for Trusting {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            deserializer.deserialize_seq(Self)
        }
    }

    impl<'de> Visitor<'de> for Trusting {
        type Value = Self;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Self, A::Error> {
            panic!("would reserve {:?} elements", list.size_hint());
        }
    }

    assert!(Format::Cbor.decode::<Trusting>(b"\x9a\xff\xff\xff\xff\0").is_err());
}

#[test]
fn json_does_not_pass_for_cbor_by_its_first_byte() {
    assert!(Format::Cbor.decode::<i32>(b"123").is_err());
}

#[test]
fn an_error_quotes_little_and_no_control_character() {
    for format in FORMATS {
        let bytes = format.encode(&format!("\n{}", "x".repeat(1000))).unwrap();
        let error = format.decode::<Chain>(&bytes).unwrap_err().to_string();
        let quoted = "x".repeat(200 - "unknown variant `\n".len());
        assert_eq!(error, format!("{format}: unknown variant `\\n{quoted}"));
    }
}

#[test]
fn mutated_input_causes_no_panic() {
    for format in FORMATS {
        let sample = format.encode(&(contact(), Chain::End, -1_i128)).unwrap();
        Fuzzer::parser(move |bytes| format.decode::<(Contact, Chain, i128)>(bytes).is_ok())
            .samples([sample])
            .check(0..50);
    }
}

/// The reader knows a ban by the text of serde's error, and cuts serde_json's position from that text.
#[test]
fn a_damaged_ban_in_a_book_is_named_with_its_line() {
    let book = b"{\"version\":2}\n{\"offences\":1}\n";
    let error = Snapshot::from_json(book).unwrap_err().to_string();
    assert!(error.ends_with("line 2: missing field `subject`"), "{error}");
}
