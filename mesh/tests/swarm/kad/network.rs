//! A network of Kademlia nodes with round trips of 20 to 200 ms. A dial costs another round trip.

use std::{collections::BTreeSet, env, iter, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId, Role, Seed, SeedStream,
    machine::{Arrival, Exchange, Failure, Inquiry, Limits, Protocol, Question, Reply, Violation, Wish},
    testing::swarm::{Swarm, arrival, node_of, peer_id},
};
use septa_mesh::kad::{self, Censor, Config, Contact, Event, Kademlia, Key, QueryId, Values};
use sha2::{Digest, Sha256};

use crate::network::SECOND;

pub(super) const MILLI: Duration = Duration::from_millis(1);
/// The lifetime of values.
pub(super) const LIFETIME: Duration = Duration::from_secs(600);

pub(super) enum Behaviour {
    Honest,
    /// Accepts connections and requests, but never sends anything.
    Silent,
    Hostile(Censor),
}

pub(super) struct Node {
    pub(super) machine: Kademlia,
    pub(super) behaviour: Behaviour,
    pub(super) requests: usize,
}

impl Protocol for Node {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        self.machine.protocols()
    }

    fn limits(&self) -> Limits {
        self.machine.limits()
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        self.machine.handle_connected(now, connection_info);
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.machine.handle_disconnected(now, peer);
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.machine.poll_wish()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.machine.poll_timeout()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.machine.handle_timeout(now);
    }
}

impl Exchange for Node {
    fn truncates_up_to(&self) -> usize {
        self.machine.truncates_up_to()
    }

    fn poll_question(&mut self, now: Instant) -> Option<Question> {
        let Behaviour::Honest = self.behaviour else { return None };
        self.machine.poll_question(now).inspect(|_| self.requests += 1)
    }

    fn handle_answer(&mut self, now: Instant, id: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        self.machine.handle_answer(now, id, response)
    }

    fn handle_question(&mut self, now: Instant, from: &PeerId, id: Inquiry, body: Bytes) -> Result<Reply, Violation> {
        match &mut self.behaviour {
            Behaviour::Honest => self.machine.handle_question(now, from, id, body),
            Behaviour::Silent => Ok(Reply::Later),
            Behaviour::Hostile(censor) => censor.handle_question(now, from, id, body),
        }
    }
}

#[derive(Default, Debug)]
pub(super) struct Outcome {
    pub(super) found: Vec<usize>,
    pub(super) complete: bool,
    /// Rounded up to 10 ms.
    pub(super) time: Duration,
}

pub(super) struct Network {
    pub(super) swarm: Swarm<Node>,
    pub(super) rng: SeedStream,
}

pub(super) fn config() -> Config {
    Config::new("test").unwrap()
}

/// All addresses lie in 10.0.0.0/16.
pub(super) fn contact(node: usize) -> Contact {
    Contact { id: peer_id(node), addrs: vec![arrival(node, Role::Dialer, 0).remote] }
}

/// Plays the first seconds of a machine whose peers answer after the median round trip, and name no others.
fn introduce(machine: &mut Kademlia, peers: &BTreeSet<usize>) {
    let mut now = Instant::EPOCH;
    peers.iter().for_each(|peer| machine.handle_connected(now, &arrival(*peer, Role::Listener, 0)));
    while machine.poll_timeout().is_some_and(|next| next < Instant::EPOCH.saturating_add(60 * SECOND)) {
        let requests = Vec::from_iter(iter::from_fn(|| machine.poll_question(now)));
        now = now.saturating_add(110 * MILLI);
        requests.into_iter().for_each(|asked| machine.handle_answer(now, asked.id, Ok(asked.body)).unwrap());
        machine.handle_timeout(now);
    }
    peers.iter().for_each(|peer| machine.handle_disconnected(now, &peer_id(*peer)));
    assert_eq!(machine.peers().len(), peers.len());
}

impl Network {
    pub(super) fn unconnected(nodes: usize) -> Self {
        let seed = env::var("SEPTA_SEED").unwrap_or_default();
        let mut rng = Seed::from_bytes([1; 32]).child(&seed).public_stream();
        let places = Vec::from_iter((0..nodes).map(|_| rng.next_u64()));
        let machines = (0..nodes).map(|node| {
            let mut machine = Kademlia::new(config(), peer_id(node), Seed::from_bytes(rng.next_key()))
                .with_values(Values::any().lifetime(LIFETIME));
            machine.set_addrs(Instant::EPOCH, &contact(node).addrs);
            Node { machine, behaviour: Behaviour::Honest, requests: 0 }
        });
        let latency = move |from: usize, to: usize| Duration::from_millis(10 + (places[from] ^ places[to]) % 91);
        Self { swarm: Swarm::of_exchanges(machines, Duration::ZERO).with_latencies(latency), rng }
    }

    /// Gives each bucket 20 random nodes of its range. Real joins of 10,000 nodes take too long for a test.
    pub(super) fn with_drawn_tables(nodes: usize) -> Self {
        let mut net = Self::unconnected(nodes);
        net.swarm.run(60 * SECOND);
        let place = |node: usize| u64::from_be_bytes(Sha256::digest(peer_id(node).as_bytes())[..8].try_into().unwrap());
        let mut places = Vec::from_iter((0..nodes).map(|node| (place(node), node)));
        places.sort();
        for &(own, node) in &places {
            let mut peers = BTreeSet::new();
            for bit in 0..64 {
                let prefix = (own >> bit) ^ 1;
                let rest = &places[places.partition_point(|other| (other.0 >> bit) < prefix)..];
                let bucket = &rest[..rest.partition_point(|other| (other.0 >> bit) == prefix)];
                let wanted = peers.len() + bucket.len().min(kad::K);
                while peers.len() < wanted {
                    peers.insert(bucket[net.rng.next_u64() as usize % bucket.len()].1);
                }
            }
            introduce(&mut net.swarm.machine_mut(node).machine, &peers);
        }
        net
    }

    /// Lets the nodes join through node 0, `gap` apart. No connection is left afterwards.
    pub(super) fn new(nodes: usize, gap: Duration) -> Self {
        let mut net = Self::unconnected(nodes);
        for node in 1..nodes {
            net.swarm.connect(node, 0);
            net.swarm.run(gap);
        }
        net.swarm.run(60 * SECOND);
        println!("{nodes} nodes have joined with {} questions each", net.swarm.delivered() / 2 / nodes as u64);
        (0..nodes).for_each(|node| net.cut(node));
        net
    }

    pub(super) fn cut(&mut self, node: usize) {
        self.swarm.set_online(node, false);
        self.swarm.set_online(node, true);
    }

    /// All nodes, the closest to `key` first.
    pub(super) fn by_distance(&self, key: &Key) -> Vec<usize> {
        let mut nodes = Vec::from_iter(0..self.swarm.machines().len());
        nodes.sort_by_cached_key(|node| key.distance(&peer_id(*node)));
        nodes
    }

    /// Runs one query on each of `nodes`, all at once.
    pub(super) fn query(
        &mut self,
        nodes: &[usize],
        start: impl Fn(usize, &mut Kademlia, Instant) -> Result<QueryId, kad::Error>,
    ) -> Vec<Outcome> {
        let began = self.swarm.now();
        let mut outcomes = Vec::from_iter(nodes.iter().map(|node| {
            start(*node, &mut self.swarm.machine_mut(*node).machine, began).unwrap();
            Outcome::default()
        }));
        while outcomes.iter().any(|outcome| outcome.time.is_zero()) {
            self.swarm.run(10 * MILLI);
            let time = self.swarm.now().saturating_duration_since(began);
            assert!(time < 32 * SECOND, "a query does not end");
            for (node, outcome) in nodes.iter().zip(&mut outcomes).filter(|(_, outcome)| outcome.time.is_zero()) {
                while let Some(event) = self.swarm.machine_mut(*node).machine.poll_event() {
                    match event {
                        Event::Found { contact, .. } => outcome.found.extend(node_of(&contact.id)),
                        Event::Finished { complete, .. } => (outcome.complete, outcome.time) = (complete, time),
                    }
                }
            }
        }
        outcomes
    }
}
