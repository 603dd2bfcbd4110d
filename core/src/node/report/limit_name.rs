//! The names of a node's limits.

use core::fmt;

/// A limit of this node. The limits that refuse one peer or one network are reported with each refusal instead.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum LimitName {
    /// [`Config::max_connections`](crate::node::Config::max_connections): further connections are refused.
    Connections,
    /// [`Config::max_inbound`](crate::node::Config::max_inbound): further inbound connections are refused.
    Inbound,
    /// [`Config::max_pending_inbound`](crate::node::Config::max_pending_inbound): a new connection replaces one whose peer
    /// is not authenticated yet.
    PendingInbound,
    /// [`Config::max_dials`](crate::node::Config::max_dials): further addresses are queued.
    Dials,
    /// [`Config::max_cooling`](crate::node::Config::max_cooling): the oldest cooldowns end early.
    Cooling,
    /// [`BookLimits::max_peers`](crate::node::BookLimits::max_peers): further peers are refused, as none can be evicted.
    BookPeers,
    /// [`BookLimits::max_bytes`](crate::node::BookLimits::max_bytes): further peers and data are refused, as no peer can be
    /// evicted.
    BookBytes,
    /// [`BanConfig::max_entries`](crate::node::BanConfig::max_entries): bans end early, or further ones are refused.
    Bans,
    /// [`max_streams`](crate::connection::YamuxConfig::max_streams) of one connection: an `open` has waited 10 s for a
    /// stream to end, and waits on.
    Streams,
}

impl LimitName {
    /// The limits of the whole node.
    pub(super) const ALL: [Self; 8] = [
        Self::Connections,
        Self::Inbound,
        Self::PendingInbound,
        Self::Dials,
        Self::Cooling,
        Self::BookPeers,
        Self::BookBytes,
        Self::Bans,
    ];

    /// The name of the option that sets the limit, as in [`Config`](crate::node::Config).
    pub fn option(self) -> &'static str {
        match self {
            Self::Connections => "max_connections",
            Self::Inbound => "max_inbound",
            Self::PendingInbound => "max_pending_inbound",
            Self::Dials => "max_dials",
            Self::Cooling => "max_cooling",
            Self::BookPeers => "book.max_peers",
            Self::BookBytes => "book.max_bytes",
            Self::Bans => "bans.max_entries",
            Self::Streams => "yamux.max_streams",
        }
    }
}

impl fmt::Display for LimitName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.option())
    }
}

/// A limit of which 80 % or more is used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct LimitNear {
    /// The limit.
    pub name: LimitName,
    /// Current usage.
    pub used: usize,
    /// The configured maximum.
    pub limit: usize,
}

impl LimitNear {
    /// Whether 80 % or more is used.
    pub(super) fn is_near(&self) -> bool {
        self.used.saturating_mul(5) >= self.limit.saturating_mul(4)
    }
}
