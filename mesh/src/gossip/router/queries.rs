//! Questions about the router's state. The answers are as of its latest input, at most a heartbeat ago.

use alloc::{vec, vec::Vec};

use septa_core::PeerId;

use super::Gossip;
use crate::gossip::{
    Config, Memory, Reason, Stats,
    score::Threshold,
    state::{peer::Dialect, peer_set::PeerSet},
    wire::IdForm,
};

impl Gossip {
    /// Returns the settings.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the joined topics, in no particular order.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.topics.values().map(|topic| &*topic.name)
    }

    /// Returns the connected peers that speak gossipsub.
    pub fn all_peers(&self) -> impl Iterator<Item = PeerId> {
        self.ids(self.peers.slots())
    }

    /// Returns the connected peers that have joined a topic, whether or not this node has.
    pub fn peers(&self, topic: &str) -> impl Iterator<Item = PeerId> + use<'_> {
        self.ids(&self.subscribers(self.keys.topic(topic)))
    }

    /// A number that changes with the [peers](Self::peers) of a joined topic.
    pub(crate) fn revision_of_peers(&self, topic: &str) -> Option<u64> {
        Some(self.topics.get(&self.keys.topic(topic))?.revision)
    }

    /// Returns the peers of a topic's mesh. Messages are also forwarded to subscribers that have no other source.
    #[doc(alias = "mesh_peers")]
    pub fn mesh(&self, topic: &str) -> impl Iterator<Item = PeerId> + use<'_> {
        self.ids(&self.mesh_of(self.keys.topic(topic)))
    }

    fn ids(&self, peers: &PeerSet) -> impl Iterator<Item = PeerId> + use<'_> {
        peers.iter().filter_map(|slot| Some(self.peers.get(slot)?.id))
    }

    /// Returns a peer's penalty. It falls by 1 a second, survives reconnecting, and is at most twice `ignore_penalty`.
    ///
    /// | for | points |
    /// |---|---|
    /// | a message that every implementation refuses | 20 |
    /// | a message that the application rejects | 10 |
    /// | each GRAFT within a backoff but the first, except in its last second | 10 |
    /// | too few deliveries on a topic with an expected rate | raised to 10 |
    ///
    /// An offence that lowers the peer's [score](Self::score) earns no points.
    pub fn penalty(&self, peer: &PeerId) -> u32 {
        self.peers.find(peer).map_or_else(|| self.departed.get(peer), |(_, peer)| peer.penalty).points(self.now)
    }

    /// Returns the form of a connected peer's default message ids, once it has sent one.
    pub fn id_form(&self, peer: &PeerId) -> Option<IdForm> {
        match self.peers.find(peer)?.1.dialect {
            Dialect::Known(form) => Some(form),
            _ => None,
        }
    }

    /// Returns the version of gossipsub that is spoken to a connected peer: `(1, 1)` or `(1, 2)`; `None` for floodsub.
    pub fn version(&self, peer: &PeerId) -> Option<(u8, u8)> {
        let (_, peer) = self.peers.find(peer).filter(|(slot, _)| !self.floodsub.contains(*slot))?;
        Some((1, if peer.reads_idontwant { 2 } else { 1 }))
    }

    /// Returns the time of the latest input.
    pub(crate) fn now(&self) -> septa_core::Instant {
        self.now
    }

    /// Returns the counters.
    pub fn stats(&self) -> Stats {
        self.stats
    }

    /// Returns how full the tables are. Visits every peer.
    pub fn memory(&self) -> Memory {
        let traffic = || self.peers.iter().filter_map(|(_, peer)| peer.traffic.as_deref());
        let penalised = self.peers.slots().iter().filter(|slot| self.points(*slot) > 0).count();
        Memory {
            remote_topics: self.peers.iter().map(|(_, peer)| peer.topics.len()).sum(),
            queued_messages: traffic().map(|traffic| traffic.queue.load().messages).sum(),
            queued_bytes: traffic().map(|traffic| traffic.queue.load().bytes).sum(),
            backlog_bytes: self.backlog.size(),
            control_bytes: traffic().map(|traffic| traffic.control.id_bytes()).sum(),
            held_bytes: self.held.bytes(),
            pending_messages: self.pending.load().messages,
            pending_bytes: self.pending.load().bytes,
            seen: self.seen.len(),
            authors: self.replays.len(),
            cache_bytes: self.cache.size(),
            unwanted_ids: traffic().map(|traffic| traffic.unwanted.len()).sum(),
            foreign_ids: self.foreign_ids.len(),
            backoffs: self.backoffs.len(),
            penalties: self.departed.len().saturating_add(penalised),
            rate_buckets: self.topics.values().filter_map(|topic| topic.rates.as_ref()).map(|rates| rates.len()).sum(),
            retained_scores: self.scorer.as_ref().map_or(0, |scorer| scorer.table().absent_len()),
            promises: self.scorer.as_ref().map_or(0, |scorer| scorer.table().promises_len()),
        }
    }

    /// Returns why messages of a topic may not arrive, the most basic reason first. Empty if nothing is wrong here.
    pub fn diagnose(&self, topic: &str) -> Vec<Reason> {
        let Some(topic) = self.topics.get(&self.keys.topic(topic)) else { return vec![Reason::NotSubscribed] };
        let mut reasons = Vec::from_iter(match (self.connected, self.peers.slots().len()) {
            (0, 0) => Some(Reason::NoPeers),
            (connected, 0) => Some(Reason::NoGossipPeers { connected }),
            (_, peers) => topic.subscribers.is_empty().then_some(Reason::NoSubscribers { peers }),
        });
        for losses in self.losses.get(&topic.name).into_iter().flatten() {
            reasons.push(Reason::Dropped { cause: losses.cause, peer: losses.last_peer, count: losses.count });
        }
        for (slot, peer) in self.peers.iter().filter(|(slot, _)| topic.subscribers.contains(*slot)) {
            if self.is_below(slot, Threshold::Gossip) {
                let is_penalised = self.points(slot) >= self.config.ignore_penalty;
                let peer = peer.id;
                reasons.push(if is_penalised { Reason::Ignored { peer } } else { Reason::LowScore { peer } });
            }
            reasons.extend((peer.dialect == Dialect::Foreign).then_some(Reason::IdsDiffer { peer: peer.id }));
        }
        let needs_mesh = self.config.mesh_size > 0 && topic.subscribers.iter().any(|slot| !self.is_flooded(slot));
        reasons.extend((topic.mesh.is_empty() && needs_mesh).then_some(Reason::EmptyMesh));
        reasons
    }
}
