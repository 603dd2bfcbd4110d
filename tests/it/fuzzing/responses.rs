//! Later requests reuse values from earlier responses.

use std::{cell::RefCell, collections::BTreeMap, fmt::Debug, rc::Rc};

use septa::{Format, fuzz::Fuzzer};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Ticket, finds_soon};

const SECRET: u64 = 0x8c41_77d2_09be_35fa;

#[derive(Serialize, Deserialize, Debug)]
enum Lease<Id> {
    Take,
    Return { leases: Vec<Id>, note: String },
}

#[track_caller]
fn reuses<Id: Serialize + DeserializeOwned + Debug + Clone + PartialEq + 'static>(id: Id) {
    let handle = move |request: Lease<Id>| match request {
        Lease::Take => Ok(BTreeMap::from([("granted", vec![(30, Some(id.clone()))])])),
        Lease::Return { leases, .. } => {
            assert!(!leases.contains(&id), "reused");
            Err("unknown")
        }
    };
    for format in [Format::Cbor, Format::Json] {
        finds_soon(Fuzzer::typed(format, handle.clone()), &["reused", "with 2 of", "sends Take"]);
    }
}

#[test]
fn nested_ids_of_any_type_are_reused() {
    reuses(SECRET);
    reuses(u128::from(SECRET).pow(2));
    reuses(format!("{SECRET:x}"));
    reuses([0x5a_u8; 32]);
    reuses((SECRET, -77_123, "shard".to_owned()));
    reuses(Ticket::new(SECRET));
}

#[test]
fn one_request_takes_values_from_two_responses() {
    #[derive(Serialize, Deserialize, Debug)]
    #[serde(tag = "op")]
    enum Shop {
        Login,
        Order { token: String },
        Cancel { token: String, order_id: String },
    }
    let handle = |request| match request {
        Shop::Login => BTreeMap::from([("token", "k3Jq"), ("greeting", "hello")]),
        Shop::Order { token } if token == "k3Jq" => BTreeMap::from([("id", "x81p")]),
        Shop::Cancel { token, order_id } if token == "k3Jq" && order_id == "x81p" => panic!("cancelled"),
        _ => BTreeMap::from([("error", "denied")]),
    };
    finds_soon(Fuzzer::typed(Format::Json, handle), &["cancelled", "with 3 of"]);
}

#[test]
fn a_response_beyond_all_limits_still_gives_its_first_values() {
    let mut ids = SECRET..SECRET + 3000;
    let handle = move |id: u64| {
        assert_ne!(id, SECRET, "reused");
        ("a".repeat(10_000), ids.by_ref().map(|id| (id, true)).collect::<BTreeMap<_, _>>())
    };
    finds_soon(Fuzzer::typed(Format::Cbor, handle), &["reused"]);
}

#[test]
fn a_handler_of_bytes_gets_its_tokens_back() {
    for token in [*b"k3Jq-x81", SECRET.to_be_bytes()] {
        let fuzzer = Fuzzer::responder(
            || (),
            move |(), _peer, request| {
                assert_ne!(request, [b"GET ", &token[..], b" a"].concat(), "reused");
                (request == "LOGIN").then(|| [b"OK ", &token[..], b" 60"].concat())
            },
        );
        finds_soon(fuzzer.samples(["LOGIN", "GET 12345678 a"]), &["reused", "with 2 of"]);
    }
}

/// Users keep inputs as regression tests, so these requests must never change.
#[test]
fn a_saved_input_keeps_its_requests() {
    let input: Vec<u8> = (0..=u8::MAX).map(|byte| byte.wrapping_mul(37)).collect();
    let requests = Rc::new(RefCell::new(Vec::new()));
    let seen = requests.clone();
    let handle = move |request: (u8, Option<bool>)| {
        seen.borrow_mut().push(request);
        77
    };
    Fuzzer::typed(Format::Cbor, handle).run(&input);

    let expected = [
        (3, Some(true)),
        (228, None),
        (1, None),
        (0, Some(false)),
        (2, Some(false)),
        (3, Some(true)),
        (255, None),
        (2, None),
        (3, None),
        (255, None),
    ];
    assert_eq!(requests.borrow()[..expected.len()], expected);
}
