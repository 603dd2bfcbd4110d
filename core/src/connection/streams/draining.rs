//! How long a graceful close waits for the application's data.
//!
//! The connection stays open until the peer has confirmed that data: by a pong over Yamux, by acknowledgements over
//! QUIC. Bytes in the buffers of a kernel, a proxy or a relay are therefore safe from the reset that a closed socket sends.

use core::{mem, time::Duration};

use super::Streams;
use crate::{
    Instant,
    connection::{MAX_DRAIN_TIMEOUT, mux::Mux},
    yamux::{self, Outstanding},
};

/// How long a close without a deadline waits without progress. Stops a peer that answers pings and never reads.
///
/// A reader shows progress in steps: 16 KiB with Septa over TCP, 128 KiB with other implementations, and 256 KiB over
/// QUIC.
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// How long a close without a deadline can last. Stops a peer that feigns progress.
const MAX_DRAIN_TIME: Duration = Duration::from_secs(30 * 60);
/// How long a silent peer has to confirm a few bytes that have left. Stops a dead peer from delaying a shutdown.
///
/// Over TCP, the peer gets 2 s more for each kB.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);

/// State of a close that can outlast the drain timeout.
pub(in crate::connection) struct Drain {
    since: Instant,
    /// The deadline of a shutdown.
    pub(in crate::connection) deadline: Option<Instant>,
    /// The result of [`Streams::progress`] at the last check.
    progress: u64,
    progressed_at: Instant,
    /// The last check at which data was outstanding.
    waited_at: Option<Instant>,
}

impl Streams {
    /// Lets the close that begins at `now` last while the peer makes progress.
    pub(in crate::connection) fn allow_long_drain(&mut self, now: Instant) {
        let progress = self.progress();
        self.drain = Some(Drain { since: now, deadline: None, progress, progressed_at: now, waited_at: None }.into());
    }

    /// Checks the progress of a close, and returns until when it waits if there is no more.
    pub(in crate::connection) fn drain_limit(&mut self, now: Instant) -> Option<Instant> {
        let progress = self.progress();
        let pause = self.allowed_pause();
        let awaits_reader = self.awaits_reader();
        let endangers_reader = self.endangers_reader();
        let is_patient = self.is_patient;
        let drain = self.drain.as_mut()?;

        if mem::replace(&mut drain.progress, progress) != progress {
            drain.progressed_at = now;
        }
        if let Some(session) = self.session.yamux() {
            drain.progressed_at = drain.progressed_at.max(session.last_granted);
        }
        if pause.is_some() {
            drain.waited_at = Some(now);
        }

        let limit = match pause {
            Some(pause) if drain.deadline.is_some() => drain.progressed_at.saturating_add(pause),
            Some(pause) => drain.progressed_at.saturating_add(pause.min(MAX_PAUSE)),
            None if endangers_reader && is_patient => Instant::NEVER,
            // A peer need not end the streams that it has read, so this wait is short even in a shutdown.
            None if endangers_reader || (awaits_reader && drain.deadline.or(drain.waited_at).is_some()) => {
                drain.progressed_at.saturating_add(MAX_DRAIN_TIMEOUT)
            }
            // The ends of the streams may still be in flight.
            None => drain.waited_at?.saturating_add(CONFIRMATION_TIMEOUT),
        };
        Some(limit.min(drain.deadline.unwrap_or(drain.since.saturating_add(MAX_DRAIN_TIME))))
    }

    /// For how long a lack of progress does not show that the peer is dead. `None` if no data is outstanding.
    fn allowed_pause(&self) -> Option<Duration> {
        match (self.outstanding(), &self.session) {
            _ if self.delaying_close().next().is_some() => Some(Duration::MAX),
            (Outstanding::Nothing, _) => None,
            (Outstanding::Gossip, Mux::Quic(_)) => Some(CONFIRMATION_TIMEOUT),
            // Over TCP, the kernel goes on sending after the close. Over QUIC, nothing would.
            (Outstanding::Unsent, _) | (_, Mux::Quic(_)) => Some(Duration::MAX),
            (Outstanding::Unconfirmed | Outstanding::Unanswered, _) if self.is_patient => Some(Duration::MAX),
            (_, Mux::Yamux(session)) => Some(CONFIRMATION_TIMEOUT.saturating_add(session.backlog_time())),
        }
    }

    /// A number that changes when data leaves, or when acknowledgements arrive on a stream that delays the close.
    fn progress(&self) -> u64 {
        let sent = match &self.session {
            Mux::Yamux(session) => session.stats().bytes_sent,
            Mux::Quic(session) => session.progress(),
        };
        let held = self.delaying_close().filter_map(|id| self.session.stream_stats(id));
        held.fold(sent, |sum, stats| sum.wrapping_add(stats.bytes_received))
    }

    /// Whether a close has sent all data, and must now send the ping that confirms it.
    pub(in crate::connection) fn needs_confirmation(&self) -> bool {
        self.drain.is_some()
            && self.session.yamux().is_some_and(yamux::Session::can_confirm)
            && self.delaying_close().next().is_none()
            && !matches!(self.outstanding(), Outstanding::Nothing | Outstanding::Unsent)
    }

    /// Whether the peer has all that this close waits for.
    pub(in crate::connection) fn is_delivered(&self) -> bool {
        self.is_flushed() && (self.drain.is_none() || self.outstanding() == Outstanding::Nothing)
    }

    /// Whether the GoAway can be sent.
    pub(in crate::connection) fn can_send_go_away(&self) -> bool {
        self.is_delivered() && !self.awaits_reader()
    }
}
