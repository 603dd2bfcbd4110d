//! Honest nodes and adversaries on links of 10 to 100 ms, with 20 Mbit/s of upload each.

use std::{collections::BTreeSet, env, hash::Hasher, mem, ops::Range, sync::Arc, time::Duration};

use septa_core::{Identity, Instant, PeerId, Seed, SeedStream, crypto::RustCrypto, node::Rate, testing::swarm::Swarm};
use septa_mesh::{
    adversary::{Adversary, Outbox, Sybil},
    gossip::{Config, Gossip, Stats, TopicConfig},
};
use siphasher::sip::SipHasher13;

use crate::{
    delays::{DEADLINE, Delays},
    node::{Honest, MESSAGE_LEN, Node, payload},
};

pub(crate) const TOPIC: &str = "news";
pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// The time between two messages.
pub(crate) const INTERVAL: Duration = Duration::from_millis(100);
pub(crate) const UPLOAD_BYTES_PER_SECOND: u64 = 20_000_000 / 8;
const UNIX_NANOS_AT_START: u64 = 1_800_000_000_000_000_000;

/// Chooses between the usual size of a test and the one for `SEPTA_SWARM=full`.
pub(crate) fn size<T>(short: T, full: T) -> T {
    match env::var("SEPTA_SWARM").as_deref() {
        Ok("full") => full,
        Ok(other) => panic!("SEPTA_SWARM must be 'full' or unset, not '{other}'"),
        Err(_) => short,
    }
}

/// The random numbers for `SEPTA_SEED`.
pub(crate) fn rng() -> SeedStream {
    let seed: u64 = env::var("SEPTA_SEED").map_or(0, |seed| seed.parse().unwrap());
    Seed::from_bytes(seed.to_be_bytes().repeat(4).try_into().unwrap()).public_stream()
}

/// The settings of all honest nodes.
#[derive(Default)]
pub(crate) struct Settings {
    pub(crate) config: Config,
    pub(crate) expected_interval: Option<Duration>,
    pub(crate) forwarder_rate: Option<Rate>,
    pub(crate) author_rate: Option<Rate>,
}

impl Settings {
    fn start(&self, identity: &Arc<Identity>, rng: &mut SeedStream, now: Instant) -> Node {
        let unix_nanos = UNIX_NANOS_AT_START + now.saturating_duration_since(Instant::EPOCH).as_nanos() as u64;
        let (config, seed) = (self.config.clone(), Seed::from_bytes(rng.next_key()));
        let mut gossip = Gossip::new(config, identity.clone(), Arc::new(RustCrypto), seed, now, unix_nanos).unwrap();
        let topic = TopicConfig { validate: true, expected_interval: self.expected_interval };
        gossip.subscribe_with(now, TOPIC, topic).unwrap();
        gossip.set_rates(TOPIC, self.forwarder_rate, self.author_rate);
        Node::honest(gossip)
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Published {
    pub(crate) author: usize,
    pub(crate) at: Instant,
}

/// Honest nodes are numbered from 0, and adversaries follow.
pub(crate) struct Network {
    pub(crate) swarm: Swarm<Node>,
    /// Pairs of honest nodes of which the first has had a penalty for the second.
    wronged: BTreeSet<(usize, usize)>,
    honest: usize,
    identities: Vec<Arc<Identity>>,
    settings: Settings,
    rng: SeedStream,
    published: Vec<Published>,
}

impl Network {
    /// Creates nodes that have subscribed and are not connected.
    pub(crate) fn new(settings: Settings, honest: usize, adversaries: impl IntoIterator<Item = Adversary>) -> Self {
        let mut rng = rng();
        let hostile = Vec::from_iter(adversaries.into_iter().map(Node::Hostile));
        let keys = (0..honest + hostile.len()).map(|_| rng.next_key());
        let identities = Vec::from_iter(keys.map(Identity::from_ed25519_seed).map(Arc::new));
        let nodes = identities[..honest].iter().map(|identity| settings.start(identity, &mut rng, Instant::EPOCH));
        let swarm = Swarm::new(nodes.chain(hostile), Duration::ZERO)
            .with_peer_ids(identities.iter().map(|identity| identity.peer_id()))
            .with_latencies(latency)
            .with_upload(UPLOAD_BYTES_PER_SECOND.try_into().unwrap());
        Self { swarm, wronged: BTreeSet::new(), honest, identities, settings, rng, published: Vec::new() }
    }

    pub(crate) fn honest(&self) -> Range<usize> {
        0..self.honest
    }

    pub(crate) fn hostile(&self) -> Range<usize> {
        self.honest..self.identities.len()
    }

    pub(crate) fn peer_id(&self, node: usize) -> PeerId {
        self.identities[node].peer_id()
    }

    pub(crate) fn node(&self, node: usize) -> &Honest {
        let Node::Honest(honest) = &self.swarm.machines()[node] else { panic!("node {node} is hostile") };
        honest
    }

    fn node_mut(&mut self, node: usize) -> &mut Honest {
        let Node::Honest(honest) = self.swarm.machine_mut(node) else { panic!("node {node} is hostile") };
        honest
    }

    pub(crate) fn outbox(&mut self, node: usize) -> &mut Outbox {
        let Node::Hostile(adversary) = self.swarm.machine_mut(node) else { panic!("node {node} is honest") };
        &mut adversary.outbox
    }

    pub(crate) fn draw(&mut self, among: Range<usize>) -> usize {
        among.start + (self.rng.next_u64() % among.len() as u64) as usize
    }

    /// Draws a node to which `node` has no link yet, if there is one.
    pub(crate) fn draw_stranger(&mut self, node: usize, among: Range<usize>) -> Option<usize> {
        let first = self.draw(among.clone());
        let is_stranger = |other: &usize| *other != node && self.swarm.neighbours(node).all(|known| known != *other);
        (first..among.end).chain(among.start..first).find(is_stranger)
    }

    /// Lets each honest node dial `dials` others, which gives it twice as many connections on average.
    pub(crate) fn connect_honest(&mut self, dials: usize) {
        for node in self.honest().cycle().take(self.honest * dials) {
            if let Some(other) = self.draw_stranger(node, self.honest()) {
                self.swarm.connect(node, other);
            }
        }
    }

    /// Restarts an honest node with its key. Its record of arrivals is kept.
    pub(crate) fn restart(&mut self, node: usize) {
        let fresh = self.settings.start(&self.identities[node], &mut self.rng, self.swarm.now());
        if let Node::Honest(old) = self.swarm.restart(node, fresh) {
            self.node_mut(node).arrivals = old.arrivals;
        }
    }

    /// Lets time pass, and looks for penalties among honest nodes before they can decay.
    pub(crate) fn run(&mut self, mut time: Duration) {
        while !time.is_zero() {
            self.swarm.run(time.min(INTERVAL));
            time = time.saturating_sub(INTERVAL);
            let punishers = self.honest().filter(|node| self.node(*node).gossip.stats().penalties > 0);
            let links = punishers.flat_map(|node| self.swarm.neighbours(node).map(move |other| (node, other)));
            let wronged = links.filter(|(node, other)| *other < self.honest && self.penalty(*node, *other) > 0);
            let wronged = Vec::from_iter(wronged);
            self.wronged.extend(wronged);
        }
    }

    pub(crate) fn penalty(&self, node: usize, other: usize) -> u32 {
        self.node(node).gossip.penalty(&self.peer_id(other))
    }

    pub(crate) fn publish(&mut self, author: usize) {
        self.publish_part(author, MESSAGE_LEN);
    }

    pub(crate) fn publish_part(&mut self, author: usize, len: usize) {
        let (at, data) = (self.swarm.now(), payload(self.published.len() as u64));
        self.node_mut(author).gossip.publish(at, TOPIC, &data[..len]).unwrap();
        self.published.push(Published { author, at });
    }

    /// Publishes ten messages a second, each from a random node.
    pub(crate) fn publish_steadily(&mut self, messages: usize) {
        for _ in 0..messages {
            let author = self.draw(self.honest());
            self.publish(author);
            self.run(INTERVAL);
        }
    }

    /// Waits for the last message, and returns the delays of all messages to all honest nodes.
    pub(crate) fn finish(&mut self) -> Delays {
        self.run(DEADLINE);
        self.delays(|_, _| true)
    }

    /// Returns the delays of each message to the receivers that it is owed to.
    pub(crate) fn delays(&self, is_owed: impl Fn(Published, usize) -> bool) -> Delays {
        let pairs = (0..).zip(&self.published).flat_map(|message| self.honest().map(move |node| (message, node)));
        let owed = pairs.filter(|((_, message), node)| *node != message.author && is_owed(**message, *node));
        owed.map(|((number, message), node)| {
            self.node(node).arrivals.get(&number).map(|at| at.saturating_duration_since(message.at))
        })
        .collect()
    }

    /// Ends an honest node, and returns the KiB that its gossip had allocated. That includes tables which `Memory` might
    /// leave out.
    pub(crate) fn heap(&mut self, node: usize) -> usize {
        let Node::Honest(ended) = mem::replace(self.swarm.machine_mut(node), Node::Hostile(Adversary::new(Sybil)))
        else {
            panic!("node {node} is hostile")
        };
        let gossip = ended.gossip;
        allocation_counter::measure(|| drop(gossip)).bytes_current.unsigned_abs() as usize / 1024
    }

    /// Adds up a counter of all honest nodes.
    pub(crate) fn total(&self, counter: impl Fn(Stats) -> u64) -> u64 {
        self.honest().map(|node| counter(self.node(node).gossip.stats())).sum()
    }

    #[track_caller]
    pub(crate) fn assert_no_honest_peer_was_penalised(&self) {
        assert!(self.wronged.is_empty(), "{} penalties, such as {:?}", self.wronged.len(), self.wronged.first());
    }
}

pub(crate) fn latency(one: usize, other: usize) -> Duration {
    let hash = SipHasher13::new_with_keys(one.min(other) as u64, one.max(other) as u64).finish();
    Duration::from_micros(10_000 + hash % 90_000)
}
