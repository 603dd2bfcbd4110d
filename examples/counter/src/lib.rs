//! A counter that all peers share.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use septa_core::machine::{Arrival, Machine, Out, Peer, Protocol, Violation};
use septa_core::{Instant, PeerId, ProtocolId};

const COUNTER: ProtocolId = ProtocolId::from_static("/example/counter/1");
/// Maximum number of peers whose counts are accepted. Stops a peer from filling memory with invented ones.
const MAX_COUNTS: usize = 10_000;

/// Each peer counts for itself and passes on the highest count that it knows of every other.
#[derive(Default)]
pub struct Counter {
    counts: BTreeMap<PeerId, u64>,
    /// The counts that each connected peer has yet to be sent.
    unsent: BTreeMap<Peer, BTreeSet<PeerId>>,
    ready: BTreeSet<Peer>,
}

impl Counter {
    /// Adds 1 to the count of `own`, the id of this node.
    pub fn increase(&mut self, own: PeerId) {
        self.set(own, self.counts.get(&own).map_or(1, |count| count.saturating_add(1)));
    }

    /// The sum of all known counts.
    pub fn total(&self) -> u64 {
        self.counts.values().fold(0, |sum, count| sum.saturating_add(*count))
    }

    fn set(&mut self, id: PeerId, count: u64) {
        self.counts.insert(id, count);
        for (peer, unsent) in &mut self.unsent {
            unsent.insert(id);
            self.ready.insert(*peer);
        }
    }
}

impl Protocol for Counter {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        const { &[COUNTER] }
    }
}

impl Machine for Counter {
    fn handle_peer(&mut self, now: Instant, peer: Peer, _: &ProtocolId, _: &Arrival) {
        self.handle_reopened(now, peer);
    }

    fn handle_reopened(&mut self, _: Instant, peer: Peer) {
        self.unsent.insert(peer, self.counts.keys().copied().collect());
    }

    fn handle_gone(&mut self, _: Instant, peer: Peer) {
        self.unsent.remove(&peer);
    }

    fn handle_message(&mut self, _: Instant, _: Peer, message: Bytes) -> Result<(), Violation> {
        let (count, id) = message.split_first_chunk().ok_or(Violation)?;
        let (count, id) = (u64::from_be_bytes(*count), PeerId::from_bytes(id).map_err(|_| Violation)?);
        if self.counts.get(&id).map_or(self.counts.len() < MAX_COUNTS, |known| count > *known) {
            self.set(id, count);
        }
        Ok(())
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.ready.pop_first()
    }

    fn poll_message(&mut self, _: Instant, peer: Peer, out: &mut Out) {
        if let Some(id) = self.unsent.get_mut(&peer).and_then(BTreeSet::pop_first) {
            out.write(&[&self.counts[&id].to_be_bytes(), id.as_bytes()].concat());
        }
    }
}

#[cfg(test)]
mod tests;
