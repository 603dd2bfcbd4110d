//! A counter that all peers share.

use std::collections::{BTreeMap, BTreeSet};

use septa::protocol::{Arrival, Machine, Out, Peer, Protocol, Violation};
use septa::{Bytes, Instant, PeerId, ProtocolId};

const COUNTER: ProtocolId = ProtocolId::from_static("/example/counter/1");

/// Stops a peer from filling memory with invented counts.
const MAX_COUNTS: usize = 10_000;

/// Each peer counts for itself and passes on the highest count that it knows of every other.
#[derive(Default)]
pub struct Counter {
    counts: BTreeMap<PeerId, u64>,
    /// The counts that each connected peer has yet to be sent.
    unsent: BTreeMap<Peer, BTreeSet<PeerId>>,
    /// The peers for which there are new messages.
    ready: BTreeSet<Peer>,
}

impl Counter {
    /// Adds 1 to the count of `own`, the id of this node.
    pub fn increase(&mut self, own: PeerId) {
        let count = self.counts.get(&own).copied().unwrap_or(0);
        self.set(own, count.saturating_add(1));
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
        let count = u64::from_be_bytes(*count);
        let id = PeerId::from_bytes(id).map_err(|_| Violation)?;

        let is_accepted = match self.counts.get(&id) {
            Some(known) => count > *known,
            None => self.counts.len() < MAX_COUNTS,
        };
        if is_accepted {
            self.set(id, count);
        }
        Ok(())
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.ready.pop_first()
    }

    fn poll_message(&mut self, _: Instant, peer: Peer, out: &mut Out) {
        let Some(unsent) = self.unsent.get_mut(&peer) else { return };
        if let Some(id) = unsent.pop_first() {
            let mut message = self.counts[&id].to_be_bytes().to_vec();
            message.extend_from_slice(id.as_bytes());
            out.write(&message);
        }
    }
}

#[cfg(test)]
mod tests;
