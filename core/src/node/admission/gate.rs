//! Rates and counts of inbound connections by network.

use core::net::IpAddr;

use super::{prefix_count::PrefixCounts, rate_limit::RateLimiter};
use crate::{
    Instant, Multiaddr,
    connection::DenyReason,
    node::{Config, Prefix, RateLimits, Scope, leading_ip},
};

/// Applies the limits that depend on where a connection comes from.
#[derive(Debug)]
pub(crate) struct Gate {
    connects: RateLimiter,
    handshakes: RateLimiter,
    prefixes: PrefixCounts,
}

impl Gate {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            connects: RateLimiter::new(config.connect_rates),
            handshakes: RateLimiter::new(config.handshake_rates),
            prefixes: PrefixCounts::default(),
        }
    }

    /// Whether `remote` is a program on this machine to which only the overall rate of connections applies.
    pub(super) fn is_local(&self, remote: &Multiaddr) -> bool {
        self.connects.is_local(remote, RateLimits::inbound_connects())
    }

    /// Counts an accepted transport against the rates of connections.
    pub(super) fn check_connect(&mut self, now: Instant, remote: &Multiaddr, is_local: bool) -> Result<(), DenyReason> {
        check(&mut self.connects, now, remote, is_local)
    }

    /// Counts an authenticated peer against the rates of handshakes. Through a front door, only the overall one applies.
    pub(super) fn check_handshake(
        &mut self,
        now: Instant,
        remote: &Multiaddr,
        scope: Option<Scope>,
        is_front_door: bool,
    ) -> Result<(), DenyReason> {
        let is_local = scope == Some(Scope::Machine) && self.handshakes.is_local(remote, RateLimits::handshakes());
        check(&mut self.handshakes, now, remote, is_local || is_front_door)
    }

    /// Counts a connection in the network of `ip`, and returns that network.
    pub(crate) fn enter(&mut self, ip: IpAddr, config: &Config) -> Result<Option<Prefix>, DenyReason> {
        self.prefixes.try_add(ip, config.max_per_prefix, config.max_prefixes).map_err(|_| DenyReason::Limit)
    }

    /// Undoes [`enter`](Self::enter).
    pub(crate) fn leave(&mut self, prefix: Prefix) {
        self.prefixes.remove(prefix);
    }

    /// Drops the buckets that have refilled.
    pub(crate) fn forget_rates(&mut self, now: Instant) {
        self.connects.drop_full(now);
        self.handshakes.drop_full(now);
    }

    #[cfg(test)]
    pub(crate) fn entries(&self) -> usize {
        [self.connects.len(), self.handshakes.len(), self.prefixes.len()].iter().sum()
    }

    #[cfg(test)]
    pub(crate) fn prefixes(&self) -> &PrefixCounts {
        &self.prefixes
    }
}

fn check(limiter: &mut RateLimiter, now: Instant, remote: &Multiaddr, is_local: bool) -> Result<(), DenyReason> {
    let verdict = if is_local { limiter.check_local(now) } else { limiter.check(now, leading_ip(remote)) };
    verdict.map_err(|_| DenyReason::RateLimited)
}
