//! Lets the frequent, short typed requests between two Septa nodes share a stream, which is cheaper than one for each.
//!
//! The application sees no difference: limits and errors are those of exchanges, and a request never waits for that stream.
//!
//! Requests share no stream over QUIC, or if the server has rates or a low priority. Nor do they if either end has a
//! bounded heap, or a `max_message_len` below 16 KiB.

use alloc::{
    format,
    string::{String, ToString},
};
use core::time::Duration;

use super::{
    error::{Refusal, RequestError, Violation},
    outbound::Attempt,
    setup::Setup,
};
use crate::{
    Instant, PeerId, ProtocolId,
    channel::message,
    collections::OrdMap,
    connection::codes::stream::NO_ERROR,
    protocol_id::SHARED_PREFIX,
    requests::rpc::{PART_LEN, TOO_LONG_REASON, exchange},
};

/// The first byte of a server that takes requests on the stream.
pub(super) const READY: &[u8] = &[0];
/// The time in which calls are counted. A shared stream that has had none in a whole period is closed.
pub(super) const PERIOD: Duration = Duration::from_secs(1);
/// The number of short exchanges in a period that pays for a shared stream. Opening and closing it costs about one exchange.
const MIN_CALLS: u32 = 4;
/// Maximum number of peers whose calls are counted in a period. Stops calls to ever more peers from filling memory.
const MAX_COUNTED_PEERS: usize = 1024;

/// Returns the protocol of the requests and that of their shared stream, unless the name or the options rule one out.
pub(super) fn protocols(setup: &Setup) -> Option<[ProtocolId; 2]> {
    let shared = ProtocolId::new(&format!("{SHARED_PREFIX}{}", setup.protocol.as_str())).ok()?;
    (setup.options.config.max_message_len >= PART_LEN).then(|| [setup.protocol.clone(), shared])
}

/// Counts the short exchanges with each peer in the current period.
#[derive(Default)]
pub(super) struct Demand {
    until: Option<Instant>,
    calls: OrdMap<PeerId, u32>,
}

impl Demand {
    /// Returns true if a shared stream is worth an attempt, which is at most once in a period.
    pub(super) fn count(&mut self, now: Instant, peer: PeerId) -> bool {
        if self.until.is_none_or(|until| until <= now) {
            *self = Self { until: Some(now.saturating_add(PERIOD)), calls: OrdMap::new() };
        }
        if self.calls.len() >= MAX_COUNTED_PEERS && !self.calls.contains_key(&peer) {
            return false;
        }

        let calls = self.calls.entry(peer).or_default();
        *calls = calls.saturating_add(1);
        *calls == MIN_CALLS
    }
}

/// The state of a shared stream at its client.
#[derive(Default)]
pub(super) struct Sharing {
    /// Whether [`READY`] has arrived.
    pub(super) is_ready: bool,
    /// Whether it has taken a request in this period.
    pub(super) is_used: bool,
    /// Whether the latest response of this period was long. Those are faster on streams of their own.
    pub(super) has_long_response: bool,
}

/// Returns the reason that stands for the reset of an exchange.
pub(super) fn reason_of(code: u32) -> String {
    code.to_string()
}

/// Returns how an attempt on a shared stream would have ended as an exchange.
pub(super) fn as_exchange(setup: &Setup, peer: PeerId, attempt: Attempt) -> Attempt {
    let error = match attempt {
        Attempt::Ended(Ok(body)) if body.is_empty() => RequestError::Lost { peer },
        Attempt::Ended(Err(RequestError::Refused { why: Refusal::Reason(reason), .. })) => {
            if *reason == *TOO_LONG_REASON {
                let error = exchange::Error::Message(message::Error::TooLong { max: setup.max_response_len });
                RequestError::Violation { peer, error: Violation::Exchange(error) }
            } else {
                RequestError::Refused { peer, why: Refusal::from_reset(reason.parse().unwrap_or(NO_ERROR)) }
            }
        }
        other => return other,
    };
    Attempt::Ended(Err(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: usize) -> PeerId {
        let mut multihash = [0; 34];
        multihash[..4].copy_from_slice(&[0x12, 0x20, number.to_le_bytes()[0], number.to_le_bytes()[1]]);
        PeerId::from_bytes(&multihash).unwrap()
    }

    #[test]
    fn a_period_counts_a_limited_number_of_peers_and_asks_once_for_each() {
        let mut demand = Demand::default();
        let mut attempts = |now, number| (0..2 * MIN_CALLS).filter(|_| demand.count(now, peer(number))).count();
        for number in 0..MAX_COUNTED_PEERS {
            assert_eq!(attempts(Instant::EPOCH, number), 1);
        }

        assert_eq!(attempts(Instant::EPOCH, MAX_COUNTED_PEERS), 0);
        assert_eq!(attempts(Instant::EPOCH.saturating_add(PERIOD), MAX_COUNTED_PEERS), 1);
    }
}
