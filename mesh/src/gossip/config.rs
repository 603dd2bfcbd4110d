//! The settings and limits of gossip.

use alloc::{sync::Arc, vec, vec::Vec};
use core::{fmt, time::Duration};

use septa_core::{InvalidConfig, PeerId, ProtocolId};
use sha2::{Digest, Sha256};

use crate::gossip::error::invalid;

/// Gossipsub 1.2, which adds IDONTWANT.
pub const MESHSUB_1_2: ProtocolId = ProtocolId::from_static("/meshsub/1.2.0");
/// Gossipsub 1.1.
pub const MESHSUB_1_1: ProtocolId = ProtocolId::from_static("/meshsub/1.1.0");
/// Floodsub, which has no meshes and repairs no losses. Add it to [`Config::protocols`], after gossipsub.
#[doc(alias = "support_floodsub")]
pub const FLOODSUB: ProtocolId = ProtocolId::from_static("/floodsub/1.0.0");
/// Maximum length of a topic's name in bytes. It leaves room for the longest message in a frame that all peers read.
pub const MAX_TOPIC_LEN: usize = 256;
/// Maximum length of a message id in bytes. Longer ones are neither advertised nor requested.
pub const MAX_ID_LEN: usize = 1200;

/// Default number of heartbeats for which a message is kept (`mcache_len`).
pub(crate) const HISTORY_LENGTH: usize = 5;
/// Default number of heartbeats in which a message is offered (`mcache_gossip`).
pub(crate) const HISTORY_GOSSIP: usize = 3;
/// Room for a message's topic, author, signature and key. With the default length, a frame has at most 56 KiB.
const ENVELOPE_LEN: usize = 1344;
/// The default of `max_message_len`. Every implementation reads such a message.
const PORTABLE_LEN: usize = 56_000;
/// With a lowered `max_message_len`, by how much a message can be too long to forward and still be delivered.
const TOLERATED_LEN: usize = 8 * 1024;
/// go- and py-libp2p write and read RPCs of this length.
pub(super) const STOCK_RPC_LEN: usize = 1024 * 1024;
/// js-libp2p reads RPCs of this length.
pub(super) const JS_RPC_LEN: usize = 4 * 1024 * 1024;

/// The settings of a [`Gossip`](super::Gossip). The defaults work with stock peers in go, js, py and rust.
#[derive(Clone, Debug)]
pub struct Config {
    /// The protocols to speak, the preferred one first. An id that ends in `/1.1.0` means gossipsub 1.1, one that ends
    /// in [`FLOODSUB`] means floodsub, and any other means 1.2. Default: [`MESHSUB_1_2`] and [`MESHSUB_1_1`].
    pub protocols: Vec<ProtocolId>,
    /// Whether messages name and prove their author. All peers must agree. Default: [`Signing::Signed`].
    pub signing: Signing,
    /// The function that names messages. All peers must agree. Without one, a signed message is named by its author and
    /// sequence number, in each peer's own form, and an unsigned one by [`IdFunction::author_and_seqno`] if it has
    /// both, or else by [`IdFunction::sha256`]. Default: `None`.
    #[doc(alias = "message_id_fn")]
    pub message_id: Option<IdFunction>,
    /// Number of peers that a topic's mesh aims for (D). Each adds a copy of every message. Default: 6.
    #[doc(alias = "mesh_n")]
    pub mesh_size: usize,
    /// A mesh with fewer peers is filled up (D_low). Default: 5.
    #[doc(alias = "mesh_n_low")]
    pub mesh_low: usize,
    /// A mesh with this many peers refuses peers that dialed this node, and a larger one is cut (D_high). Default: 12.
    #[doc(alias = "mesh_n_high")]
    pub mesh_high: usize,
    /// Minimum number of peers in a mesh that this node has dialed (D_out). Stops a crowd that connects from taking
    /// over the mesh. Default: 2.
    #[doc(alias = "mesh_outbound_min")]
    pub mesh_outbound: usize,
    /// Number of subscribers outside the mesh that are offered recent messages in a heartbeat (D_lazy), or a quarter
    /// of them if that is more. The others are offered a message in its last heartbeat of gossip. Raising it repairs
    /// losses sooner and costs traffic. Default: 6.
    #[doc(alias = "gossip_lazy")]
    pub gossip_peers: usize,
    /// Whether an own message goes to every subscriber. Otherwise it goes to the mesh, or without mesh peers
    /// to `mesh_size` subscribers, which saves the author's bandwidth and adds a hop. Default: true.
    pub flood_publish: bool,
    /// Time between two rounds of mesh upkeep and gossip. Raising it delays repairs. Default: 1 s.
    #[doc(alias = "heartbeat_interval")]
    pub heartbeat: Duration,
    /// Time for which a pruned peer stays out of the mesh, rounded up to seconds. Default: 1 min.
    pub prune_backoff: Duration,
    /// Time for which the mesh peers of a topic that was left are not grafted, rounded up to seconds. Default: 10 s.
    pub unsubscribe_backoff: Duration,
    /// Longest backoff that a peer can ask for. Stops it from occupying the table of backoffs. Default: 1 h.
    pub max_backoff: Duration,
    /// Maximum number of backoffs, each for one peer and topic. At the limit, no peer is grafted. Stops changing
    /// identities from filling memory. Default: 102,400.
    pub max_backoffs: usize,
    /// Maximum number of topics that this node joins. rust-libp2p ignores a peer with more than 100. Default: 100.
    pub max_topics: usize,
    /// Maximum number of a peer's topics that are remembered besides those that this node has joined, at 8 bytes each.
    /// Stops floods of subscriptions. Default: 1024.
    pub max_topics_per_peer: usize,
    /// Maximum length of the data of a published message. Every peer is taken to read frames that are 1,344 bytes
    /// longer, so raise it only if all do: stock rust-libp2p does not.
    ///
    /// Longer messages of others are delivered up to 4 MiB, and forwarded up to 1 MiB to the peers that are known to
    /// read them. A value below the default switches that off: a message is then delivered only if its frame is at most
    /// 8 KiB too long. Default: 56,000.
    #[doc(alias = "max_transmit_size")]
    pub max_message_len: usize,
    /// Maximum number of messages queued for a peer. Further ones wait in the [backlog](Self::max_backlog_bytes).
    /// Stops a slow peer from filling memory. Default: 512.
    pub max_queue_messages: usize,
    /// Maximum number of bytes of the messages queued for a peer; one message always fits. Stops a slow peer from
    /// filling memory. Default: 256 KiB.
    pub max_queue_bytes: usize,
    /// Maximum size of the backlog, which holds the messages that found a peer's queue full, with its bookkeeping.
    ///
    /// All peers share it, and each message counts once. At the limit, the oldest message is dropped. A peer that reads
    /// nothing for 10 s loses its part, or for 40 s while other peers are catching up. While a quarter of the limit
    /// waits for most of a topic's recipients, its senders have to wait. Lowering it loses messages in shorter bursts.
    /// Default: 16 MiB.
    pub max_backlog_bytes: usize,
    /// Time for which a message that was published to no peer is kept for peers that subscribe. All such messages
    /// together have the limits of one queue, and the oldest is dropped first. Default: 10 s.
    pub hold_time: Duration,
    /// Maximum number of messages that wait for a verdict. From three quarters on, a peer that adds one is not read.
    /// At the limit, new ones are dropped. Stops a slow validator from filling memory. Default: 1024.
    pub max_pending_messages: usize,
    /// Maximum number of bytes of the messages that wait for a verdict. Stops a slow validator from filling memory.
    /// Default: 16 MiB.
    pub max_pending_bytes: usize,
    /// Time after which a message without a verdict is ignored. Default: 5 s.
    pub validation_timeout: Duration,
    /// Time for which the id of a message is remembered. Lowering it lets late copies count as new. Default: 2 min.
    #[doc(alias = "duplicate_cache_time")]
    pub seen_time: Duration,
    /// Maximum number of remembered ids, at about 120 bytes each. A full table refuses new messages, and its last
    /// quarter is shared out among the peers. Allow 160 ids for each message a second, and twice that for unsigned ones
    /// with an author if there is no id function. Default: 500,000.
    pub max_seen: usize,
    /// Whether a signed message is refused if its sequence number lies among those that its author has used. A number
    /// counts after half to all of `seen_time`. The window covers four runs of counting, so it hardly protects authors
    /// that draw random numbers. Switch it off if authors repeat numbers after a restart. Default: true.
    pub replay_window: bool,
    /// Maximum number of authors with a replay window. At the limit, the half that was silent longest is forgotten.
    /// Stops invented authors from filling memory. Default: 65,536.
    pub max_authors: usize,
    /// Maximum size of the history of messages that answers IWANT, with its bookkeeping. Lowering it lets
    /// fewer losses be repaired. Default: 16 MiB.
    pub max_cache_bytes: usize,
    /// How often a peer's IWANT for one message is answered. Stops amplification. Default: 3.
    #[doc(alias = "gossip_retransmission")]
    pub max_answers_per_id: usize,
    /// Maximum number of ids requested from a peer in a heartbeat, and of ids read from one RPC for each of IHAVE,
    /// IWANT and IDONTWANT. Stops floods of IHAVE. Default: 5000.
    pub max_asked_ids: usize,
    /// Maximum number of ids remembered from a peer's IDONTWANT, each for 3 heartbeats. Stops floods of IDONTWANT.
    /// Default: 1024.
    pub max_unwanted_ids: usize,
    /// Length of data from which the mesh is sent IDONTWANT. Lowering it trades copies for control. Default: 1024.
    pub idontwant_len: usize,
    /// The [penalty](super::Gossip::penalty) from which a peer is kept out of every mesh. Default: 30.
    pub prune_penalty: u32,
    /// The [penalty](super::Gossip::penalty) from which no messages are exchanged with a peer. Default: 100.
    pub ignore_penalty: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            protocols: vec![MESHSUB_1_2, MESHSUB_1_1],
            signing: Signing::Signed,
            message_id: None,
            mesh_size: 6,
            mesh_low: 5,
            mesh_high: 12,
            mesh_outbound: 2,
            gossip_peers: 6,
            flood_publish: true,
            heartbeat: Duration::from_secs(1),
            prune_backoff: Duration::from_secs(60),
            unsubscribe_backoff: Duration::from_secs(10),
            max_backoff: Duration::from_secs(3600),
            max_backoffs: 102_400,
            max_topics: 100,
            max_topics_per_peer: 1024,
            max_message_len: PORTABLE_LEN,
            max_queue_messages: 512,
            max_queue_bytes: 256 * 1024,
            max_backlog_bytes: 16 * 1024 * 1024,
            hold_time: Duration::from_secs(10),
            max_pending_messages: 1024,
            max_pending_bytes: 16 * 1024 * 1024,
            validation_timeout: Duration::from_secs(5),
            seen_time: Duration::from_secs(120),
            max_seen: 500_000,
            replay_window: true,
            max_authors: 65_536,
            max_cache_bytes: 16 * 1024 * 1024,
            max_answers_per_id: 3,
            max_asked_ids: 5000,
            max_unwanted_ids: 1024,
            idontwant_len: 1024,
            prune_penalty: 30,
            ignore_penalty: 100,
        }
    }
}

impl Config {
    /// Checks that the settings fit together.
    ///
    /// # Errors
    /// The first rule that is broken.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let rules = [
            (!self.protocols.is_empty(), "`protocols` must not be empty"),
            (self.mesh_low <= self.mesh_size, "`mesh_low` must not exceed `mesh_size`"),
            (self.mesh_size <= self.mesh_high, "`mesh_size` must not exceed `mesh_high`"),
            (self.mesh_outbound <= self.mesh_size, "`mesh_outbound` must not exceed `mesh_size`"),
            (!self.heartbeat.is_zero(), "`heartbeat` must not be zero"),
            (!self.seen_time.is_zero(), "`seen_time` must not be zero"),
            (self.max_seen > 0, "`max_seen` must not be zero"),
            (self.max_authors > 1, "`max_authors` must be at least 2"),
            (self.max_queue_messages > 0, "`max_queue_messages` must not be zero"),
            (self.prune_penalty > 0, "`prune_penalty` must not be zero"),
            (self.prune_penalty <= self.ignore_penalty, "`prune_penalty` must not exceed `ignore_penalty`"),
        ];
        rules.into_iter().try_for_each(|(holds, rule)| if holds { Ok(()) } else { Err(invalid(rule)) })
    }

    /// The longest frame that every peer reads.
    pub(super) fn max_common_len(&self) -> usize {
        self.max_message_len.saturating_add(ENVELOPE_LEN)
    }

    /// The longest frame that is sent to any peer.
    pub(super) fn max_forwarded_len(&self) -> usize {
        self.max_common_len().max(self.unless_lowered(STOCK_RPC_LEN + ENVELOPE_LEN))
    }

    pub(super) fn max_delivered_len(&self) -> usize {
        self.max_common_len().saturating_add(TOLERATED_LEN).max(self.unless_lowered(JS_RPC_LEN))
    }

    /// The longest RPC that is held as a whole.
    pub(super) fn max_rpc_len(&self) -> usize {
        self.max_common_len().saturating_add(TOLERATED_LEN).max(STOCK_RPC_LEN).saturating_add(ENVELOPE_LEN)
    }

    fn unless_lowered(&self, len: usize) -> usize {
        if self.max_message_len < PORTABLE_LEN { 0 } else { len }
    }

    pub(super) fn heartbeats(&self, count: u32) -> Duration {
        self.heartbeat.saturating_mul(count)
    }
}

/// Whether messages name and prove their author.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(alias("MessageAuthenticity", "ValidationMode"))]
pub enum Signing {
    /// Every message has an author, a sequence number and a signature (`StrictSign`).
    Signed,
    /// No message has a signature (`StrictNoSign`). An author and a sequence number are unproved, so they only count
    /// for the id and are forwarded. Own messages have them if the [`IdFunction`] returns an empty id without them.
    ///
    /// Without an id function, a message with an author and one without count as one if their data is equal, because
    /// js-libp2p forwards messages without the author.
    Unsigned,
}

/// The settings of one topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TopicConfig {
    /// Whether each message waits for a verdict; see [`Event::Validate`](super::Event::Validate). Default: false.
    pub validate: bool,
    /// The average time between two messages of all authors together: 100 ms for 10 messages a second.
    ///
    /// Stops peers that join the mesh and forward nothing. A mesh peer must deliver a tenth of this rate, or of the
    /// actual one if that is lower. While one does not, messages are offered to every subscriber. If few do, the others
    /// are penalised and replaced. That can hit an honest peer whose only source is this node. Default: `None`.
    pub expected_interval: Option<Duration>,
}

/// A function that names messages. Messages with the same id count as one, even on different topics.
///
/// It runs for every copy, before the signature is checked. Its result should have at most [`MAX_ID_LEN`] bytes.
#[derive(Clone)]
pub struct IdFunction(Arc<Naming>);

type Naming = dyn Fn(&IdInput<'_>) -> Vec<u8> + Send + Sync;

impl IdFunction {
    /// Wraps a function. It must return the same id for the same input.
    pub fn new(function: impl Fn(&IdInput<'_>) -> Vec<u8> + Send + Sync + 'static) -> Self {
        Self(Arc::new(function))
    }

    /// Names a message by the SHA-256 of its data.
    ///
    /// Publishing the same data again within [`Config::seen_time`] fails.
    pub fn sha256() -> Self {
        Self::new(|message| Sha256::digest(message.data).to_vec())
    }

    /// Names a message by its author and sequence number, as go- and py-libp2p do even without signatures.
    ///
    /// With [`Signing::Unsigned`], the node's own messages then have both. js-libp2p refuses such messages.
    pub fn author_and_seqno() -> Self {
        Self::new(|message| origin_id(message).unwrap_or_default())
    }

    /// The default for unsigned messages.
    pub(super) fn origin_or_sha256() -> Self {
        Self::new(|message| origin_id(message).unwrap_or_else(|| Sha256::digest(message.data).to_vec()))
    }

    pub(super) fn call(&self, input: &IdInput<'_>) -> Vec<u8> {
        self.0(input)
    }
}

fn origin_id(message: &IdInput<'_>) -> Option<Vec<u8>> {
    Some([message.author?.as_bytes(), &message.seqno?.to_be_bytes()].concat())
}

impl fmt::Debug for IdFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("IdFunction").finish_non_exhaustive()
    }
}

/// The parts of a message from which an [`IdFunction`] computes its id.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct IdInput<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The claimed author; `None` if an unsigned message lacks it or the sequence number.
    pub author: Option<PeerId>,
    /// The sequence number; `None` whenever the author is.
    pub seqno: Option<u64>,
    /// The payload.
    pub data: &'a [u8],
}
