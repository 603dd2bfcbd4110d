//! Deadlines for responses to requests that the transport delays.

use core::time::Duration;

use super::{Connection, Phase};
use crate::{
    Instant,
    yamux::{self, DeliveryStatus},
};

/// Tracks a request in flight, so that its timeout counts from when the peer has received it.
#[derive(Clone, Debug)]
pub struct Delivery {
    sent_at: Instant,
    state: yamux::Delivery,
}

impl Delivery {
    /// Starts tracking a request that was written at `sent_at`.
    pub fn new(sent_at: Instant) -> Self {
        Self { sent_at, state: yamux::Delivery::default() }
    }
}

impl Connection {
    /// Extends the expired deadline of a request, or returns `None` if the request has timed out.
    ///
    /// The deadline is extended if the transport has refused bytes since the request was written. A ping then detects
    /// when the request has arrived, and the peer has `timeout` from that moment. A request can stay in flight for at
    /// most 60 s.
    pub fn later_deadline(&mut self, now: Instant, request: &mut Delivery, timeout: Duration) -> Option<Instant> {
        self.advance(now);
        let was_blocked = self.last_blocked().is_some_and(|at| at >= request.sent_at);
        if matches!(request.state, yamux::Delivery::Sent) && !was_blocked {
            return None;
        }
        let now = self.now;
        let Phase::Open(streams) = &mut self.phase else { return None };
        match streams.session.check_delivery(&mut request.state, now) {
            DeliveryStatus::Again(at) => Some(at),
            DeliveryStatus::Arrived => Some(now.saturating_add(timeout)),
            DeliveryStatus::Over => None,
        }
    }
}
