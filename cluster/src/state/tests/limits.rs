use alloc::{string::ToString, vec};

use septa_core::machine::Violation;

use super::*;
use crate::{
    state::{backlog::MAX_QUEUED, map::Write, message::Message},
    wire::{STATE, Writer},
};

#[test]
fn keys_and_values_are_bounded_for_writer_and_receiver() {
    let (mut net, key, value) = (linked(2), "k".repeat(MAX_KEY_LEN + 1), vec![0; MAX_VALUE_LEN + 1]);
    assert_eq!(net.set(0, &key, b""), Err(Error::KeyTooLong(key.len())));
    assert_eq!(net.clear(0, &key), Err(Error::KeyTooLong(key.len())));
    assert_eq!(net.set(0, "", &value), Err(Error::ValueTooLong(value.len())));
    net.set(0, &key[1..], &value[1..]).unwrap();
    net.settle();
    assert_eq!(net.states[1].stats().bytes, MAX_KEY_LEN + MAX_VALUE_LEN);
    for write in [Write::Set { key: &key, value: b"" }, Write::Set { key: "", value: &value }] {
        assert_eq!(Message::decode(Message::Entry(Stamp::ZERO, write).encode(&mut Writer::default())), Err(Violation));
    }
}

#[test]
fn truncated_messages_are_violations_and_additions_of_later_versions_are_not() {
    let mut net = apart(2);
    net.link(0, 1);
    net.set(0, "k", b"v").unwrap();
    net.delete(0, "d").unwrap();
    net.clear(0, "b").unwrap();
    net.carry(1, 0, 1);
    let messages = net.take_all(0, 1);
    assert_eq!(messages.len(), 5);
    for message in messages {
        assert!((0..message.len()).all(|len| Message::decode(&message[..len]).is_err()));
        assert_eq!(Message::decode(&[&message[..], b"more"].concat()), Message::decode(&message));
    }
    assert_eq!(Message::decode(&[STATE, 200]), Ok(None));
}

#[test]
fn deleted_keys_count_towards_the_quota() {
    let mut net = Replicas::new(1, &Config { max_keys: 2, ..Config::default() });
    net.fill(0, 2);
    net.delete(0, "0/0").unwrap();
    assert_eq!([net.set(0, "new", b""), net.delete(0, "new")], [Err(Error::TooManyKeys(2)); 2]);
    net.set(0, "0/0", b"again").unwrap();
    net.clear(0, "bucket").unwrap();
}

#[test]
fn two_full_halves_converge_and_can_shrink() {
    let mut net = Replicas::new(2, &Config { max_keys: 5, max_bytes: 20, ..Config::default() });
    net.fill(0, 5);
    net.fill(1, 5);
    assert_eq!(net.set(0, "0/0", b"vv"), Err(Error::TooManyBytes(20)));
    net.heal();
    assert!(net.agree() && net.states[0].stats().bytes == 40);
    assert_eq!(net.set(0, "0/0", b"vv"), Err(Error::TooManyBytes(20)));
    net.set(0, "0/0", b"w").unwrap();
    net.delete(0, "1/0").unwrap();
}

#[test]
fn cleared_buckets_are_bounded() {
    let mut net = apart(1);
    (0..MAX_CLEARED).for_each(|bucket| _ = net.clear(0, &bucket.to_string()).unwrap());
    assert_eq!(net.clear(0, "another"), Err(Error::TooManyCleared));
    net.clear(0, "0").unwrap();
}

#[test]
fn a_burst_past_the_queue_arrives_without_a_comparison() {
    for keys in [MAX_QUEUED, MAX_QUEUED + 1, 10 * MAX_QUEUED] {
        let mut net = linked(2);
        net.fill(0, keys);
        assert!(net.settle() <= keys + MAX_QUEUED);
        assert!(net.agree());
    }
}

#[test]
fn a_hundred_thousand_tombstones_take_4_mb_even_if_a_peer_does_not_read() {
    let mut net = linked(2);
    let heap = allocation_counter::measure(|| {
        for key in (0..100_000).map(|key| format!("a key that is longer than its hash: {key}")) {
            net.set(0, &key, b"value").unwrap();
            net.delete(0, &key).unwrap();
            net.states[0].poll_changed();
        }
    });
    assert_eq!(net.states[0].stats(), Stats { tombstones: 100_000, ..Stats::default() });
    std::println!("{} bytes", heap.bytes_max);
    assert!(heap.bytes_max <= 4_000_000);
}
