mod catalogue;
mod indexes;
mod labels;
mod owners;
mod owners_model;
mod peers;
mod removals;
mod team;

use alloc::{
    format,
    string::{String, ToString},
    vec,
    vec::Vec,
};
use core::{iter, time::Duration};

use septa_core::{
    Instant,
    machine::{Machine, Protocol, Violation},
};

use super::{fixtures::*, wire::Message, *};

const START: Instant = Instant::EPOCH;

fn at(seconds: u64) -> Instant {
    START.saturating_add(Duration::from_secs(seconds))
}

/// Alice owns the registry, and Bob has two computers.
fn team() -> Vec<Record> {
    vec![admit("alice", 0), admit("bob", 1), admit("bob", 2), admit("carol", 3)]
}

/// A follower that knows the team, and its neighbour.
fn member(config: Config, number: usize) -> (Follower, Script) {
    let mut node = follower(config, number, Vec::new());
    let peer = Script::connect(&mut node, START, 0);
    peer.serve(&mut node, START, &signed(0, 1, &team())).unwrap();
    (node, peer)
}

fn unpaced() -> Config {
    Config { pause: Duration::ZERO, ..Config::default() }
}

fn yank(text: &str) -> Record {
    Record::Yank(package(text).name, package(text).version)
}

fn described(text: &str, description: &str) -> Record {
    Record::Release(Package { description: description.into(), ..package(text) }, artifact(text))
}

/// The releases `tool@1.N.0`.
fn versions(numbers: core::ops::Range<usize>) -> Vec<Record> {
    numbers.map(|n| release(&format!("tool@1.{n}.0"), "")).collect()
}

fn text<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(" ")
}

fn events(node: &mut Follower) -> Vec<Event> {
    iter::from_fn(|| node.poll_event()).collect()
}
