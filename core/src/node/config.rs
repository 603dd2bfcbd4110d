//! Limits of a node.

use alloc::collections::BTreeSet;
use core::time::Duration;

use super::{Backoff, BanConfig, BookLimits, RateLimits, ScoreConfig, paths::decisions::MIN_PROBE_TIMEOUT};
use crate::PeerId;
use crate::{InvalidConfig, validation::Checker};

/// Limits and delays of a [`Node`](super::Node).
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias = "ConnectionLimits")]
pub struct Config {
    /// Maximum number of connections, including those being made. Stops unknown peers from filling memory.
    /// [`reserved_connections`](Self::reserved_connections) are allowed beyond it. Default: 1024.
    pub max_connections: usize,
    /// Maximum number of inbound connections, out of `max_connections`. Keeps room for connections that this node
    /// makes, so that a flood from outside cannot cut it off.
    ///
    /// Once a newcomer has found no place, the node frees up to a tenth of the places. It closes connections that have
    /// been unused for [`trim_grace`](Self::trim_grace). If there are none, it closes those that then stay unused for a
    /// tenth of that, or at least 2 s. Their peers are not let in again for 4 s. Persistent and protected peers stay. A
    /// running call, gossip or an open stream of the application counts as use. A silent channel does not.
    ///
    /// Gossip counts because a subscriber would otherwise miss messages without a report. Default: 768.
    pub max_inbound: usize,
    /// Connections allowed beyond `max_connections` and `max_inbound`, for persistent and protected peers. Stops
    /// unknown peers that fill the node from locking out the peers that the application keeps. An inbound connection
    /// beyond the limits is admitted up to its handshake, which identifies the peer. For a kept peer, the most
    /// dispensable other connection is drained; any other peer is refused. Zero enforces the limits exactly. Without
    /// kept peers, there is no reserve. Default: 16.
    pub reserved_connections: usize,
    /// Maximum number of inbound connections that are not open yet. Stops a flood of connections that send nothing. At
    /// the limit, a new connection replaces the oldest one whose peer is not authenticated yet. A quarter of the places
    /// protect their handshakes from that for 5 s, so that a crowd on slow lines gets in. Default: 128.
    pub max_pending_inbound: usize,
    /// Share of one address (IPv4) or /64 network (IPv6) in `max_pending_inbound`. Stops a few networks from pushing
    /// out the connections of all others. A network can exceed its share while there is room, but then loses its
    /// connections first. Default: 16.
    pub max_pending_per_prefix: usize,
    /// Maximum number of connections from one address (IPv4) or /64 network (IPv6). Stops one machine from taking all
    /// slots. Default: 64.
    pub max_per_prefix: u32,
    /// Maximum number of networks that are counted separately for `max_per_prefix`, for each of three sizes. Bounds
    /// the table where the limit on connections does not. Beyond it, further addresses share the count of their /24
    /// (IPv6: /48), then of their /16 (/32), and then are not counted. Default: 4096.
    pub max_prefixes: usize,
    /// Maximum number of connections to one peer, including those being closed. There is more than one only until
    /// duplicates are resolved and the replaced ones have closed. Stops a peer from dialing again and again. Must
    /// leave room for a link that is cut repeatedly: with its backoff, an honest peer makes five connections in the
    /// 11 s for which a replaced one can stay. An own dial counts from the end of its handshake. Default: 8.
    pub max_per_peer: usize,
    /// Maximum number of addresses being resolved, dialed or upgraded at once, for all peers.
    ///
    /// Stops dials from using up sockets. Dials for the backlogs of peers that are not kept get half of the places.
    /// Default: 64.
    pub max_dials: usize,
    /// Maximum number of addresses being resolved, dialed or upgraded at once, for one peer.
    ///
    /// Stops one peer's addresses from taking all dials. Default: 4.
    pub max_dials_per_peer: usize,
    /// Longest time to resolve an address, and then to connect to it. A circuit gets twice as long.
    ///
    /// Stops a silent address or name server from holding a dial. Default: 10 s.
    pub dial_timeout: Duration,
    /// Time from the start of one attempt to the start of the next address of a peer (RFC 8305, connection attempt
    /// delay). A circuit waits twice as long. Default: 250 ms.
    pub dial_stagger: Duration,
    /// Time over which the addresses of 40 or more persistent peers are dialed. Stops all of them from reconnecting at
    /// the same moment when a network or a listener that they share returns. Of n peers, at most n x 100 ms /
    /// `dial_spread`, rounded up, are dialed in any 100 ms; with the default or more, that is at most 5 %. Zero
    /// disables it. Default: 4 s.
    pub dial_spread: Duration,
    /// Delays between dials, for peers without their own. Default: [`Backoff::default`].
    pub backoff: Backoff,
    /// Number of successive failures after which a transient peer is given up. A failure is a failed dial or a
    /// connection that did not last. Default: 10.
    pub transient_attempts: u32,
    /// How long neither side tries again after the application handshake has failed.
    ///
    /// Stops a peer from repeating a failing handshake in a loop. A ban does not shorten it. Default: 60 s.
    pub cooldown: Duration,
    /// Maximum number of remembered cooldowns of peers that are neither wanted nor connected. Stops a crowd of
    /// identities, each of which fails the handshake once, from filling memory. Beyond it, the cooldown that ends
    /// first is dropped. Default: 4096.
    pub max_cooling: usize,
    /// How long the end that does not decide which of two connections stays waits for the decision. Default: 10 s.
    pub settle_timeout: Duration,
    /// Rate limits of inbound transports. Default: [`RateLimits::inbound_connects`].
    pub connect_rates: RateLimits,
    /// Rate limits of handshakes that inbound peers complete. Default: [`RateLimits::handshakes`].
    pub handshake_rates: RateLimits,
    /// Decay and thresholds of the misbehaviour score. Default: [`ScoreConfig::default`].
    pub score: ScoreConfig,
    /// Duration of automatic bans and number of bans. Default: [`BanConfig::default`].
    pub bans: BanConfig,
    /// If set, every peer that is not on the list counts as banned. Default: none.
    #[doc(alias("ConnectionGater", "AllowedPeers"))]
    pub allow_list: Option<BTreeSet<PeerId>>,
    /// Limits of the address book. Default: [`BookLimits::default`].
    pub book: BookLimits,
    /// Number of open connections above which the node closes some: misbehaving peers, then idle connections, and the
    /// newest first. Peers that the application keeps are exempt, and so are running calls and open streams.
    ///
    /// If `max_inbound` is above it and both watermarks have their defaults, they rise by as much as that has.
    /// Default: 900.
    pub high_watermark: usize,
    /// Number of open connections at which it stops closing them. Default: 700.
    pub low_watermark: usize,
    /// Age below which a connection is not closed for the watermark. Default: 20 s.
    pub trim_grace: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            max_connections: 1024,
            max_inbound: 768,
            reserved_connections: 16,
            max_pending_inbound: 128,
            max_pending_per_prefix: 16,
            max_per_prefix: 64,
            max_prefixes: 4096,
            max_per_peer: 8,
            max_dials: 64,
            max_dials_per_peer: 4,
            dial_timeout: Duration::from_secs(10),
            dial_stagger: Duration::from_millis(250),
            dial_spread: Duration::from_secs(4),
            backoff: Backoff::default(),
            transient_attempts: 10,
            cooldown: Duration::from_secs(60),
            max_cooling: 4096,
            settle_timeout: Duration::from_secs(10),
            connect_rates: RateLimits::inbound_connects(),
            handshake_rates: RateLimits::handshakes(),
            score: ScoreConfig::default(),
            bans: BanConfig::default(),
            allow_list: None,
            book: BookLimits::default(),
            high_watermark: 900,
            low_watermark: 700,
            trim_grace: Duration::from_secs(20),
        }
    }
}

impl Config {
    /// Returns the default limits, with room for a cluster of up to `max_members` members.
    ///
    /// The members can share an IP address, and can all dial at once. The defaults suffice for 64 members. Above that,
    /// the limits on connections and the watermarks grow by `max_members`, and `max_dials` by half as much. One network
    /// then gets half of the pending connections and of the overall rates, so it still cannot lock the others out.
    pub fn for_cluster(max_members: usize) -> Self {
        let mut config = Self::default();
        let members = u32::try_from(max_members).unwrap_or(u32::MAX);
        if members <= config.max_per_prefix {
            return config;
        }

        config.max_connections = config.max_connections.saturating_add(max_members);
        config.max_inbound = config.max_inbound.saturating_add(max_members);
        config.high_watermark = config.high_watermark.saturating_add(max_members);
        config.low_watermark = config.low_watermark.saturating_add(max_members);
        config.max_per_prefix = config.max_per_prefix.saturating_add(members);
        config.max_dials = config.max_dials.saturating_add(max_members / 2);

        config.max_pending_per_prefix = config.max_pending_inbound / 2;
        for rates in [&mut config.connect_rates, &mut config.handshake_rates] {
            rates.prefix.burst = rates.overall.burst / 2;
            rates.prefix.interval = rates.overall.interval.saturating_mul(2);
        }
        config
    }

    /// Checks every value and reports all errors at once.
    ///
    /// # Errors
    /// Returns the values with which the node would not work.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let mut check = Checker::default();
        check.nonzero([
            ("max_connections", self.max_connections),
            ("max_pending_inbound", self.max_pending_inbound),
            ("max_pending_per_prefix", self.max_pending_per_prefix),
            ("max_dials", self.max_dials),
            ("max_dials_per_peer", self.max_dials_per_peer),
            ("max_cooling", self.max_cooling),
            ("max_prefixes", self.max_prefixes),
        ]);
        check.nonzero([("max_per_prefix", self.max_per_prefix)]);
        check.nonzero([
            ("dial_timeout", self.dial_timeout),
            ("settle_timeout", self.settle_timeout),
            ("cooldown", self.cooldown),
        ]);
        check.ordered("max_inbound", "max_connections", self.max_inbound <= self.max_connections);
        check.ordered("high_watermark", "max_connections", self.high_watermark <= self.max_connections);
        check.ordered("low_watermark", "high_watermark", self.low_watermark <= self.high_watermark);
        check.ordered("2", "max_per_peer", self.max_per_peer >= 2);
        // Otherwise a connection would be closed while the deciding peer still waits for a sign of life.
        check.ordered("1 s", "settle_timeout", MIN_PROBE_TIMEOUT <= self.settle_timeout);
        check.nonzero([("transient_attempts", self.transient_attempts)]);
        for part in [
            self.backoff.validate(),
            self.book.validate(),
            self.connect_rates.validate(),
            self.handshake_rates.validate(),
            self.score.validate(),
            self.bans.validate(),
        ] {
            check.include(part);
        }
        check.finish()
    }
}
