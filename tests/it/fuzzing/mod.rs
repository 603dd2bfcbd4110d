//! The fuzzer finds bugs that are planted in typed handlers.

mod limits;
mod panics;
mod responses;
mod seeds;
mod shapes;

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    net::SocketAddr,
    panic::{AssertUnwindSafe, catch_unwind},
    process::Command,
    thread,
};

use septa::{
    Format, Multiaddr, PeerId,
    fuzz::{Fuzzer, Handler},
};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Debug)]
enum Request {
    Ping,
    Add(u64, u64),
    Divide { a: i32, b: i32 },
    Pick { items: Vec<u8>, index: Option<usize> },
    Greet(String),
    Scale(f64),
    Introduce(PeerId, Multiaddr, SocketAddr),
    Batch(Vec<Request>),
}

/// Text with a syntax that the fuzzer cannot guess.
#[derive(Serialize, Deserialize, Debug, Clone, PartialEq)]
#[serde(try_from = "String")]
struct Ticket(String);

impl Ticket {
    fn new(number: u64) -> Self {
        Self(format!("ticket#{number}"))
    }
}

impl TryFrom<String> for Ticket {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.starts_with("ticket#") { Ok(Self(text)) } else { Err("not a ticket") }
    }
}

/// Returns the command that runs the current test again in a child process.
fn child() -> Command {
    let mut test = Command::new(env::current_exe().unwrap());
    test.args(["--exact", thread::current().name().unwrap()]).env("IS_CHILD", "1");
    // An abort can leave a core dump.
    test.current_dir(env!("CARGO_TARGET_TMPDIR"));
    test
}

fn is_child() -> bool {
    env::var_os("IS_CHILD").is_some()
}

/// Runs the current test again in a child process, where this calls `work` and returns `None`.
fn stderr_of(work: impl FnOnce()) -> Option<String> {
    if is_child() {
        work();
        return None;
    }
    Some(String::from_utf8(child().output().unwrap().stderr).unwrap())
}

/// Expects a failure whose report contains each of `parts`.
#[track_caller]
fn finds<S: 'static>(fuzzer: Fuzzer<Handler<S>>, parts: &[&str]) {
    fails(|| fuzzer.check(0..1000), parts);
}

/// Checks a few seeds at a time, since a check comes to tags and responses only after a first run of all its seeds.
#[track_caller]
fn finds_soon<S: 'static>(fuzzer: Fuzzer<Handler<S>>, parts: &[&str]) {
    fails(|| (0..1000).step_by(10).for_each(|first| fuzzer.check(first..first + 10)), parts);
}

#[track_caller]
fn fails(check: impl FnOnce(), parts: &[&str]) {
    let failure = catch_unwind(AssertUnwindSafe(check)).expect_err("the bug was missed");
    let report: String = *failure.downcast().unwrap();
    for part in parts {
        assert!(report.contains(part), "{part} is not in: {report}");
    }
}

/// Expects that a handler of one variant fails, in both formats, and that a single request is left of the run.
macro_rules! planted {
    ($variant:pat => $response:expr, $cause:literal, $shown:literal) => {
        for format in [Format::Cbor, Format::Json] {
            let handle = |request| if let $variant = request { Some($response) } else { None };
            finds(Fuzzer::typed(format, handle), &[$cause, "with 1 of", concat!("peer 0 sends ", $shown)]);
        }
    };
}

#[test]
fn bugs_behind_a_variant_are_found_and_shown() {
    planted!(Request::Add(a, b) => a + b, "add with overflow", "Add(");
    planted!(Request::Divide { a, b } => a / b, "divide by zero", "Divide { a: 0, b: 0 }");
    planted!(Request::Divide { a, b: b @ ..0 } => a / b, "divide with overflow", "Divide { a: -2147483648, b: -1 }");
    planted!(Request::Pick { items, index: Some(at) } => items[at], "out of bounds", "Pick { items: [], index: Some(0) }");
    planted!(Request::Greet(name) => name[..name.len().min(1)].to_owned(), "char boundary", "Greet(");
    planted!(Request::Introduce(_, address, _) => address.socket_addr().unwrap(), "`None`", "Introduce(");
}

#[test]
fn only_values_that_the_format_carries_arrive() {
    let handle = |request| assert!(!matches!(request, Request::Scale(factor) if factor.is_nan()));
    finds(Fuzzer::typed(Format::Cbor, handle), &["Scale(NaN)"]);
    Fuzzer::typed(Format::Json, handle).check(0..100);
}

#[test]
fn a_response_that_cannot_be_encoded_is_a_failure() {
    let handle = |point: (u8, u8)| BTreeMap::from([(point, true)]);
    finds(Fuzzer::typed(Format::Json, handle), &["the response cannot be encoded"]);
}

#[test]
fn a_bug_that_needs_three_requests_with_one_key_is_found() {
    #[derive(Serialize, Deserialize, Debug)]
    enum Command {
        Push(String, u32),
        Pop(String),
        Peek(String),
    }

    let handle = |stacks: &mut BTreeMap<String, Vec<u32>>, _peer, command| match command {
        Command::Push(key, value) => {
            stacks.entry(key).or_default().push(value);
            None
        }
        Command::Pop(key) => stacks.get_mut(&key)?.pop(),
        Command::Peek(key) => Some(stacks.get(&key)?[0]),
    };
    finds(Fuzzer::typed_with_state(Format::Cbor, BTreeMap::new, handle), &["with 3 of", "Push(", "Pop(", "Peek("]);
}

#[test]
fn a_table_that_peers_can_fill_is_found() {
    let fuzzer =
        Fuzzer::typed_with_state(Format::Cbor, BTreeSet::<String>::new, |names, _peer, name| names.insert(name));
    finds(fuzzer.size(|names| names.len()).capacity(600), &["memory grows without bound"]);
}

#[test]
fn examples_and_a_dictionary_reach_what_cannot_be_guessed() {
    #[derive(Serialize, Deserialize, Debug)]
    #[serde(tag = "type")]
    enum Tagged {
        Negate { password: String, number: i32 },
    }

    let negate = |Tagged::Negate { password, number }| (password == "sesame").then(|| -number);
    let example = Tagged::Negate { password: "sesame".into(), number: 5 };
    finds(Fuzzer::typed(Format::Json, negate).examples([example]), &["number: -2147483648"]);
    finds(Fuzzer::typed(Format::Json, negate).examples([5]), &["an example is not a"]);

    let open = |password: String| assert_ne!(password, "sesame");
    finds(Fuzzer::typed(Format::Json, open).dictionary(["sesame"]), &["sends \"sesame\""]);
}

#[test]
#[should_panic = "`examples` if the handler is typed"]
fn a_type_without_any_generated_value_does_not_pass() {
    #[derive(Serialize, Deserialize, Debug)]
    struct Endless(Box<(Endless, Endless)>);

    Fuzzer::typed(Format::Cbor, |_: Endless| ()).check(0..20);
}
