//! The answers to queries: counters, memory, and reasons for silence.

use core::fmt;

use septa_core::PeerId;

use super::Loss;

/// Counters since the machine was created.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Stats {
    /// Messages published by this node.
    pub published: u64,
    /// Messages delivered to the application.
    pub delivered: u64,
    /// Copies received under an id that was already seen.
    pub duplicates: u64,
    /// Signatures checked.
    pub verifications: u64,
    /// Received messages that were dropped, other than duplicates.
    pub refused: u64,
    /// Copies written to peers.
    pub sent: u64,
    /// Copies not sent because a queue was full.
    pub dropped: u64,
    /// Copies not sent because of IDONTWANT.
    pub held_back: u64,
    /// Ids queued for IHAVE.
    pub offered: u64,
    /// Ids read from the IHAVE of peers.
    pub offers_received: u64,
    /// Ids read from the IWANT of peers.
    pub requests_received: u64,
    /// Ids queued for IWANT.
    pub asked: u64,
    /// Messages queued in answer to IWANT.
    pub answered: u64,
    /// Times that a peer was penalised.
    pub penalties: u64,
}

/// The contents of the tables that peers can fill, in the units of their limits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Memory {
    /// Topics remembered for all peers, besides the joined ones.
    pub remote_topics: usize,
    /// Messages queued for all peers.
    pub queued_messages: usize,
    /// Bytes of the messages queued for all peers. A shared message counts for each.
    pub queued_bytes: usize,
    /// Size of the backlog of messages that found a queue full.
    pub backlog_bytes: usize,
    /// Bytes of the ids queued for all peers. A peer has at most `max_queue_bytes` for IHAVE, 512 KiB for IWANT and
    /// 4 KiB for IDONTWANT.
    pub control_bytes: usize,
    /// Bytes of the own messages that are kept for peers that subscribe.
    pub held_bytes: usize,
    /// Messages that wait for a verdict.
    pub pending_messages: usize,
    /// Bytes of the messages that wait for a verdict.
    pub pending_bytes: usize,
    /// Remembered message ids.
    pub seen: usize,
    /// Authors with a replay window.
    pub authors: usize,
    /// Size of the message cache.
    pub cache_bytes: usize,
    /// Ids remembered from the IDONTWANT of all peers.
    pub unwanted_ids: usize,
    /// Requested ids of an unknown form; at most 8,192.
    pub foreign_ids: usize,
    /// Backoffs, including those of disconnected peers.
    pub backoffs: usize,
    /// Remembered penalties, including those of at most 4,096 disconnected peers.
    pub penalties: usize,
    /// Forwarders and authors whose rate is tracked; for each topic at most 4,096 of either.
    pub rate_buckets: usize,
    /// Scores of disconnected peers; at most 4,096.
    pub retained_scores: usize,
    /// Requested messages whose absence would lower a score; at most 32 for each peer.
    pub promises: usize,
}

/// A reason why messages of a topic may not arrive. Displays as a sentence for people.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Reason {
    /// This node has not joined the topic.
    NotSubscribed,
    /// No peer is connected.
    NoPeers,
    /// Peers are connected, but none speaks one of the configured protocols.
    NoGossipPeers {
        /// The number of connected peers.
        connected: usize,
    },
    /// Peers speak gossipsub, but none has joined the topic.
    NoSubscribers {
        /// The number of peers that speak gossipsub.
        peers: usize,
    },
    /// No subscriber is in the mesh, usually because of a backoff. Forwarded messages come late, by gossip.
    EmptyMesh,
    /// A subscriber names messages in another way than this node.
    IdsDiffer {
        /// The subscriber.
        peer: PeerId,
    },
    /// A subscriber's penalty has reached [`Config::ignore_penalty`](super::Config::ignore_penalty).
    Ignored {
        /// The subscriber.
        peer: PeerId,
    },
    /// Messages were dropped within the last minute.
    Dropped {
        /// Why they were dropped.
        cause: Loss,
        /// The peer of the last one.
        peer: PeerId,
        /// How many were dropped since the loss began.
        count: u64,
    },
    /// A subscriber's score is below [`Scoring::gossip_threshold`](super::Scoring::gossip_threshold).
    LowScore {
        /// The subscriber.
        peer: PeerId,
    },
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotSubscribed => f.write_str("this node has not subscribed to the topic"),
            Self::NoPeers => f.write_str("no peer is connected; give this node the address of one"),
            Self::NoGossipPeers { connected } => {
                write!(f, "no peer speaks this node's gossip protocol ({connected} connected); ")?;
                f.write_str("connect to one that does, or check the group's key")
            }
            Self::NoSubscribers { peers } => {
                write!(f, "no peer has subscribed to the topic ({peers} connected); check its spelling")
            }
            Self::EmptyMesh => f.write_str("the mesh is empty, so forwarded messages come late until a backoff ends"),
            Self::IdsDiffer { peer } => {
                write!(f, "{peer} uses other message ids, so losses may not be repaired; use the same `message_id`")
            }
            Self::Ignored { peer } => write!(f, "{peer} has misbehaved, and is ignored until its penalty has decayed"),
            Self::LowScore { peer } => {
                write!(f, "{peer} has a score below `gossip_threshold`, so few or no messages are exchanged with it")
            }
            Self::Dropped { cause, peer, count } => write!(f, "messages dropped ({count}, last with {peer}): {cause}"),
        }
    }
}
