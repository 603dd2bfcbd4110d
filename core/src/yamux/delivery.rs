//! Tracks whether the remote has received the data that was sent to it.
//!
//! A transport can hold data back for minutes. The time that a remote has to react counts from when the data has
//! arrived.

use core::time::Duration;

use super::keep_alive::{PingId, Pinger};
use crate::Instant;

/// How often data that may still be in flight is checked again.
const RECHECK: Duration = Duration::from_secs(1);
/// How long data can stay in flight. Stops a remote that answers no pings from holding streams.
const MAX_DELIVERY: Duration = Duration::from_secs(60);

/// The known progress of sent data.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Delivery {
    /// It was sent; nothing else is known.
    #[default]
    Sent,
    /// It has arrived once `ping` is answered. The wait ends at `until`.
    AwaitingPong { ping: PingId, until: Instant },
    /// The remote has it.
    Arrived,
}

/// The result of [`Delivery::check`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DeliveryStatus {
    /// It may still be in flight: check again at this time.
    Again(Instant),
    /// It has arrived since the last check.
    Arrived,
    /// It had arrived by the last check, it will not arrive, or keep-alive is off and it cannot be known.
    Over,
}

impl Delivery {
    /// Checks whether the remote has received it. Sends a ping if that is not known.
    pub(super) fn check(&mut self, pinger: &mut Pinger, now: Instant) -> DeliveryStatus {
        match *self {
            Self::Sent => match pinger.next_ping() {
                Some(ping) => *self = Self::AwaitingPong { ping, until: now.saturating_add(MAX_DELIVERY) },
                None => return DeliveryStatus::Over,
            },
            Self::AwaitingPong { ping, .. } if pinger.is_answered(ping) => {
                *self = Self::Arrived;
                return DeliveryStatus::Arrived;
            }
            Self::AwaitingPong { until, .. } if now < until => {}
            Self::AwaitingPong { .. } | Self::Arrived => return DeliveryStatus::Over,
        }
        pinger.probe();
        DeliveryStatus::Again(now.saturating_add(RECHECK))
    }
}
