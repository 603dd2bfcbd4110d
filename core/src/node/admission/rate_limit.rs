//! Rate limits per network and across all networks.

use core::{net::IpAddr, time::Duration};

use super::{prefix::SIZES, token_bucket::TokenBucket};
use crate::{
    Instant, InvalidConfig, Multiaddr,
    collections::{OrdMap, OrdSet},
    node::{Prefix, Rate, Scope},
    validation::Checker,
};

/// Number of full buckets that each check drops. A check adds at most one, so dropping two shrinks the table.
const DROPPED_EACH_CHECK: usize = 2;

/// Rate limits for inbound connections or handshakes, per network and overall.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RateLimits {
    /// Rate for each network, meaning an IPv4 address or an IPv6 /64. Stops one host from using up the overall rate. A
    /// low rate also refuses honest peers that share an address. Unless one of the two rates is below its default,
    /// programs on this machine have a bucket of their own with the overall rate instead. Default: set by the
    /// constructor.
    pub prefix: Rate,
    /// Rate for all networks together. Stops a flood from many hosts from using up the CPU. A low rate slows down mass
    /// reconnects. Default: set by the constructor.
    pub overall: Rate,
    /// Maximum number of networks tracked for each of three prefix lengths. Stops a flood from many addresses from
    /// filling memory. Further addresses share the bucket of their /24 (IPv6: /48), then of their /16 (/32). After that
    /// only the overall rate applies, because refusing them would let the flood lock out all other peers. Default:
    /// 4096.
    pub max_prefixes: usize,
}

impl RateLimits {
    /// Returns the default limits for inbound connections.
    ///
    /// Each network gets 4 per second with a burst of 32. The overall rate is 500 per second with a burst of 512.
    pub const fn inbound_connects() -> Self {
        Self {
            prefix: Rate { burst: 32, interval: Duration::from_millis(250) },
            overall: Rate { burst: 512, interval: Duration::from_millis(2) },
            max_prefixes: 4096,
        }
    }

    /// Returns the default limits for handshakes, which cost public-key operations.
    ///
    /// Each network gets 2 per second with a burst of 16. The overall rate is 250 per second with a burst of 256.
    pub const fn handshakes() -> Self {
        Self {
            prefix: Rate { burst: 16, interval: Duration::from_millis(500) },
            overall: Rate { burst: 256, interval: Duration::from_millis(4) },
            max_prefixes: 4096,
        }
    }

    /// Checks every value and reports all errors at once.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let mut check = Checker::default();
        self.prefix.validate_into(&mut check, "prefix.burst", "prefix.interval");
        self.overall.validate_into(&mut check, "overall.burst", "overall.interval");
        check.nonzero([("max_prefixes", self.max_prefixes)]);
        check.finish()
    }
}

/// The rate limit that an address exceeded.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Limited {
    /// The limit for its network.
    #[error("rate limit exceeded for {0}")]
    Prefix(Prefix),
    /// The overall limit.
    #[error("overall rate limit exceeded")]
    Overall,
}

/// Applies [`RateLimits`]. A successful check takes one token from the network's bucket and one from the overall
/// bucket. A failed check takes none.
///
/// A full bucket is equivalent to a new one, so it can be dropped. Each check costs O(log `max_prefixes`).
#[derive(Debug)]
pub(crate) struct RateLimiter {
    limits: RateLimits,
    overall: TokenBucket,
    tables: [Buckets; SIZES.len()],
    /// When the bucket of the programs on this machine is full again.
    local_full_at: Instant,
    latest: Instant,
}

impl RateLimiter {
    pub(crate) fn new(limits: RateLimits) -> Self {
        let tables = Default::default();
        Self {
            limits,
            overall: TokenBucket::new(limits.overall),
            tables,
            local_full_at: Instant::EPOCH,
            latest: Instant::EPOCH,
        }
    }

    /// Takes tokens for `ip` if both limits allow it. Without an IP, only the overall limit applies.
    pub(crate) fn check(&mut self, now: Instant, ip: impl Into<Option<IpAddr>>) -> Result<(), Limited> {
        self.latest = self.latest.max(now);
        let now = self.latest;
        for table in &mut self.tables {
            table.drop_full(now, DROPPED_EACH_CHECK);
        }
        let bucket = ip.into().and_then(|ip| bucket_of(&mut self.tables, ip, self.limits.max_prefixes));
        let Some((prefix, table)) = bucket else {
            return if self.overall.try_take(now) { Ok(()) } else { Err(Limited::Overall) };
        };
        let before = table.full_at.get(&prefix).copied();
        let full_at = self.limits.prefix.take(before.unwrap_or(now), now).ok_or(Limited::Prefix(prefix))?;
        if !self.overall.try_take(now) {
            return Err(Limited::Overall);
        }
        table.set(prefix, before, full_at);
        Ok(())
    }

    /// Takes a token for a program on this machine, such as a client in a shell loop.
    ///
    /// A local proxy of plain TCP looks the same. The separate bucket limits its clients, and stops them from using up
    /// the rate of other networks.
    pub(crate) fn check_local(&mut self, now: Instant) -> Result<(), Limited> {
        self.latest = self.latest.max(now);
        self.local_full_at = self.limits.overall.take(self.local_full_at, self.latest).ok_or(Limited::Overall)?;
        Ok(())
    }

    /// Whether [`check_local`](Self::check_local) applies to `remote`. A rate below its default holds for every address.
    pub(crate) fn is_local(&self, remote: &Multiaddr, defaults: RateLimits) -> bool {
        let is_lower = |rate: Rate, default: Rate| rate.burst < default.burst || rate.interval > default.interval;
        Scope::of(remote) == Some(Scope::Machine)
            && !is_lower(self.limits.prefix, defaults.prefix)
            && !is_lower(self.limits.overall, defaults.overall)
    }

    /// Drops all full buckets, at O(log n) each. Meant for idle periods.
    pub(crate) fn drop_full(&mut self, now: Instant) {
        self.latest = self.latest.max(now);
        for table in &mut self.tables {
            table.drop_full(self.latest, usize::MAX);
        }
    }

    /// Number of per-network buckets.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.tables.iter().fold(0, |sum, table| sum.saturating_add(table.full_at.len()))
    }
}

/// Returns the longest prefix of `ip` that has a bucket or room for one.
fn bucket_of(tables: &mut [Buckets; SIZES.len()], ip: IpAddr, max: usize) -> Option<(Prefix, &mut Buckets)> {
    let host = Prefix::host(ip);
    tables.iter_mut().zip(SIZES).find_map(|(table, size)| {
        let prefix = host.of_size(size);
        (table.full_at.len() < max || table.full_at.contains_key(&prefix)).then_some((prefix, table))
    })
}

/// The buckets for one prefix length, indexed by network and by the time at which they are full again.
#[derive(Debug, Default)]
struct Buckets {
    full_at: OrdMap<Prefix, Instant>,
    by_full_at: OrdSet<(Instant, Prefix)>,
}

impl Buckets {
    fn set(&mut self, prefix: Prefix, before: Option<Instant>, full_at: Instant) {
        if let Some(before) = before {
            self.by_full_at.remove(&(before, prefix));
        }
        self.full_at.insert(prefix, full_at);
        self.by_full_at.insert((full_at, prefix));
    }

    fn drop_full(&mut self, now: Instant, most: usize) {
        for _ in 0..most {
            let Some(&(full_at, prefix)) = self.by_full_at.first().filter(|(full_at, _)| *full_at <= now) else {
                return;
            };
            self.by_full_at.remove(&(full_at, prefix));
            self.full_at.remove(&prefix);
        }
    }
}
