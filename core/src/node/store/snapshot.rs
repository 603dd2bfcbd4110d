//! A node's persistent state, as plain data for storage and display.
//!
//! These types are owned copies and cannot change the node. They use wall-clock time, because monotonic time means
//! nothing after a restart. With the `serde` feature they can be serialized: peers, addresses and networks as strings,
//! metadata as base64url. Unknown fields are ignored.

use alloc::{collections::BTreeMap, string::String, vec::Vec};
use core::cmp::Ordering;

use crate::{
    Multiaddr, PeerId,
    node::{BanRecord, Intent, WallTime},
};

/// A node's persistent state. The storage layer must add its own format version.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Snapshot {
    /// The address book, ordered by peer id.
    pub peers: Vec<KnownPeer>,
    /// Bans in force, and expired bans whose offences still count.
    #[cfg_attr(feature = "serde", serde(default))]
    pub bans: Vec<BanRecord>,
}

/// A peer in the address book.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct KnownPeer {
    /// The peer's id.
    pub peer: PeerId,
    /// The peer's addresses in dial order, best first.
    #[cfg_attr(feature = "serde", serde(default))]
    pub addrs: Vec<KnownAddr>,
    /// The application's metadata. Values are never empty.
    #[cfg_attr(feature = "serde", serde(default, with = "crate::node::store::text::metadata"))]
    pub metadata: BTreeMap<String, Vec<u8>>,
    /// Whether the peer is protected from eviction.
    #[cfg_attr(feature = "serde", serde(default))]
    pub protected: bool,
    /// The application's intent for the peer.
    #[cfg_attr(feature = "serde", serde(default))]
    pub intent: Intent,
    /// When the peer was last seen, or else when it was added. A node updates this when a connection opens.
    pub last_seen: WallTime,
}

/// One address of a peer.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct KnownAddr {
    /// The address, without the peer's `/p2p` suffix.
    pub addr: Multiaddr,
    /// The source of the address.
    pub provenance: Provenance,
    /// When the peer was last reached at this address.
    #[cfg_attr(feature = "serde", serde(default))]
    pub last_success: Option<WallTime>,
    /// Number of failed dials since the last success.
    #[cfg_attr(feature = "serde", serde(default))]
    pub failures: u32,
}

/// The source of an address.
///
/// Ordered from least to most trusted: `Inbound`, `Exchange`, `Local`, `Identify`, `PeerRecord`, `Manual`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum Provenance {
    /// The source address of an inbound connection. The peer rarely listens on that port.
    Inbound,
    /// An unsigned claim, made by the peer in identify or by answering at the address.
    Identify,
    /// A peer record that the peer signed.
    PeerRecord,
    /// The application or its user.
    Manual,
    // New variants go last, because binary formats store the position.
    /// Another peer.
    Exchange,
    /// This node's own discovery, such as an unsigned mDNS packet.
    Local,
}

impl Provenance {
    fn trust(self) -> u8 {
        match self {
            Self::Inbound => 0,
            Self::Exchange => 1,
            Self::Local => 2,
            Self::Identify => 3,
            Self::PeerRecord => 4,
            Self::Manual => 5,
        }
    }
}

impl Ord for Provenance {
    fn cmp(&self, other: &Self) -> Ordering {
        self.trust().cmp(&other.trust())
    }
}

impl PartialOrd for Provenance {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
