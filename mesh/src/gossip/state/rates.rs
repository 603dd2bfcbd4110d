//! The rates of one topic, and their buckets.

use septa_core::{Instant, node::Rate};

use super::recent::Recent;

/// Maximum number of forwarders, and of authors, with a bucket on one topic. Stops invented identities from filling
/// memory. At the limit, the half that was silent longest gets full buckets, as a new identity would.
pub(crate) const MAX_BUCKETS: usize = 4096;

/// One token bucket for each identity, by its hash. It outlasts a connection, so reconnecting does not refill it.
pub(crate) struct Buckets {
    pub(crate) rate: Rate,
    full_at: Recent<u64, Option<Instant>>,
}

impl Buckets {
    pub(crate) fn new(rate: Rate) -> Self {
        Self { rate, full_at: Recent::new(MAX_BUCKETS) }
    }

    pub(crate) fn len(&self) -> usize {
        self.full_at.len()
    }

    /// Whether `who` has a token. With `only_half`, the second half of the burst does not count.
    pub(crate) fn has_token(&self, now: Instant, who: u64, only_half: bool) -> bool {
        let rate = if only_half { half(self.rate) } else { self.rate };
        rate.take(self.full_at.get(&who).copied().flatten().unwrap_or(now), now).is_some()
    }

    pub(crate) fn take(&mut self, now: Instant, who: u64) {
        let full_at = self.full_at.touch(who);
        *full_at = self.rate.take(full_at.unwrap_or(now), now).or(*full_at);
    }
}

#[derive(Default)]
pub(crate) struct Rates {
    pub(crate) forwarders: Option<Buckets>,
    pub(crate) authors: Option<Buckets>,
    /// When this node's own bucket is full again.
    own_full_at: Option<Instant>,
}

impl Rates {
    pub(crate) fn new(forwarder: Option<Rate>, author: Option<Rate>) -> Self {
        Self { forwarders: forwarder.map(Buckets::new), authors: author.map(Buckets::new), own_full_at: None }
    }

    pub(crate) fn len(&self) -> usize {
        self.forwarders.iter().chain(&self.authors).map(Buckets::len).sum()
    }

    /// The rate of this node's own messages. Delays bunch them up, so it leaves the receivers half of their burst.
    fn own(&self) -> Option<Rate> {
        self.authors.as_ref().map(|authors| half(authors.rate))
    }

    /// Returns when this node can publish again, if it cannot now.
    pub(crate) fn own_pause(&self, now: Instant) -> Option<Instant> {
        let (rate, full_at) = self.own().zip(self.own_full_at)?;
        let others = rate.interval.saturating_mul(rate.burst.saturating_sub(1));
        let pause = full_at.saturating_duration_since(now).saturating_sub(others);
        (!pause.is_zero()).then(|| now.saturating_add(pause))
    }

    pub(crate) fn take_own(&mut self, now: Instant) {
        self.own_full_at = self.own().and_then(|rate| rate.take(self.own_full_at.unwrap_or(now), now));
    }
}

fn half(rate: Rate) -> Rate {
    Rate { burst: rate.burst.div_ceil(2), ..rate }
}
