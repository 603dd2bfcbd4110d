//! A follower and its gossip as one machine. The first byte of a message says which of them it is for.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId, Seed,
    crypto::RustCrypto,
    machine::{Arrival, Limits, Machine, Out, Peer, Protocol, Violation},
};
use septa_mesh::{
    gossip::{self, Gossip, TopicConfig},
    registry::{Config, Event, Follower, Record, Saved, fixtures},
};

const GOSSIP: u8 = 0;
const REGISTRY: u8 = 1;
/// The first byte of a message with a part of an index.
const PART: u8 = 5;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Conduct {
    Honest,
    /// Forwards and offers heads, and sends no index.
    Withholds,
    Corrupts,
    /// Takes no new index, so it offers its old heads for ever.
    Stale,
}

pub(super) struct Node {
    pub(super) follower: Follower,
    pub(super) gossip: Gossip,
    pub(super) conduct: Conduct,
    /// No timer runs before this.
    pub(super) asleep_until: Instant,
    /// Bytes received in the registry's own protocol.
    pub(super) received: usize,
}

impl Node {
    /// Creates node `number`, which signs records with key `signer`.
    pub(super) fn new(now: Instant, number: usize, signer: usize, saved: Vec<Saved>) -> Self {
        let follower = fixtures::follower(Config::default(), signer, saved);
        let (identity, seed) = (fixtures::identity(number).into(), Seed::from_bytes([number as u8; 32]));
        let mut gossip =
            Gossip::new(Default::default(), identity, Arc::new(RustCrypto), seed, now, now.as_nanos()).unwrap();
        let topic = TopicConfig { validate: true, expected_interval: None };
        gossip.subscribe_with(now, follower.topic().as_str(), topic).unwrap();
        Self { follower, gossip, conduct: Conduct::Honest, asleep_until: now, received: 0 }
    }

    pub(super) fn append(&mut self, now: Instant, clock: Duration, record: &Record) {
        self.follower.append(now, clock, record).unwrap();
        self.carry(now);
    }

    fn carry(&mut self, now: Instant) {
        while let Some(event) = self.gossip.poll_event() {
            if let gossip::Event::Validate { ticket, message } = event {
                self.gossip.judge(now, ticket, self.follower.handle_gossip(now, &message.via, &message.data));
            }
        }
        while let Some(event) = self.follower.poll_event() {
            if let Event::Gossip(head) = event {
                self.gossip.publish(now, self.follower.topic().as_str(), &head).unwrap();
            }
        }
    }
}

impl Protocol for Node {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        self.gossip.protocols()
    }

    fn limits(&self) -> Limits {
        self.follower.limits()
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        self.gossip.handle_connected(now, connection_info);
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.gossip.handle_disconnected(now, peer);
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.gossip.poll_timeout().into_iter().chain(self.follower.poll_timeout()).min().max(Some(self.asleep_until))
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.gossip.handle_timeout(now);
        if self.follower.poll_timeout().is_some_and(|due| due <= now) {
            self.follower.handle_timeout(now);
        }
    }
}

impl Machine for Node {
    fn handle_peer(&mut self, now: Instant, peer: Peer, protocol: &ProtocolId, connection_info: &Arrival) {
        self.gossip.handle_peer(now, peer, protocol, connection_info);
        self.follower.handle_peer(now, peer, protocol, connection_info);
    }

    fn handle_reopened(&mut self, _: Instant, _: Peer) {
        panic!("a swarm resets no stream");
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.gossip.handle_gone(now, peer);
        self.follower.handle_gone(now, peer);
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        if message[0] == GOSSIP {
            self.gossip.handle_message(now, peer, message.slice(1..))?;
        } else if (self.conduct, message[1]) != (Conduct::Stale, PART) {
            self.received += message.len();
            self.follower.handle_message(now, peer, message.slice(1..))?;
        }
        self.carry(now);
        Ok(())
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.gossip.poll_peer().or_else(|| self.follower.poll_peer())
    }

    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        let mut inner = Out::unframed();
        self.gossip.poll_message(now, peer, &mut inner);
        inner.drain().for_each(|message| out.write(&[&[GOSSIP], &message[..]].concat()));
        self.follower.poll_message(now, peer, &mut inner);
        let Some(mut message) = inner.drain().next().map(|message| [&[REGISTRY], &message[..]].concat()) else {
            return;
        };
        match (self.conduct, message[1]) {
            (Conduct::Withholds, PART) => return,
            (Conduct::Corrupts, PART) => *message.last_mut().unwrap() ^= 1,
            _ => {}
        }
        out.share(message.into());
    }
}
