use alloc::vec;
use core::assert_matches;

use super::*;
use crate::{
    cache::{
        MAX_BUCKET_LEN, MAX_KEY_LEN, MAX_VALUE_LEN,
        handoff::MAX_UNCONFIRMED,
        message::Message,
        traffic::{MAX_IN_FLIGHT, MAX_RESPONSES},
    },
    wire::{CACHE, Writer},
};

#[test]
fn the_largest_entry_is_stored_and_copied_and_a_larger_one_is_refused() {
    let mut net = Net::new(2);
    net.bucket =
        Bucket { ttl: Duration::MAX, stale_if_error: Duration::MAX, ..Bucket::new("n".repeat(MAX_BUCKET_LEN)) };
    let (key, text) = (&[0; MAX_KEY_LEN], "x".repeat(MAX_VALUE_LEN));
    net.put(0, key, &text);
    net.link(0, 1);
    assert!(net.get(1, key) == value(&text));

    let refuses = |net: &mut Net, command, field| {
        assert_matches!(net.request(0, command), Err(Error::TooLong { what, .. }) if what == field);
    };
    let long = &vec![0; MAX_VALUE_LEN + 1];
    refuses(&mut net, Command::Put { key, tag: TAG, value: long }, "value");
    refuses(&mut net, Command::Remove { key: &long[..=MAX_KEY_LEN] }, "key");
    let (_, load) = net.begin(0, Command::GetOrLoad { key: b"", tag: TAG });
    refuses(&mut net, Command::Fill { load, value: long }, "value");
    assert!(net.cache(0).loads.is_empty());
    net.bucket.name.push('n');
    refuses(&mut net, Command::Clear, "cache name");
}

#[test]
fn requests_are_bounded_in_total_and_on_each_link() {
    let mut net = Net::with(2, Config { max_requests: 1000, ..Config::default() });
    net.paused.insert(1);
    let calls: Vec<_> = keys().take(1000).map(|key| net.begin(0, Command::Remove { key: &key })).collect();
    assert_eq!(net.request(0, Command::Clear), Err(Error::Busy));
    assert_eq!(net.wires[&(0, 1)].len(), MAX_IN_FLIGHT);
    net.paused.clear();
    calls.into_iter().for_each(|call| assert_eq!(net.wait(call), Outcome::Done));
    assert_eq!(net.cache(1).stats().entries, 1000);
}

#[test]
fn unconfirmed_copies_are_bounded() {
    let mut net = Net::new(1);
    keys().take(10).for_each(|key| net.put(0, &key, &"x".repeat(40_000)));
    net.add(Joining);
    net.collect();
    let is_copies = |bytes: &&Bytes| matches!(Message::decode(bytes), Ok(Some((_, Message::Copies(_), _))));
    assert_eq!(net.wires[&(0, 1)].iter().filter(is_copies).count(), MAX_UNCONFIRMED);
}

#[test]
fn truncated_messages_and_unread_responses_are_violations_but_unknown_kinds_are_not() {
    let mut net = Net::new(2);
    let (cache, clock) = &mut net.nodes[0];
    let mut accepts = |bytes: &[u8]| cache.handle_message(net.now, clock, Peer::new(1), bytes.to_vec().into()).is_ok();
    let read = Message::Read { key: b"key", tag: TAG, is_load: true }.encode(1, &mut Writer::default()).to_vec();
    assert!((0..read.len()).all(|len| !accepts(&read[..len])));
    assert!(accepts(&[CACHE, 200]));
    assert!((0..MAX_RESPONSES).all(|_| accepts(&read)));
    assert!(!accepts(&read));
}
