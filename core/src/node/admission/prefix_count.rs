//! Connection counts by network.

use core::net::IpAddr;

use super::prefix::SIZES;
use crate::{collections::OrdMap, node::Prefix};

/// A network has reached its connection limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{prefix} already has {limit} connections")]
pub struct PrefixFull {
    /// The network.
    pub prefix: Prefix,
    /// The configured maximum.
    pub limit: u32,
}

/// Counts live connections by network: an IPv4 address or an IPv6 /64.
///
/// A network without connections has no entry. The table for each prefix length is bounded. When one is full, further
/// networks share the count of their /24 (IPv6: /48), then of their /16 (/32). After that they are not counted, because
/// refusing them would let an attacker with many addresses lock out all other peers.
///
/// The table that counts a connection depends on which had room at the time, so a network can reach the limit once in
/// each. Every operation costs O(log n) in the number of networks.
#[derive(Debug, Default)]
pub(crate) struct PrefixCounts {
    counts: [OrdMap<Prefix, u32>; SIZES.len()],
}

impl PrefixCounts {
    /// Counts a connection from `ip` and returns the network to [`remove`](Self::remove) when it closes.
    ///
    /// Returns `None` without counting if every table already holds `max` other networks. Fails and changes nothing if
    /// the network already has `limit` connections.
    pub(crate) fn try_add(&mut self, ip: IpAddr, limit: u32, max: usize) -> Result<Option<Prefix>, PrefixFull> {
        let host = Prefix::host(ip);
        for (counts, size) in self.counts.iter_mut().zip(SIZES) {
            let prefix = host.of_size(size);
            let count = counts.get(&prefix).copied().unwrap_or(0);
            if count >= limit {
                return Err(PrefixFull { prefix, limit });
            }
            if count > 0 || counts.len() < max {
                counts.insert(prefix, count.saturating_add(1));
                return Ok(Some(prefix));
            }
        }
        Ok(None)
    }

    /// Uncounts one connection from `prefix`. Does nothing if the network has none.
    pub(crate) fn remove(&mut self, prefix: Prefix) {
        let Some(counts) = self.counts.iter_mut().find(|counts| counts.contains_key(&prefix)) else { return };
        let Some(count) = counts.get_mut(&prefix) else { return };
        *count = count.saturating_sub(1);
        if *count == 0 {
            counts.remove(&prefix);
        }
    }

    /// Number of connections from `prefix`.
    #[cfg(test)]
    pub(crate) fn get(&self, prefix: Prefix) -> u32 {
        self.counts.iter().find_map(|counts| counts.get(&prefix)).copied().unwrap_or(0)
    }

    /// Number of networks with connections.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.counts.iter().map(OrdMap::len).sum()
    }
}
