//! Floods of each control message, while honest nodes publish.

use std::ops::Range;

use septa_mesh::{
    adversary::{Adversary, Tactic},
    gossip::{
        Config, Memory,
        wire::{IdForm, MessageId, Origin, RpcBuilder},
    },
};

use crate::network::{INTERVAL, Network, SECOND, Settings, TOPIC, size};

const JOINED: &[u8] = TOPIC.as_bytes();
const VICTIM: usize = 0;
const AUTHOR: usize = 1;
const HONEST: usize = 4;
const FLOODERS: usize = 2;
/// Entries of each RPC. Ten such RPCs a second pass every limit within a heartbeat.
const ENTRIES: u64 = 1000;
const KIB: usize = 1024;

/// A flooder that does not read makes the victim's responses pile up.
struct Flooder {
    reads: bool,
}

impl Tactic for Flooder {
    fn reads(&self) -> bool {
        self.reads
    }
}

/// Floods the victim with the RPCs that `write` makes of fresh numbers and the first real message.
///
/// Returns the peak of the table under attack.
fn flood(name: &str, table: fn(&Memory) -> usize, write: impl Fn(&mut RpcBuilder, Range<u64>, Origin)) -> usize {
    let mut net =
        Network::new(Settings::default(), HONEST, [true, false].map(|reads| Adversary::new(Flooder { reads })));
    // In a star, every message passes the victim.
    (1..HONEST + FLOODERS).for_each(|node| net.swarm.connect(node, VICTIM));
    net.hostile().for_each(|node| net.outbox(node).broadcast(RpcBuilder::new().subscription(JOINED, true)));
    net.run(SECOND);
    net.publish(AUTHOR);
    net.run(SECOND);
    let first = Origin { author: net.peer_id(AUTHOR), seqno: net.node(VICTIM).last_seqno.unwrap() };
    let (mut numbers, mut peak) = (0..0, 0);
    for _ in 0..size(300, 900) {
        for flooder in net.hostile() {
            numbers = numbers.end..numbers.end + ENTRIES;
            let mut rpc = RpcBuilder::new();
            write(&mut rpc, numbers.clone(), first);
            net.outbox(flooder).broadcast(&mut rpc);
        }
        net.publish(AUTHOR);
        net.run(INTERVAL);
        let memory = net.node(VICTIM).gossip.memory();
        assert_within_limits(&memory);
        peak = peak.max(table(&memory));
    }
    // Long enough for the last message, and too short for the tables to empty.
    net.run(3 * INTERVAL);
    let (delays, stats) = (net.delays(|_, _| true), net.node(VICTIM).gossip.stats());
    let heap = net.heap(VICTIM);
    println!("flood of {name}: {delays}; peak {peak}; heap {heap} KiB");
    assert!(delays.percentile(100) < 3 * INTERVAL);
    assert!(heap < 2048);
    assert!(stats.answered <= stats.delivered * (FLOODERS * Config::default().max_answers_per_id) as u64);
    net.assert_no_honest_peer_was_penalised();
    peak
}

fn assert_within_limits(memory: &Memory) {
    let config = Config::default();
    let limits = [
        (memory.remote_topics, FLOODERS * config.max_topics_per_peer),
        (memory.queued_messages, FLOODERS * config.max_queue_messages),
        (memory.queued_bytes, FLOODERS * config.max_queue_bytes),
        (memory.control_bytes, FLOODERS * (256 + 512 + 4) * KIB),
        // Each honest peer declines up to 4 s of messages, too.
        (memory.unwanted_ids, FLOODERS * config.max_unwanted_ids + HONEST * 40),
        (memory.foreign_ids, 8192),
        (memory.backoffs, FLOODERS),
        (memory.penalties, FLOODERS),
        (memory.authors, 1),
    ];
    assert!(limits.iter().all(|(used, limit)| used <= limit), "{memory:?}");
}

/// Ids of the author's messages, counted from `first`.
fn ids(first: Origin, numbers: Range<u64>) -> impl Iterator<Item = MessageId> {
    numbers.map(move |number| IdForm::Go.id(&Origin { seqno: first.seqno + number, ..first }))
}

fn names(numbers: Range<u64>) -> impl Iterator<Item = Vec<u8>> {
    numbers.map(|number| format!("invented {number}").into_bytes())
}

#[test]
fn subscriptions_fill_only_their_table() {
    let write = |rpc: &mut RpcBuilder, numbers, _| names(numbers).for_each(|topic| _ = rpc.subscription(&topic, true));
    assert_eq!(flood("topics", |memory| memory.remote_topics, write), FLOODERS * Config::default().max_topics_per_peer);
}

#[test]
fn leaving_and_joining_queues_nothing() {
    let write = |rpc: &mut RpcBuilder, numbers: Range<u64>, _| {
        numbers.for_each(|number| _ = rpc.subscription(JOINED, number % 2 == 1));
    };
    assert_eq!(flood("leaving and joining", |memory| memory.remote_topics, write), 0);
}

#[test]
fn grafts_and_prunes_of_other_topics_create_no_state() {
    let write =
        |rpc: &mut RpcBuilder, numbers, _| names(numbers).for_each(|name| _ = rpc.graft(&name).prune(&name, 60));
    assert_eq!(flood("GRAFT and PRUNE elsewhere", |memory| memory.backoffs + memory.remote_topics, write), 0);
}

#[test]
fn grafts_within_an_endless_backoff_are_penalised() {
    let write = |rpc: &mut RpcBuilder, numbers: Range<u64>, _| {
        numbers.for_each(|_| _ = rpc.graft(JOINED).prune(JOINED, u64::MAX));
    };
    assert_eq!(flood("GRAFT and PRUNE", |memory| memory.penalties, write), FLOODERS);
}

#[test]
fn offers_of_future_messages_suppress_none() {
    let write = |rpc: &mut RpcBuilder, numbers, first| _ = rpc.ihave(JOINED, ids(first, numbers));
    assert!(flood("IHAVE", |memory| memory.control_bytes, write) > 128 * KIB);
}

#[test]
fn offers_of_unreadable_ids_fill_only_their_table() {
    let write = |rpc: &mut RpcBuilder, numbers, _| _ = rpc.ihave(JOINED, names(numbers));
    assert!(flood("unreadable IHAVE", |memory| memory.foreign_ids, write) >= ENTRIES as usize);
}

#[test]
fn requests_for_every_message_fill_only_a_queue() {
    let write = |rpc: &mut RpcBuilder, _, first| _ = rpc.iwant(ids(first, 0..ENTRIES));
    assert!(flood("IWANT", |memory| memory.queued_bytes, write) > Config::default().max_queue_bytes / 2);
}

#[test]
fn declining_future_messages_suppresses_none_for_others() {
    let write = |rpc: &mut RpcBuilder, numbers, first| _ = rpc.idontwant(ids(first, numbers));
    assert!(flood("IDONTWANT", |memory| memory.unwanted_ids, write) >= FLOODERS * Config::default().max_unwanted_ids);
}
