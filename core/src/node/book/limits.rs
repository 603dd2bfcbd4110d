//! Limits of a [`Book`](super::Book), and the cost of its entries.

use crate::{InvalidConfig, multiaddr, validation::Checker};

/// Bytes that a peer without addresses or metadata counts towards [`BookLimits::max_bytes`].
pub const PEER_COST: usize = 256;
/// Bytes that an address counts in addition to its length.
pub const ADDR_COST: usize = 64;
/// Bytes that a metadata entry counts in addition to its length.
pub const METADATA_COST: usize = 64;

/// Limits of a [`Book`](super::Book). The book never exceeds them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BookLimits {
    /// Maximum number of peers. Stops attackers from filling memory with identities, which cost nothing to create.
    /// Default: 100,000.
    pub max_peers: usize,
    /// Maximum number of addresses per peer. Stops a peer from making the node dial thousands of unrelated hosts.
    /// Default: 16.
    pub max_addrs: usize,
    /// Maximum number of bytes in the metadata keys and values of one peer. Bounds an application that stores data
    /// supplied by peers. Default: 4 KiB.
    pub max_metadata_bytes: usize,
    /// Maximum number of metadata keys per peer. Bounds the overhead of many tiny entries. Default: 64.
    pub max_metadata_keys: usize,
    /// Maximum size of the whole book, in bytes. Counts addresses and metadata, plus [`PEER_COST`], [`ADDR_COST`] and
    /// [`METADATA_COST`] for each entry. Stops many peers that each stay within their limits from filling memory and
    /// disk together. Default: 64 MiB.
    pub max_bytes: usize,
}

impl Default for BookLimits {
    fn default() -> Self {
        Self {
            max_peers: 100_000,
            max_addrs: 16,
            max_metadata_bytes: 4096,
            max_metadata_keys: 64,
            max_bytes: 64 * 1024 * 1024,
        }
    }
}

impl BookLimits {
    /// Checks every value and reports all errors at once.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let mut check = Checker::default();
        check.nonzero([("book.max_peers", self.max_peers), ("book.max_addrs", self.max_addrs)]);
        check.ordered("the maximum size of one peer", "book.max_bytes", self.largest_peer() <= self.max_bytes);
        check.finish()
    }

    /// The cost of a peer that reaches all its limits.
    pub(super) fn largest_peer(&self) -> usize {
        let addrs = self.max_addrs.saturating_mul(ADDR_COST.saturating_add(multiaddr::MAX_LEN));
        let metadata = self.max_metadata_keys.saturating_mul(METADATA_COST).saturating_add(self.max_metadata_bytes);
        PEER_COST.saturating_add(addrs).saturating_add(metadata)
    }
}
