//! The settings of an instance.

use alloc::{collections::BTreeMap, string::String, vec::Vec};
use core::time::Duration;

use septa_core::{Instant, InvalidConfig, Multiaddr, validation::Checker};

use crate::{
    cache, state,
    view::{DEFAULT_OWNERS, MAX_MEMBERS, MAX_OWNERS, MAX_VIEW},
};

/// Maximum number of seeds. Leaves half of the node's dials of addresses to other protocols.
pub const MAX_SEEDS: usize = 64;
/// Maximum length of a zone or a version, in bytes. Bounds the memory that each member costs all others.
pub const MAX_LABEL_LEN: usize = 128;
/// Maximum number of entries in a member's metadata. Bounds the memory that each member costs all others.
pub const MAX_META_ENTRIES: usize = 32;
/// Maximum length of all keys and values of a member's metadata, in bytes. Keeps a change from delaying the heartbeats.
pub const MAX_META_LEN: usize = 2048;

/// The settings of an [`Instance`](crate::Instance).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Addresses at which other members may be. A name can have many IPs, and a peer id after a TCP address is ignored.
    /// Only an instance that has no seeds, or is one of them, starts a new cluster. Default: none.
    pub seeds: Vec<Multiaddr>,
    /// The failure domain, such as an availability zone. A key's owners are in different zones where possible.
    /// Default: empty.
    pub zone: String,
    /// The version of the application, for the other members to read. Default: empty.
    pub version: String,
    /// Labels for the other members to read. Default: none.
    pub meta: BTreeMap<String, String>,
    /// Time between two heartbeats to each member. Must be equal on all members. Lowering it costs traffic.
    /// Default: 1 s.
    #[doc(alias("heartbeat", "heartbeat_interval"))]
    pub beat_interval: Duration,
    /// Silence after which the failure detector reports a member as lost; at least 5 heartbeats. Must be equal on all
    /// members. Lowering it turns shorter pauses into losses. Default: 10 s.
    #[doc(alias("failure detector", "failure_timeout"))]
    pub loss_timeout: Duration,
    /// Time for which a new instance waits for seeds that do not answer. Lowering it starts the first instance
    /// sooner and implies [`start_alone`](crate::Instance::start_alone), so a later one may report ready before it has
    /// found the others. Default: 10 s.
    pub join_timeout: Duration,
    /// Time within which some member asks the seeds again: each waits up to this times the number of members.
    /// A seed at which nothing runs is asked at each heartbeat. Lowering it costs handshakes. Default: 2 s.
    pub seed_interval: Duration,
    /// The settings of the shared state. Default: [`state::Config::default`].
    pub state: state::Config,
    /// The settings of the cache. Default: [`cache::Config::default`].
    pub cache: cache::Config,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            seeds: Vec::new(),
            zone: String::new(),
            version: String::new(),
            meta: BTreeMap::new(),
            beat_interval: Duration::from_secs(1),
            loss_timeout: Duration::from_secs(10),
            join_timeout: Duration::from_secs(10),
            seed_interval: Duration::from_secs(2),
            state: state::Config::default(),
            cache: cache::Config::default(),
        }
    }
}

impl Config {
    /// Checks every value.
    ///
    /// # Errors
    /// Returns all values with which the instance would not work.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let mut check = Checker::default();
        check.require(self.seeds.len() <= MAX_SEEDS, format_args!("seeds can have at most {MAX_SEEDS} addresses"));
        for (name, label) in [("zone", &self.zone), ("version", &self.version)] {
            check.require(label.len() <= MAX_LABEL_LEN, format_args!("{name} can have at most {MAX_LABEL_LEN} bytes"));
        }
        if let Err(error) = check_meta(&self.meta) {
            check.add(&error);
        }
        let intervals = [
            ("beat_interval", self.beat_interval),
            ("seed_interval", self.seed_interval),
            ("state.compare_interval", self.state.compare_interval),
            ("cache.request_timeout", self.cache.request_timeout),
            ("cache.failover_timeout", self.cache.failover_timeout),
        ];
        check.nonzero(intervals);
        check.require(
            self.loss_timeout >= self.beat_interval.saturating_mul(5),
            "loss_timeout must be at least 5 times beat_interval",
        );
        check.require(self.cache.max_requests > 0, "cache.max_requests must not be zero");
        check.require(self.cache.max_bytes >= 64 * 1024, "cache.max_bytes must be at least 64 KiB");
        check.finish()
    }

    /// Silence after which a member no longer counts as heard: two missed heartbeats.
    pub(crate) fn suspect_timeout(&self) -> Duration {
        self.beat_interval.saturating_mul(5).checked_div(2).unwrap_or_default()
    }

    /// Age at which news from a chain of neighbours no longer introduces a member.
    pub(crate) fn hearsay_timeout(&self) -> Duration {
        self.loss_timeout.checked_div(2).unwrap_or_default()
    }

    pub(crate) fn after_heartbeats(&self, from: Instant, heartbeats: u32) -> Instant {
        from.saturating_add(self.beat_interval.saturating_mul(heartbeats))
    }
}

/// The settings that members tell each other, because one value applies to all.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Sizing {
    pub(crate) max_members: usize,
    pub(crate) owners: usize,
}

impl Default for Sizing {
    fn default() -> Self {
        Self { max_members: MAX_MEMBERS, owners: DEFAULT_OWNERS }
    }
}

impl Sizing {
    pub(crate) fn validate(self, config: &Config) -> Result<Self, InvalidConfig> {
        let mut check = Checker::default();
        for (name, value, max) in [("max_members", self.max_members, MAX_VIEW), ("owners", self.owners, MAX_OWNERS)] {
            check.require((1..=max).contains(&value), format_args!("{name} must be between 1 and {max}"));
        }
        check.require(
            self.max_members <= MAX_MEMBERS || config.loss_timeout >= config.beat_interval.saturating_mul(10),
            format_args!("with max_members above {MAX_MEMBERS}, loss_timeout must be at least 10 times beat_interval"),
        );
        check.finish().map(|()| self)
    }
}

/// The metadata exceeds [`MAX_META_ENTRIES`] or [`MAX_META_LEN`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("`meta` can have at most {MAX_META_ENTRIES} entries and {MAX_META_LEN} bytes; {}", self.advice())]
#[non_exhaustive]
pub struct MetaTooLarge;

septa_core::error_hints!(MetaTooLarge {
    _ => "keep larger data in the state",
});

pub(crate) fn check_meta(meta: &BTreeMap<String, String>) -> Result<(), MetaTooLarge> {
    let len: usize = meta.keys().chain(meta.values()).map(String::len).sum();
    if meta.len() <= MAX_META_ENTRIES && len <= MAX_META_LEN { Ok(()) } else { Err(MetaTooLarge) }
}
