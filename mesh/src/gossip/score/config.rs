//! The parameters of peer scoring. Names and defaults are those of rust-libp2p, so that a network's values carry over.

use alloc::{collections::BTreeMap, string::String, vec::Vec};
use core::time::Duration;

use septa_core::{InvalidConfig, node::Prefix};

use crate::gossip::error::invalid;

/// Largest magnitude of a weight. No product overflows with it, so a score is never NaN.
const MAX_WEIGHT: f64 = 1e50;

/// The parameters of the peer scoring of gossipsub 1.1.
///
/// A peer's score is the sum of its [scores in the topics](TopicScoring) and of three further terms, P5 to P7. A peer
/// with a negative score is kept out of every mesh. A weight of 0 switches its term off.
#[derive(Clone, PartialEq, Debug)]
#[doc(alias("PeerScoreParams", "PeerScoreThresholds"))]
pub struct Scoring {
    /// The parameters of each topic that counts. Default: none.
    pub topics: BTreeMap<String, TopicScoring>,
    /// The most that all topics together add to a score, or 0 for no limit. Default: 3600.0.
    pub topic_score_cap: f64,
    /// Weight of the application's score (P5). Default: 10.0.
    pub app_specific_weight: f64,
    /// Weight of the squared surplus of connected peers on one IPv4 address or IPv6 /64 (P6). Default: -5.0.
    pub ip_colocation_factor_weight: f64,
    /// Number of peers that can share an address without a penalty. Default: 10.0.
    pub ip_colocation_factor_threshold: f64,
    /// Networks in which any number of peers can share an address, as on loopback and through relays. Default: none.
    pub ip_colocation_factor_whitelist: Vec<Prefix>,
    /// Weight of the squared count of early GRAFTs and unanswered IWANTs (P7). Default: -10.0.
    pub behaviour_penalty_weight: f64,
    /// The part of the count of P7 that is free. Default: 0.0.
    pub behaviour_penalty_threshold: f64,
    /// Factor by which the count of P7 decays. Default: 0.2.
    pub behaviour_penalty_decay: f64,
    /// Time in which a message must arrive that a peer has offered and this node has requested. Default: 3 s.
    pub iwant_followup_time: Duration,
    /// Time between two decays of all counts, at least a second. Default: 1 s.
    pub decay_interval: Duration,
    /// A count that has decayed below this value becomes 0. Default: 0.1.
    pub decay_to_zero: f64,
    /// Time for which the counts of a disconnected peer are kept, unless its score was positive. Stops a peer from
    /// clearing its score by reconnecting. Default: 1 h.
    pub retain_score: Duration,
    /// No IHAVE or IWANT is exchanged with a peer below this score. Default: -10.0.
    pub gossip_threshold: f64,
    /// A peer below this score is not sent this node's own messages, nor any by floodsub. Default: -50.0.
    pub publish_threshold: f64,
    /// No messages are exchanged with a peer below this score. Default: -80.0.
    pub graylist_threshold: f64,
    /// The peers in a PRUNE are ignored if its sender is below this score. Default: 10.0.
    pub accept_px_threshold: f64,
    /// A mesh whose median score is below this value grafts peers that are above its median. Default: 20.0.
    pub opportunistic_graft_threshold: f64,
    /// Number of heartbeats between two rounds of opportunistic grafting. Default: 60.
    pub opportunistic_graft_ticks: u64,
    /// Maximum number of peers that a mesh grafts in a round of opportunistic grafting. Default: 2.
    pub opportunistic_graft_peers: usize,
    /// Number of peers that an overfull mesh keeps for their scores (D_score). The others are drawn. Default: 4.
    pub retain_scores: usize,
}

impl Default for Scoring {
    fn default() -> Self {
        Self {
            topics: BTreeMap::new(),
            topic_score_cap: 3600.0,
            app_specific_weight: 10.0,
            ip_colocation_factor_weight: -5.0,
            ip_colocation_factor_threshold: 10.0,
            ip_colocation_factor_whitelist: Vec::new(),
            behaviour_penalty_weight: -10.0,
            behaviour_penalty_threshold: 0.0,
            behaviour_penalty_decay: 0.2,
            iwant_followup_time: Duration::from_secs(3),
            decay_interval: Duration::from_secs(1),
            decay_to_zero: 0.1,
            retain_score: Duration::from_secs(3600),
            gossip_threshold: -10.0,
            publish_threshold: -50.0,
            graylist_threshold: -80.0,
            accept_px_threshold: 10.0,
            opportunistic_graft_threshold: 20.0,
            opportunistic_graft_ticks: 60,
            opportunistic_graft_peers: 2,
            retain_scores: 4,
        }
    }
}

/// The parameters by which peers are scored on one topic.
///
/// Each count is multiplied by its decay once in a [`decay_interval`](Scoring::decay_interval). A weight of 0 switches
/// its term off, and the other parameters of that term can then be 0.
#[derive(Clone, Copy, PartialEq, Debug)]
#[doc(alias = "TopicScoreParams")]
pub struct TopicScoring {
    /// Weight of the sum of the topic's terms. With 0, the topic's counts are forgotten. Default: 0.5.
    pub topic_weight: f64,
    /// Weight of the time in the mesh (P1). Default: 1.0.
    pub time_in_mesh_weight: f64,
    /// The unit of the time in the mesh. Default: 1 ms.
    pub time_in_mesh_quantum: Duration,
    /// Maximum number of units of time in the mesh that count. Default: 3600.0.
    pub time_in_mesh_cap: f64,
    /// Weight of the count of valid messages that the peer has delivered first (P2). Default: 1.0.
    pub first_message_deliveries_weight: f64,
    /// Factor by which the count of first deliveries decays. Default: 0.5.
    pub first_message_deliveries_decay: f64,
    /// Maximum count of first deliveries. Default: 2000.0.
    pub first_message_deliveries_cap: f64,
    /// Weight of the squared deficit of a mesh peer's deliveries (P3). Default: -1.0.
    pub mesh_message_deliveries_weight: f64,
    /// Factor by which the count of a mesh peer's deliveries decays. Default: 0.5.
    pub mesh_message_deliveries_decay: f64,
    /// Maximum count of a mesh peer's deliveries. Default: 100.0.
    pub mesh_message_deliveries_cap: f64,
    /// The count of deliveries that a mesh peer must reach. On a quiet topic, honest peers miss it. Default: 20.0.
    pub mesh_message_deliveries_threshold: f64,
    /// Time after a message's verdict in which a copy counts as a delivery, while the message is in the history.
    /// Default: 10 ms.
    pub mesh_message_deliveries_window: Duration,
    /// Time in the mesh after which a deficit of deliveries counts. Default: 5 s.
    pub mesh_message_deliveries_activation: Duration,
    /// Weight of the squared deficits with which the peer has left the mesh (P3b). Default: -1.0.
    pub mesh_failure_penalty_weight: f64,
    /// Factor by which the sum of P3b decays. Default: 0.5.
    pub mesh_failure_penalty_decay: f64,
    /// Weight of the squared count of forged and rejected messages (P4). Default: -1.0.
    pub invalid_message_deliveries_weight: f64,
    /// Factor by which the count of invalid messages decays. Default: 0.3.
    pub invalid_message_deliveries_decay: f64,
}

impl Default for TopicScoring {
    fn default() -> Self {
        Self {
            topic_weight: 0.5,
            time_in_mesh_weight: 1.0,
            time_in_mesh_quantum: Duration::from_millis(1),
            time_in_mesh_cap: 3600.0,
            first_message_deliveries_weight: 1.0,
            first_message_deliveries_decay: 0.5,
            first_message_deliveries_cap: 2000.0,
            mesh_message_deliveries_weight: -1.0,
            mesh_message_deliveries_decay: 0.5,
            mesh_message_deliveries_cap: 100.0,
            mesh_message_deliveries_threshold: 20.0,
            mesh_message_deliveries_window: Duration::from_millis(10),
            mesh_message_deliveries_activation: Duration::from_secs(5),
            mesh_failure_penalty_weight: -1.0,
            mesh_failure_penalty_decay: 0.5,
            invalid_message_deliveries_weight: -1.0,
            invalid_message_deliveries_decay: 0.3,
        }
    }
}

/// Returns an error that names the field, unless the field is of the given kind. NaN is of no kind.
macro_rules! require {
    ($config:ident.$field:ident: reward) => {
        require!($field, (0.0..=MAX_WEIGHT).contains(&$config.$field), "lie between 0 and 1e50")
    };
    ($config:ident.$field:ident: penalty) => {
        require!($field, (-MAX_WEIGHT..=0.0).contains(&$config.$field), "lie between -1e50 and 0")
    };
    ($config:ident.$field:ident: not_negative) => {
        require!($field, $config.$field >= 0.0, "be 0 or more")
    };
    ($config:ident.$field:ident: cap of $weight:ident) => {
        require!($field, $config.$field > 0.0 || ($config.$field == 0.0 && $config.$weight == 0.0), "be above 0")
    };
    ($config:ident.$field:ident: decay of $weight:ident) => {
        require!($field, is_decay($config.$field, $config.$weight), "be above 0 and below 1")
    };
    ($field:ident, $holds:expr, $rule:literal) => {
        $holds.then_some(()).ok_or(invalid(concat!("`", stringify!($field), "` must ", $rule)))?
    };
}

fn is_decay(factor: f64, weight: f64) -> bool {
    if weight == 0.0 { (0.0..=1.0).contains(&factor) } else { 0.0 < factor && factor < 1.0 }
}

impl Scoring {
    /// Checks all but the topics.
    pub(crate) fn validate(&self) -> Result<(), InvalidConfig> {
        require!(self.topic_score_cap: not_negative);
        require!(self.app_specific_weight: reward);
        require!(self.ip_colocation_factor_weight: penalty);
        let fewest_peers = if self.ip_colocation_factor_weight == 0.0 { 0.0 } else { 1.0 };
        require!(ip_colocation_factor_threshold, self.ip_colocation_factor_threshold >= fewest_peers, "be 1 or more");
        require!(self.behaviour_penalty_weight: penalty);
        require!(self.behaviour_penalty_threshold: not_negative);
        require!(self.behaviour_penalty_decay: decay of behaviour_penalty_weight);
        require!(iwant_followup_time, !self.iwant_followup_time.is_zero(), "not be zero");
        require!(decay_interval, self.decay_interval >= Duration::from_secs(1), "be at least 1 s");
        require!(decay_to_zero, 0.0 < self.decay_to_zero && self.decay_to_zero < 1.0, "be above 0 and below 1");

        let publish_threshold = self.publish_threshold;
        require!(gossip_threshold, self.gossip_threshold <= 0.0, "be 0 or less");
        require!(publish_threshold, publish_threshold <= self.gossip_threshold, "be `gossip_threshold` or less");
        require!(graylist_threshold, self.graylist_threshold <= publish_threshold, "be `publish_threshold` or less");
        require!(self.accept_px_threshold: not_negative);
        require!(self.opportunistic_graft_threshold: not_negative);
        require!(opportunistic_graft_ticks, self.opportunistic_graft_ticks > 0, "not be zero");
        Ok(())
    }
}

impl TopicScoring {
    pub(crate) fn validate(&self) -> Result<(), InvalidConfig> {
        require!(self.topic_weight: reward);

        require!(self.time_in_mesh_weight: reward);
        let has_quantum = !self.time_in_mesh_quantum.is_zero();
        require!(time_in_mesh_quantum, has_quantum || self.time_in_mesh_weight == 0.0, "not be zero");
        require!(self.time_in_mesh_cap: cap of time_in_mesh_weight);

        require!(self.first_message_deliveries_weight: reward);
        require!(self.first_message_deliveries_decay: decay of first_message_deliveries_weight);
        require!(self.first_message_deliveries_cap: cap of first_message_deliveries_weight);

        require!(self.mesh_message_deliveries_weight: penalty);
        require!(self.mesh_message_deliveries_decay: decay of mesh_message_deliveries_weight);
        require!(self.mesh_message_deliveries_cap: cap of mesh_message_deliveries_weight);
        require!(self.mesh_message_deliveries_threshold: reward);

        require!(self.mesh_failure_penalty_weight: penalty);
        require!(self.mesh_failure_penalty_decay: decay of mesh_failure_penalty_weight);
        require!(self.invalid_message_deliveries_weight: penalty);
        require!(self.invalid_message_deliveries_decay: decay of invalid_message_deliveries_weight);
        Ok(())
    }
}
