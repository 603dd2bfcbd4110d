//! Keeps bulk data in the scheduler, where small messages can pass it, and out of the buffers below.
//!
//! A session that sends little, or whose line is short and fast, has no limit and no state. Any other has one of two:
//!
//! | limit | bounds | applies |
//! |---|---|---|
//! | [`Unsent`] | what the socket has taken and not sent | if the owner can set `TCP_NOTSENT_LOWAT` |
//! | [`InFlight`] | what the remote has not confirmed | otherwise: in a circuit, in a web page, behind a proxy |
//!
//! The first is preferred, because it leaves the rate entirely to TCP.

mod in_flight;
mod unsent;

use core::time::Duration;

pub(super) use in_flight::InFlight;
pub(super) use unsent::{INITIAL_MARK, Unsent};

#[derive(Debug)]
pub(super) enum BacklogLimit {
    Unsent(Unsent),
    InFlight { limit: InFlight, has_tried_socket: bool },
}

/// Scales a number of bytes that took the time `from` to the time `to`.
fn scale(bytes: u64, from: Duration, to: Duration) -> u64 {
    let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    bytes.saturating_mul(micros(to)).checked_div(micros(from)).unwrap_or(u64::MAX)
}
