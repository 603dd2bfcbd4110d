//! The publishers and subscribers of a topic, and the checks on what they receive.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::PeerId;
use septa_driver::mesh::{Mesh, Message, RecvError, Topic, TopicOptions, Verdict};
use septa_mesh::gossip::{Config, wire::Origin};

use crate::{
    Failed, Run,
    suite::{
        cluster::Member,
        coverage,
        setup::{draw, lock},
        waiting::within,
    },
};

pub(super) const TOPIC: &str = "news";
/// Long enough for IDONTWANT.
pub(super) const MESSAGE_LEN: usize = 1024;
/// Time for one hop outside the mesh: a heartbeat, then IHAVE, IWANT and the message over the slowest link.
const HOP: Duration = Duration::from_secs(2);
/// Time for a new connection to open its streams and announce the topic over the slowest link.
const GREETING: Duration = Duration::from_secs(5);
/// The most nodes that publish after the faults.
const MAX_FINAL_AUTHORS: usize = 5;

pub(super) struct Workload {
    config: Config,
    nodes: u32,
    /// The latest life of each node, by place.
    lives: Mutex<BTreeMap<usize, Life>>,
    /// By the number in their data.
    messages: Mutex<Vec<Published>>,
}

#[derive(Clone)]
pub(super) struct Life {
    pub(super) peer: PeerId,
    pub(super) mesh: Mesh,
    partners: BTreeSet<usize>,
    /// The highest penalty that it can have for an honest peer.
    max_penalty: u32,
}

struct Published {
    author: PeerId,
    /// Known once a node has received the message.
    seqno: Option<u64>,
    /// The place and life of each receiver.
    receivers: BTreeSet<(usize, u32)>,
}

fn payload(number: usize) -> Vec<u8> {
    (number as u64).to_be_bytes().repeat(MESSAGE_LEN / 8)
}

impl Workload {
    pub(super) fn new(run: &Run<'_>, config: Config) -> Arc<Self> {
        let workload = Arc::new(Self { config, nodes: run.nodes, lives: Mutex::default(), messages: Mutex::default() });
        let checked = workload.clone();
        run.simulation.add_invariant("no honest peer is penalised", 50 * u64::from(run.nodes), move |_| {
            checked
                .check_partners(|life, partner| life.mesh.inspect(|gossip| gossip.penalty(partner)) <= life.max_penalty)
        });
        workload
    }

    pub(super) fn life(&self, place: usize) -> Option<Life> {
        lock(&self.lives).get(&place).cloned()
    }

    /// Starts the mesh and the tasks of one life of a node.
    pub(super) fn begin(self: &Arc<Self>, member: &Member) {
        let mesh = match Mesh::builder(&member.node).gossip(self.config.clone()).exchange(false).build() {
            Ok(mesh) => mesh,
            Err(error) => return member.referee().blame("a node can have a mesh", error.to_string()),
        };
        // A delayed PRUNE or a wrong clock makes an honest GRAFT look early. That must not bar the peer from the mesh.
        let max_penalty = if member.is_punctual() { 0 } else { self.config.prune_penalty - 1 };
        let life = Life { peer: member.node.peer_id(), mesh: mesh.clone(), partners: member.partners(), max_penalty };
        lock(&self.lives).insert(member.place, life.clone());
        member.spawn("publisher", self.clone().publish_until_healed(member.clone(), life));
        member.spawn("subscriber", self.clone().subscribe(member.clone(), mesh));
    }

    /// All nodes together publish two messages a second.
    async fn publish_until_healed(self: Arc<Self>, member: Member, life: Life) {
        let mut rng = member.node.runtime().seed().public_stream();
        while !member.is_healed() {
            if draw(&mut rng, self.nodes.into()) == 0 {
                // A fault can make it fail.
                let _ = life.mesh.publish(TOPIC, payload(self.register(life.peer))).await;
            }
            member.sleep(Duration::from_millis(draw(&mut rng, 1000))).await;
        }
    }

    fn register(&self, author: PeerId) -> usize {
        let mut messages = lock(&self.messages);
        messages.push(Published { author, seqno: None, receivers: BTreeSet::new() });
        messages.len() - 1
    }

    /// Receives until the node shuts down. While faults last, it sometimes leaves the topic for a moment.
    async fn subscribe(self: Arc<Self>, member: Member, mesh: Mesh) {
        let mut rng = member.node.runtime().seed().public_stream();
        let options = match draw(&mut rng, 3) {
            0 => TopicOptions::new(),
            1 => TopicOptions::new().validator(|_| Verdict::Accept),
            _ => TopicOptions::new().async_validator(|_| async { Verdict::Accept }),
        };
        while let Ok(topic) = mesh.subscribe_with(TOPIC, options.clone()) {
            let stay = Duration::from_millis(draw(&mut rng, 80_000));
            within(&**member.node.runtime(), stay, self.receive(&member, &topic)).await;
            if member.is_healed() {
                return self.receive(&member, &topic).await;
            }
            drop(topic);
            member.sleep(Duration::from_millis(draw(&mut rng, 500))).await;
            member.cover(coverage::REJOINED);
        }
    }

    async fn receive(&self, member: &Member, topic: &Topic) {
        loop {
            let message = match topic.recv().await {
                Ok(message) => message,
                // The ledger notices the messages that are missing.
                Err(RecvError::Lagged(_)) => continue,
                Err(RecvError::Closed) => break,
            };
            if let Err(invariant) = self.record(member, &message) {
                let why = format!("node {} got {:?} of {}", member.place + 1, message.seqno, message.from);
                member.referee().blame(invariant, why);
            }
            if message.via != message.from {
                member.cover(coverage::FORWARDED);
            }
        }
    }

    /// Notes an arrival, or returns the invariant that it breaks.
    fn record(&self, member: &Member, message: &Message) -> Result<(), &'static str> {
        let number = message.data.first_chunk().map_or(usize::MAX, |head| u64::from_be_bytes(*head) as usize);
        let mut messages = lock(&self.messages);
        let published =
            messages.get_mut(number).filter(|it| it.author == message.from && message.data == payload(number));
        let published = published.ok_or("only published messages are delivered")?;
        published.seqno = message.seqno;
        published.receivers.insert((member.place, member.life)).then_some(()).ok_or("a message is delivered once")
    }

    /// Names the first node and partner for which `holds` is false.
    fn check_partners(&self, holds: impl Fn(&Life, &PeerId) -> bool) -> Result<(), String> {
        let lives = lock(&self.lives);
        lives.iter().try_for_each(|(place, life)| {
            let fails = |other: &&usize| lives.get(other).is_some_and(|partner| !holds(life, &partner.peer));
            let other = life.partners.iter().find(fails);
            other.map_or(Ok(()), |other| Err(format!("node {}, as node {} sees it", other + 1, place + 1)))
        })
    }

    /// Checks that the topic works again after the cluster has reconnected.
    pub(super) fn recovers(&self, run: &Run<'_>) -> Result<(), Failed> {
        run.eventually("partners know each other's topics", GREETING, || {
            self.check_partners(|life, partner| {
                life.mesh.inspect(|gossip| gossip.peers(TOPIC).any(|it| it == *partner))
            })
        })?;
        for author in 0..MAX_FINAL_AUTHORS.min(self.nodes as usize) {
            self.reach_all(run, author, "a message reaches every subscriber")?;
        }
        if lock(&self.lives).values().any(|life| life.mesh.inspect(|gossip| gossip.stats().answered) > 0) {
            run.coverage.note(coverage::REPAIRED);
        }
        Ok(())
    }

    /// Publishes a message and waits until all other nodes have it. Returns its origin, unless there are none.
    pub(super) fn reach_all(&self, run: &Run<'_>, author: usize, wish: &str) -> Result<Option<Origin>, Failed> {
        let unmet = |why: String| Failed::Unmet { wish: wish.to_owned(), why };
        let life = self.life(author).ok_or_else(|| unmet(format!("node {} has not started", author + 1)))?;
        let number = self.register(life.peer);
        run.simulation
            .block_on(life.mesh.publish(TOPIC, payload(number)))?
            .map_err(|error| unmet(error.to_string()))?;
        // Up the tree, across the ring and down again.
        let hops = 2 * self.nodes.ilog2();
        run.eventually(wish, HOP * hops, || match lock(&self.messages)[number].receivers.len() {
            count if count + 1 == self.nodes as usize => Ok(()),
            count => Err(format!("{count} of {} have the message of node {}", self.nodes - 1, author + 1)),
        })?;
        Ok(lock(&self.messages)[number].seqno.map(|seqno| Origin { author: life.peer, seqno }))
    }
}
