//! Enforces [`InboundLimits`]. Every inbound request, exchange and dialogue of a machine with limits passes here.

#[cfg(test)]
mod tests;

use core::time::Duration;

use super::{demand::Demand, schedule::Deadlines};
use crate::{
    Instant, PeerId,
    connection::codes::stream::{RATE_LIMITED, RESOURCE_LIMIT},
    machine::{InboundLimits, Transport, Wish},
    metrics::Tally,
    node::{Misbehaviour, Rate},
};

/// Longest delay of a request that comes too early. It bounds the requests that a peer has beyond its rate.
pub(super) const MAX_DELAY: Duration = Duration::from_millis(100);
/// Time between two reports of a peer. Refusals that end within it are not reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Time between two measurements of the lag, while requests arrive.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of peers in each table. Stops a flood of identities from filling memory. At the limit, the entry that
/// would expire first is dropped.
pub(super) const MAX_PEERS: usize = 4096;

/// Makes a request wait in place of a refusal. Returns false if it cannot.
pub(super) type Wait<'a> = &'a dyn Fn(&mut dyn Transport) -> bool;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    Admit,
    /// Admit it, but take nothing more from its stream until then.
    Delay(Instant),
    Refuse(Excess),
}

/// Why a request is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Excess {
    /// The peer's own rate.
    Rate,
    /// The total rate, or the lag.
    Load,
}

impl Excess {
    /// The code with which the request's stream is reset.
    pub(crate) fn code(self) -> u32 {
        if self == Self::Rate { RATE_LIMITED } else { RESOURCE_LIMIT }
    }

    /// The reason that is sent on a stream that requests share. It is part of the wire format.
    pub(crate) fn reason(self) -> &'static str {
        if self == Self::Rate { "too many requests" } else { "overloaded" }
    }
}

#[derive(Default)]
pub(super) struct Admission {
    /// When each peer's bucket is full again. A full one needs no entry.
    buckets: Deadlines<PeerId>,
    total_full_at: Option<Instant>,
    /// Set once a request has counted against the total rate.
    demand: Option<Demand>,
    /// Peers that were refused lately. Each stays for two intervals from its first refusal or its last report.
    offenders: Deadlines<PeerId>,
    /// A deadline that exists only to see how late it is handled.
    pub(super) probe: Option<Instant>,
    /// The latest lag, and until when it counts as current.
    lag: Option<(Duration, Instant)>,
    pub(super) limited: Tally,
}

impl Admission {
    /// Comes first in each round.
    pub(super) fn measure_lag(&mut self, now: Instant) {
        if let Some(due) = self.probe.take_if(|due| *due <= now) {
            self.lag = Some((now.saturating_duration_since(due), now.saturating_add(PROBE_INTERVAL)));
        }
    }

    /// Decides on a request, by limits that are [resolved](InboundLimits::resolve).
    ///
    /// `None` if it was not admitted and `wait` has returned true. It must then be offered again.
    pub(super) fn admit_or_wait(
        &mut self,
        now: Instant,
        limits: InboundLimits,
        peer: PeerId,
        transport: &mut dyn Transport,
        wait: Wait<'_>,
    ) -> Option<Verdict> {
        let mut report = None;
        let verdict = self.admit(now, limits, peer, |wish| report = Some(wish.clone()));
        if matches!(verdict, Verdict::Refuse(_)) && limits.waits && wait(transport) {
            return None;
        }

        if let Some(report) = report {
            transport.grant(now, &report);
        }
        Some(verdict)
    }

    /// Decides on a request that cannot wait.
    pub(super) fn admit(
        &mut self,
        now: Instant,
        limits: InboundLimits,
        peer: PeerId,
        report: impl FnOnce(&Wish),
    ) -> Verdict {
        // The peer's tokens go first, so that a flood counts against it even while the node refuses everyone.
        let Some(delay) = self.take_own(now, limits.per_peer, peer) else {
            if limits.reports && self.is_persistent(now, peer) {
                report(&Wish::ReportAs(peer, Misbehaviour::TooManyRequests));
            }
            self.limited.count("peer_rate");
            return Verdict::Refuse(Excess::Rate);
        };
        let (verdict, label) = if limits.max_lag.is_some_and(|max| self.lags(now, max)) {
            (Verdict::Refuse(Excess::Load), "lag")
        } else if limits.total.is_some_and(|total| !self.take_total(now, total, peer)) {
            (Verdict::Refuse(Excess::Load), "total_rate")
        } else if delay.is_zero() {
            return Verdict::Admit;
        } else {
            (Verdict::Delay(now.saturating_add(delay)), "delayed")
        };
        self.limited.count(label);
        verdict
    }

    /// Takes a token of the peer, if need be in advance. Returns the time until it is due.
    fn take_own(&mut self, now: Instant, rate: Option<Rate>, peer: PeerId) -> Option<Duration> {
        let Some(rate) = rate else { return Some(Duration::ZERO) };
        let full_at = self.buckets.get(peer).map_or(now, |full_at| full_at.max(now)).saturating_add(rate.interval);
        let used = full_at.saturating_duration_since(now);
        let delay = Some(used.saturating_sub(rate.fill_time())).filter(|delay| *delay <= MAX_DELAY)?;
        remember(&mut self.buckets, now, peer, full_at);
        Some(delay)
    }

    /// Takes a token of the total rate. The last half of its burst is only for peers within their share.
    fn take_total(&mut self, now: Instant, rate: Rate, peer: PeerId) -> bool {
        self.demand.take_if(|demand| demand.rate() != rate);
        let is_within_share = self.demand.get_or_insert_with(|| Demand::new(now, rate)).count(now, peer);
        let rate = if is_within_share { rate } else { Rate { burst: rate.burst.div_ceil(2), ..rate } };
        let taken = rate.take(self.total_full_at.unwrap_or(now), now);
        self.total_full_at = taken.or(self.total_full_at);
        taken.is_some()
    }

    fn lags(&mut self, now: Instant, max: Duration) -> bool {
        self.probe.get_or_insert(now.saturating_add(PROBE_INTERVAL));
        self.lag.is_some_and(|(lag, until)| lag >= max && now <= until)
    }

    /// Notes a refusal. True if the peer was also refused one to two intervals ago, and not reported since.
    fn is_persistent(&mut self, now: Instant, peer: PeerId) -> bool {
        let left = self.offenders.get(peer).filter(|end| now < *end).map(|end| end.saturating_duration_since(now));
        if left.is_none_or(|left| left <= REPORT_INTERVAL) {
            remember(&mut self.offenders, now, peer, now.saturating_add(REPORT_INTERVAL.saturating_mul(2)));
            return left.is_some();
        }
        false
    }
}

fn remember(table: &mut Deadlines<PeerId>, now: Instant, peer: PeerId, until: Instant) {
    table.stop(peer);
    while table.pop_due(if table.len() < MAX_PEERS { now } else { Instant::NEVER }).is_some() {}
    table.set(peer, until);
}
