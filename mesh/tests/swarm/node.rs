//! A node of the swarm: gossip with a small application, or an adversary.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId,
    machine::{Arrival, Limits, Machine, Out, Peer, Protocol, Violation},
};
use septa_mesh::{
    adversary::Adversary,
    gossip::{Event, Gossip, Ticket, Verdict},
};

const VALIDATION: Duration = Duration::from_millis(5);
/// The length of the data of every message, which is enough for IDONTWANT.
pub(crate) const MESSAGE_LEN: usize = 2048;

/// The length of the data where the upload would otherwise limit the rate.
pub(crate) const SHORT_LEN: usize = 104;

pub(crate) fn payload(number: u64) -> Vec<u8> {
    number.to_be_bytes().repeat(MESSAGE_LEN / 8)
}

pub(crate) enum Node {
    Honest(Box<Honest>),
    Hostile(Adversary),
}

pub(crate) struct Honest {
    pub(crate) gossip: Gossip,
    /// By the number of the message.
    pub(crate) arrivals: BTreeMap<u64, Instant>,
    /// The sequence number of the last message that arrived.
    pub(crate) last_seqno: Option<u64>,
    verdicts: VecDeque<(Instant, Ticket)>,
}

impl Node {
    pub(crate) fn honest(gossip: Gossip) -> Self {
        Self::Honest(Box::new(Honest {
            gossip,
            arrivals: BTreeMap::new(),
            last_seqno: None,
            verdicts: VecDeque::new(),
        }))
    }

    fn run_application(&mut self, now: Instant) {
        let Self::Honest(node) = self else { return };
        while let Some((_, ticket)) = node.verdicts.front().copied().filter(|(due, _)| *due <= now) {
            node.verdicts.pop_front();
            node.gossip.judge(now, ticket, Verdict::Accept);
        }
        while let Some(event) = node.gossip.poll_event() {
            match event {
                Event::Validate { ticket, .. } => node.verdicts.push_back((now.saturating_add(VALIDATION), ticket)),
                Event::Message(message) => {
                    let number = u64::from_be_bytes(*message.data.first_chunk().unwrap());
                    let genuine = payload(number);
                    assert!(message.data == genuine || message.data == genuine[..SHORT_LEN], "a forgery was delivered");
                    assert!(node.arrivals.insert(number, now).is_none(), "message {number} was delivered twice");
                    node.last_seqno = message.seqno;
                }
                _ => {}
            }
        }
    }
}

/// Calls a method on the machine of either kind of node.
macro_rules! either {
    ($node:ident.$($call:tt)*) => {
        match $node {
            Node::Honest(node) => node.gossip.$($call)*,
            Node::Hostile(adversary) => adversary.$($call)*,
        }
    };
}

impl Protocol for Node {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        either!(self.protocols())
    }

    fn limits(&self) -> Limits {
        either!(self.limits())
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        either!(self.handle_connected(now, connection_info));
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        either!(self.handle_disconnected(now, peer));
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let verdict = if let Self::Honest(node) = self { node.verdicts.front().map(|(due, _)| *due) } else { None };
        either!(self.poll_timeout()).into_iter().chain(verdict).min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.run_application(now);
        either!(self.handle_timeout(now));
    }
}

impl Machine for Node {
    fn handle_peer(&mut self, now: Instant, peer: Peer, protocol: &ProtocolId, connection_info: &Arrival) {
        either!(self.handle_peer(now, peer, protocol, connection_info));
    }

    fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        either!(self.handle_reopened(now, peer));
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        either!(self.handle_gone(now, peer));
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        either!(self.handle_message(now, peer, message))?;
        self.run_application(now);
        Ok(())
    }

    fn has_room(&self, peer: Peer) -> bool {
        either!(self.has_room(peer))
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        either!(self.poll_peer())
    }

    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        either!(self.poll_message(now, peer, out));
    }
}
