//! The splitter of RPCs that are too long to be held, with a limit that a short input can exceed.

use alloc::vec::Vec;

use septa_core::testing::fuzz::Input;

use crate::gossip::{
    MAX_TOPIC_LEN,
    wire::{Rpc, Splitter},
};

/// The tag and the length of a field are a varint each.
const MAX_HEAD_LEN: usize = 20;

/// Input: the limit of an entry, 16 cuts, and an RPC.
///
/// The cuts change nothing, at most one entry is held, and each message within the limit is passed on.
pub(super) fn gossip_parts(data: &[u8]) {
    let mut input = Input::new(data);
    let max_len = input.below(256);
    let cuts = input.bytes(16);
    let rpc = input.rest();

    let outcome = split(rpc, &[], max_len);
    assert_eq!(outcome, split(rpc, cuts, max_len), "the cuts matter");

    let (Ok(sent), Some(outcome)) = (Rpc::decode(rpc), outcome) else { return };
    let passed = Rpc::decode(&outcome.rpc).expect("whole entries of a valid RPC");
    assert!(passed.messages().all(|message| message.encoded.len() <= max_len));
    let [sent, passed] =
        [sent, passed].map(|rpc| rpc.messages().filter(|message| message.encoded.len() + MAX_HEAD_LEN <= max_len));
    assert!(sent.eq(passed), "a short message is lost");
}

#[derive(Default, PartialEq, Debug)]
struct Outcome {
    rpc: Vec<u8>,
    too_long: Vec<Vec<u8>>,
}

/// Returns `None` for a violation.
fn split(rpc: &[u8], cuts: &[u8], max_len: usize) -> Option<Outcome> {
    let mut parts = Vec::new();
    Input::new(cuts).cut(rpc, |part| parts.push(part));

    let mut splitter = Splitter::default();
    let mut outcome = Outcome::default();
    for part in parts {
        let entries = splitter.push(part, max_len).ok()?;
        outcome.rpc.extend(entries.rpc);
        outcome.too_long.extend(entries.too_long);
        assert!(splitter.held() <= max_len.max(MAX_HEAD_LEN + MAX_TOPIC_LEN));
    }
    splitter.is_between_entries().then_some(outcome)
}
