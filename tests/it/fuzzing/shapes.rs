//! Requests whose type does not ask for its parts: tagged enums and parsed text.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    net::SocketAddr,
};

use septa::{Format, PeerId, fuzz::Fuzzer};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Ticket, finds_soon, stderr_of};

#[track_caller]
fn makes<Q: Serialize + DeserializeOwned + Debug + 'static>(is_wanted: fn(Q) -> bool) {
    for format in [Format::Cbor, Format::Json] {
        finds_soon(Fuzzer::typed(format, move |request| assert!(!is_wanted(request), "made")), &["made", "with 1 of"]);
    }
}

#[derive(Serialize, Deserialize, Debug)]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
enum Filter {
    Both {
        left: Box<Filter>,
        right: Box<Filter>,
    },
    Above {
        value: i16,
    },
    Author {
        value: PeerId,
    },
    Labels {
        weights: BTreeMap<String, (bool, u32)>,
        #[serde(skip_serializing_if = "Option::is_none")]
        limit: Option<u8>,
    },
}

#[test]
fn internally_tagged_enums_are_made() {
    makes(|filter| matches!(filter, Filter::Above { value: i16::MIN }));
    makes(|filter| matches!(filter, Filter::Both { right, .. } if matches!(*right, Filter::Author { .. })));
    makes(|filter| matches!(filter, Filter::Labels { limit: Some(u8::MAX), .. }));
    makes(|filter| matches!(filter, Filter::Labels { weights, .. } if weights.values().any(|weight| weight.0)));
    makes(|filters: Vec<Filter>| matches!(filters[..], [Filter::Above { .. }, Filter::Author { .. }, ..]));
}

#[test]
fn a_variant_for_unknown_tags_does_not_hide_the_others() {
    #[derive(Serialize, Deserialize, Debug)]
    #[serde(tag = "op")]
    enum Event {
        Start,
        Resize {
            to: (u8, u8),
            by: PeerId,
        },
        #[serde(other)]
        Unknown,
    }
    makes(|event| matches!(event, Event::Resize { to: (_, 0), .. }));
}

#[test]
fn adjacent_untagged_and_flattened_parts_are_made() {
    #[derive(Serialize, Deserialize, Debug)]
    struct Call {
        #[serde(flatten)]
        method: Method,
        id: u32,
    }

    #[derive(Serialize, Deserialize, Debug)]
    #[serde(tag = "method", content = "params")]
    enum Method {
        Stop,
        Seek(u8, Position),
    }

    #[derive(Serialize, Deserialize, Debug)]
    #[serde(untagged)]
    enum Position {
        Offset(u64),
        Line { file: String, line: u16 },
        Match { file: String, filter: Filter },
    }

    makes(|call| matches!(call, Call { id: u32::MAX, method: Method::Stop }));
    makes(|call: Call| matches!(call.method, Method::Seek(_, Position::Line { line: 0, .. })));
    makes(|call: Call| matches!(call.method, Method::Seek(_, Position::Match { filter: Filter::Author { .. }, .. })));
}

/// Text with `N` groups of digits: 3 for a date, and 5 for a UUID.
#[derive(Serialize, Deserialize, Debug)]
#[serde(try_from = "String")]
struct Groups<const N: usize>(String);

impl<const N: usize> TryFrom<String> for Groups<N> {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let has_digits = text.split('-').all(|group| u64::from_str_radix(group, 16).is_ok());
        if has_digits && text.split('-').count() == N { Ok(Self(text)) } else { Err("bad syntax") }
    }
}

#[test]
fn parsed_text_is_made_with_its_extremes() {
    makes(|(from, to, _): (Groups<3>, Groups<3>, Groups<5>)| from.0.starts_with("9999") && to.0 < from.0);
    makes(|text: String| text.parse::<SocketAddr>().is_ok_and(|address| address.port() == 0));
}

#[test]
fn a_leak_behind_a_tag_is_found() {
    #[derive(Serialize, Deserialize, Debug)]
    #[serde(tag = "op")]
    enum Vote {
        Cast { voter: PeerId, ballot: u64 },
    }
    let handle = |seen: &mut BTreeSet<u64>, _peer, Vote::Cast { ballot, .. }| seen.insert(ballot);
    let fuzzer = Fuzzer::typed_with_state(Format::Cbor, BTreeSet::new, handle);
    finds_soon(fuzzer.size(|seen| seen.len()).capacity(300), &["memory grows without bound"]);
}

#[test]
fn a_leak_whose_keys_are_text_is_found() {
    let handle = |seen: &mut BTreeSet<String>, _peer, (name, _age): (String, u8)| seen.insert(name);
    let fuzzer = Fuzzer::typed_with_state(Format::Json, BTreeSet::new, handle);
    finds_soon(fuzzer.size(|seen| seen.len()).capacity(3000), &["memory grows without bound"]);
}

#[derive(Serialize, Deserialize, Debug)]
enum Gate {
    #[serde(alias = "Query")]
    Ask(Topic),
    Enter(Ticket),
    Leave {
        receipt: Option<Ticket>,
    },
}

#[derive(Serialize, Deserialize, Debug)]
enum Topic {
    Enter,
}

#[test]
fn what_was_never_made_is_named() {
    let Some(printed) = stderr_of(|| Fuzzer::typed(Format::Cbor, |_: Gate| ()).check(0..20)) else { return };
    assert!(printed.contains("no request had the variant `Enter`, a value in `receipt`;"), "{printed}");
}

#[test]
fn one_example_serves_all_variants() {
    let examples = [Gate::Enter(Ticket::new(1))];
    let check = || Fuzzer::typed(Format::Cbor, |_: Gate| ()).examples(examples).check(0..20);
    let Some(printed) = stderr_of(check) else { return };
    assert_eq!(printed, "");
}
