//! Requests reach the limits that people write, and responses must keep to those of the wire.

use std::collections::{BTreeMap, BTreeSet};

use septa::{
    Bytes, Format,
    fuzz::{Fuzzer, Handler},
};
use serde::{Deserialize, Serialize};

use super::finds_soon;

const MIB: usize = 1024 * 1024;

#[derive(Serialize, Deserialize, Debug)]
#[serde(tag = "op")]
enum Store {
    Ping,
    Page { user: String, size: u32 },
    Rename { name: String },
}

#[test]
fn a_number_at_a_round_limit_is_found() {
    let handle = |request| matches!(request, Store::Page { size, .. } if size <= 500 && [true; 500][size as usize]);
    finds_soon(Fuzzer::typed(Format::Cbor, handle), &["the len is 500 but the index is 500", "with 1 of"]);
    finds_soon(Fuzzer::typed(Format::Json, |number: u64| assert_ne!(number, 3601)), &["sends 3601"]);
    finds_soon(Fuzzer::typed(Format::Json, |number: i16| assert_ne!(number, -199)), &["sends -199"]);
    finds_soon(Fuzzer::typed(Format::Cbor, |number: f32| assert_ne!(number.to_string(), "360")), &["sends 360.0"]);
}

#[test]
fn a_text_at_a_round_limit_is_found_and_its_length_is_shown() {
    let handle = |request| assert!(!matches!(request, Store::Rename { name } if name.len() == 500));
    finds_soon(Fuzzer::typed(Format::Json, handle), &["with 1 of", "aaa\" } (with a length of 500)"]);
    finds_soon(Fuzzer::typed(Format::Cbor, |data: Bytes| assert_ne!(data.len(), 1025)), &["a length of 1025"]);

    let handle = |text: String| assert_ne!(text.len(), 65_536);
    finds_soon(Fuzzer::typed(Format::Cbor, handle), &["aaa ... aaa", "a length of 65536"]);
}

#[test]
fn collections_at_a_round_limit_are_found() {
    let list = |items: Vec<(u8, bool)>| assert_ne!(items.len(), 100);
    finds_soon(Fuzzer::typed(Format::Cbor, list), &["a length of 100"]);
    let set = |items: BTreeSet<u32>| assert_ne!(items.len(), 500);
    finds_soon(Fuzzer::typed(Format::Cbor, set), &["a length of 500"]);
    let map = |entries: BTreeMap<String, bool>| assert_ne!(entries.len(), 200);
    finds_soon(Fuzzer::typed(Format::Json, map), &["a length of 200"]);
}

/// Returns a fuzzer whose handler responds once in each run, with `len` bytes of CBOR.
fn responding_with(len: usize) -> Fuzzer<Handler<Option<Bytes>>> {
    const HEADER_LEN: usize = 5;
    let response = Bytes::from(vec![0; len - HEADER_LEN]);
    Fuzzer::typed_with_state(Format::Cbor, move || Some(response.clone()), |response, _peer, (): ()| response.take())
}

#[test]
fn a_typed_response_that_is_too_long_is_a_failure() {
    responding_with(10 * MIB).check(0..1);
    let expected = ["the response is too long to send: 10485761 bytes, and the limit is 10485760", "with 1 of"];
    finds_soon(responding_with(10 * MIB + 1), &expected);

    responding_with(10 * MIB + 1).max_response_len(11 * MIB).check(0..1);
    finds_soon(responding_with(MIB + 1).max_response_len(MIB), &["the limit is 1048576"]);
}

#[test]
fn a_response_of_bytes_that_is_too_long_is_a_failure() {
    let responder = |len| {
        let state = move || Some(vec![0; len]);
        Fuzzer::responder(state, |response, _peer, _request| Some(response.take().unwrap_or_default())).samples(["a"])
    };
    responder(MIB).check(0..1);
    finds_soon(responder(MIB + 1), &["too long to send: 1048577 bytes, and the limit is 1048576"]);
}
