//! Limits on how fast peers can ask.

use core::time::Duration;

use crate::{connection::Priority, node::Rate};

/// The lag of the event loop from which requests of [`Priority::Low`] are refused, unless another is set.
const LOW_PRIORITY_LAG: Duration = Duration::from_millis(100);

/// Limits on the requests, exchanges or dialogues that peers begin with one machine.
///
/// A request that comes up to 100 ms too early for its peer's rate is delayed, so a peer that waits for its responses
/// is only slowed down. Further ones are refused. A peer that is refused for a whole second is
/// [reported](crate::node::Misbehaviour::TooManyRequests), and with the default scores ten reports ban it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(alias("rate limit", "RateLimit", "load shedding"))]
pub struct InboundLimits {
    pub(super) per_peer: Option<Rate>,
    pub(super) total: Option<Rate>,
    pub(super) max_lag: Option<Duration>,
    pub(super) reports: bool,
    pub(super) waits: bool,
}

impl Default for InboundLimits {
    fn default() -> Self {
        Self { per_peer: None, total: None, max_lag: None, reports: true, waits: false }
    }
}

impl InboundLimits {
    /// Sets the rate of each peer. Stops one peer from occupying the machine.
    ///
    /// Without it, a peer can use the whole [`total`](Self::total). Default: none.
    #[must_use]
    pub fn per_peer(self, rate: Rate) -> Self {
        Self { per_peer: Some(rate), ..self }
    }

    /// Sets the rate of all peers together. Stops a crowd from occupying the machine.
    ///
    /// Half of the burst is reserved for peers that are at most eight requests ahead of an equal share of the rate, so
    /// that a flood or a crowd does not lock them out. A refusal for this rate never counts against a peer.
    /// Default: none.
    #[must_use]
    pub fn total(self, rate: Rate) -> Self {
        Self { total: Some(rate), ..self }
    }

    /// Refuses requests while the machine's timers run at least this late, which means that its event loop lags.
    ///
    /// Give the less important protocols the shorter times. Without it, a machine of [`Priority::Low`] uses 100 ms.
    /// The lag is measured every 50 ms while requests arrive. Default: none.
    #[must_use]
    pub fn max_lag(self, lag: Duration) -> Self {
        Self { max_lag: Some(lag), ..self }
    }

    /// Sets whether a peer that keeps exceeding its rate is reported. Turn it off for peers that ask on behalf of
    /// others. Default: true.
    #[must_use]
    pub fn reports(self, is_reported: bool) -> Self {
        Self { reports: is_reported, ..self }
    }

    /// Sets whether an exchange or dialogue over QUIC waits at these limits, and is neither refused nor reported.
    ///
    /// The peer then loses no request, but learns of an overload only by its timeout. Default: false.
    #[must_use]
    #[doc(alias = "backpressure")]
    pub fn waits(self, waits: bool) -> Self {
        Self { waits, ..self }
    }

    /// Returns the limits of a machine with this priority. `None` if nothing is limited.
    #[inline]
    pub(crate) fn resolve(self, priority: Priority) -> Option<Self> {
        let max_lag = self.max_lag.or((priority == Priority::Low).then_some(LOW_PRIORITY_LAG));
        let has_rate = self.per_peer.is_some() || self.total.is_some();
        // A priority alone is no choice to lose requests.
        let waits = self.waits || (!has_rate && self.max_lag.is_none());
        (has_rate || max_lag.is_some()).then_some(Self { max_lag, waits, ..self })
    }
}
