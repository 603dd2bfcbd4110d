//! Caches on a network in which the test decides each view, link and delay.

mod churn;
mod handoff;
mod limits;
mod loads;
mod requests;

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    format,
    vec::Vec,
};
use core::time::Duration;

use bytes::Bytes;
use septa_core::{
    Instant, PeerId,
    machine::{Out, Peer},
};

use super::{Bucket, Cache, Command, Config, Error, Outcome, RequestId};
use crate::{
    clock::Clock,
    placement::Placement,
    view::{
        Member,
        Status::{self, Active, Joining, Leaving},
        View,
    },
};

const TAG: u64 = 7;
const STEP_MS: u64 = 10;

fn id(node: usize) -> PeerId {
    let mut id = [node as u8; 34];
    (id[0], id[1]) = (0x12, 32);
    PeerId::from_bytes(&id).unwrap()
}

fn value(text: &str) -> Outcome {
    Outcome::Value(Bytes::copy_from_slice(text.as_bytes()))
}

fn keys() -> impl Iterator<Item = Vec<u8>> {
    (0..100_000).map(|number| format!("key-{number}").into_bytes())
}

/// A node and one of its requests.
type Call = (usize, RequestId);

struct Net {
    now: Instant,
    config: Config,
    bucket: Bucket,
    nodes: Vec<(Cache, Clock)>,
    members: BTreeMap<usize, Status>,
    /// Messages in transit, by sender and receiver.
    wires: BTreeMap<(usize, usize), VecDeque<Bytes>>,
    stalled: BTreeSet<(usize, usize)>,
    paused: BTreeSet<usize>,
    outcomes: BTreeMap<Call, Outcome>,
    received: BTreeMap<usize, usize>,
}

impl Net {
    fn new(size: usize) -> Self {
        Self::with(size, Config::default())
    }

    fn with(size: usize, config: Config) -> Self {
        let mut net = Self {
            now: Instant::from_nanos(0),
            config,
            bucket: Bucket::new("prices"),
            nodes: Vec::new(),
            members: BTreeMap::new(),
            wires: BTreeMap::new(),
            stalled: BTreeSet::new(),
            paused: BTreeSet::new(),
            outcomes: BTreeMap::new(),
            received: BTreeMap::new(),
        };
        for _ in 0..size {
            net.add(Active);
        }
        net.pass(STEP_MS);
        net
    }

    /// Starts a node whose clock is 5 s behind that of the previous one.
    fn spawn(&mut self, status: Status) -> usize {
        let node = self.nodes.len();
        let clock = Clock::new(node as u64, self.now, Duration::from_secs(1_000_000 - 5 * node as u64));
        self.nodes.push((Cache::new(self.config, id(node), Placement::new(b"shop"), [1; 16]), clock));
        self.members.insert(node, status);
        node
    }

    fn add(&mut self, status: Status) -> usize {
        let node = self.spawn(status);
        self.tell_all();
        self.others(node).into_iter().for_each(|other| self.link(node, other));
        node
    }

    fn others(&self, node: usize) -> Vec<usize> {
        self.members.keys().copied().filter(|other| *other != node).collect()
    }

    fn tell(&mut self, node: usize) {
        let view = View::new(self.members.iter().map(|(node, status)| Member::new(id(*node), 1, *status)));
        let (cache, clock) = &mut self.nodes[node];
        cache.handle_view(self.now, clock, &view);
    }

    fn tell_all(&mut self) {
        self.members.clone().into_keys().for_each(|node| self.tell(node));
    }

    fn link(&mut self, a: usize, b: usize) {
        for (from, to) in [(a, b), (b, a)] {
            self.wires.insert((from, to), VecDeque::new());
            let (cache, clock) = &mut self.nodes[from];
            cache.handle_link(self.now, clock, Peer::new(to), id(to));
        }
    }

    fn unlink(&mut self, a: usize, b: usize) {
        for (from, to) in [(a, b), (b, a)] {
            self.wires.remove(&(from, to));
            let (cache, clock) = &mut self.nodes[from];
            cache.handle_unlink(self.now, clock, Peer::new(to));
        }
    }

    fn isolate(&mut self, node: usize) {
        self.others(node).into_iter().for_each(|other| self.unlink(node, other));
    }

    fn collect(&mut self) {
        for (node, (cache, _)) in self.nodes.iter_mut().enumerate().filter(|(node, _)| !self.paused.contains(node)) {
            while let Some(peer) = cache.poll_peer() {
                let mut out = Out::unframed();
                while cache.poll_message(self.now, peer, &mut out) || cache.poll_copies(self.now, peer, &mut out) {}
                self.wires.get_mut(&(node, peer.index())).unwrap().extend(out.drain());
            }
            while let Some((id, outcome)) = cache.poll_outcome() {
                assert_eq!(self.outcomes.insert((node, id), outcome), None);
            }
        }
    }

    /// Delivers one message on each wire that `is_chosen`. False if there was none.
    fn deliver(&mut self, mut is_chosen: impl FnMut() -> bool) -> bool {
        self.collect();
        let mut has_delivered = false;
        for (&(from, to), wire) in &mut self.wires {
            if !wire.is_empty() && !self.stalled.contains(&(from, to)) && !self.paused.contains(&to) && is_chosen() {
                let ((cache, clock), message) = (&mut self.nodes[to], wire.pop_front().unwrap());
                assert!(message.len() <= crate::wire::MAX_MESSAGE_LEN);
                cache.handle_message(self.now, clock, Peer::new(from), message).unwrap();
                *self.received.entry(to).or_default() += 1;
                has_delivered = true;
            }
        }
        has_delivered
    }

    fn flush(&mut self) {
        assert!((0..100_000).any(|_| !self.deliver(|| true)), "the messages never end");
    }

    fn tick(&mut self, ms: u64) {
        self.now = self.now.saturating_add(Duration::from_millis(ms));
        let is_heartbeat = self.now.as_nanos() / 1_000_000 % 1000 == STEP_MS;
        for (node, (cache, clock)) in self.nodes.iter_mut().enumerate() {
            if !self.paused.contains(&node) && (is_heartbeat || cache.poll_timeout().is_some_and(|at| at <= self.now)) {
                cache.handle_timeout(self.now, clock);
            }
        }
    }

    fn pass(&mut self, ms: u64) {
        self.flush();
        for _ in 0..ms / STEP_MS {
            self.tick(STEP_MS);
            self.flush();
        }
    }

    fn request(&mut self, node: usize, command: Command<'_>) -> Result<Call, Error> {
        let (cache, clock) = &mut self.nodes[node];
        Ok((node, cache.request(self.now, clock, &self.bucket, command)?))
    }

    fn begin(&mut self, node: usize, command: Command<'_>) -> Call {
        let call = self.request(node, command).unwrap();
        self.flush();
        call
    }

    fn wait(&mut self, call: Call) -> Outcome {
        for _ in 0..10_000 {
            if let Some(outcome) = self.outcomes.remove(&call) {
                return outcome;
            }
            self.pass(STEP_MS);
        }
        panic!("the request never ends");
    }

    fn run(&mut self, node: usize, command: Command<'_>) -> Outcome {
        let call = self.begin(node, command);
        self.wait(call)
    }

    fn put(&mut self, node: usize, key: &[u8], text: &str) {
        assert_eq!(self.run(node, Command::Put { key, tag: TAG, value: text.as_bytes() }), Outcome::Done);
    }

    fn get(&mut self, node: usize, key: &[u8]) -> Outcome {
        self.run(node, Command::Get { key, tag: TAG })
    }

    fn cache(&self, node: usize) -> &Cache {
        &self.nodes[node].0
    }

    /// Returns a key that nodes 0 and 1 own.
    fn key(&self) -> Vec<u8> {
        keys().find(|key| self.cache(0).owners(&self.bucket.name, key) == [id(0), id(1)]).unwrap()
    }

    #[track_caller]
    fn assert_only_on_owners(&self, key: &[u8]) {
        for &node in self.members.keys() {
            let (cache, name) = (self.cache(node), &self.bucket.name);
            assert!(cache.is_settled());
            assert_eq!(cache.holds(self.now, name, key), cache.owners(name, key).contains(&id(node)), "node {node}");
        }
    }
}
