//! Deadlines that a slow line extends.

use core::time::Duration;

use super::{CloseReason, Connection, Phase, Timer};
use crate::{
    Instant,
    yamux::{self, DeliveryStatus},
};

/// For how long after a write has stalled the peer's credit counts as progress. Stops a peer that grants without reading.
const MAX_STALL: Duration = Duration::from_secs(30 * 60);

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
    /// Ends a connection whose transport has taken no bytes for the write-stall timeout, unless the peer has granted
    /// credit in that time. The buffers of a slow line can take longer than that to make room.
    pub(super) fn write_stall_timed_out(&mut self) {
        let session = if let Phase::Open(streams) = &self.phase { streams.session.yamux() } else { None };
        let deadline = match (session, self.blocked_at) {
            (Some(session), Some(since)) if session.may_have_backlog() => {
                let granted = session.last_granted.min(since.saturating_add(MAX_STALL));
                granted.saturating_add(self.config.write_stall_timeout)
            }
            _ => self.now,
        };
        if deadline > self.now {
            self.timers.set(Timer::WriteStall, deadline)
        } else {
            self.closed(CloseReason::WriteStall)
        }
    }

    /// Whether sent data may still wait in the buffers of a slow line.
    pub(crate) fn may_have_backlog(&self) -> bool {
        self.streams().is_some_and(|streams| streams.session.may_have_backlog())
    }

    /// Whether data of the application is unconfirmed. True without a look if there are more than `max_streams`.
    pub(crate) fn may_have_undelivered(&self, max_streams: usize) -> bool {
        let has_unreported_loss = self.streams().is_some_and(|streams| streams.has_loss());
        let Phase::Open(streams) = &self.phase else { return has_unreported_loss };
        has_unreported_loss || streams.may_have_undelivered(max_streams) || streams.endangers_reader()
    }

    /// Extends the expired deadline of a request, or returns `None` if the request has timed out.
    ///
    /// The deadline is extended if the request or its response may be queued behind other data: the transport has
    /// refused bytes, or the connection has been busy. A ping then detects when the request has arrived, and the peer
    /// has `timeout` from that moment. The wait for that ends after 60 s without progress, and after 30 minutes.
    #[doc(hidden)]
    pub fn later_deadline(&mut self, now: Instant, request: &mut Delivery, timeout: Duration) -> Option<Instant> {
        self.advance(now);
        let was_blocked = self.last_blocked().is_some_and(|at| at >= request.sent_at);
        let now = self.now;
        let Phase::Open(streams) = &mut self.phase else { return None };
        if matches!(request.state, yamux::Delivery::Sent) && !was_blocked && !streams.session.may_have_backlog() {
            return None;
        }
        match streams.session.check_delivery(&mut request.state, now) {
            DeliveryStatus::Again(at) => Some(at),
            DeliveryStatus::Arrived => Some(now.saturating_add(timeout)),
            DeliveryStatus::Over => None,
        }
    }
}
