//! Follows a peer for the calls that wait for it: finds their connection, dials, and pauses after a refusal.

use core::time::Duration;

use super::{
    redial::{Redial, Unreached},
    unmanaged::Io,
    waiting::{Setback, Waiting},
};
use crate::{ConnectionId, Instant, PeerId, time::earlier};

/// First and longest pause before a connection is asked again. A server whose calls end quickly has room again soon.
const PAUSE: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));
/// From this pause on, the successor of a peer that is shutting down is dialed. Most shutdowns have ended by then.
const SUCCESSOR_PAUSE: Duration = Duration::from_millis(150);
/// How long a peer that was away can lack a protocol. Many programs listen before they serve all of theirs.
const START_TIME: Duration = Duration::from_secs(3);

/// Why the calls to a connected peer wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Obstacle {
    /// A limit of this node, in words.
    Own(&'static str),
    /// The peer is shutting down.
    PeerLeaving,
    /// The peer lacks the protocol and has just returned, or it only calls the protocol so far.
    PeerStarting,
    /// The peer's connection has its maximum of streams.
    PeerStreams,
    /// The peer holds its maximum of this node's requests.
    PeerAnswering,
    /// The peer has refused a request that it expected to expire in its queue.
    PeerOverloaded,
}

/// The way to one peer. It exists while calls wait or run.
#[derive(Default)]
pub(crate) struct Route {
    pub(crate) redial: Redial,
    pub(crate) waiting: Waiting,
    /// Whether the application has asked for the next dial.
    pub(crate) is_dial_explicit: bool,
    pub(crate) obstacle: Option<Obstacle>,
    /// A connection that has turned a call away, and until when it gets none. Another one can be used at once.
    paused: Option<(ConnectionId, Instant)>,
    pause: Duration,
    /// When a call last found the peer shutting down, or not listening.
    away_at: Option<Instant>,
    /// Whether the last look has found no connection.
    is_absent: bool,
}

impl Route {
    /// Returns the connection for the next call. Without one, it dials if that is due.
    pub(crate) fn connection(&mut self, io: &mut Io<'_>, peer: PeerId) -> Option<ConnectionId> {
        let resumed = self.paused.take_if(|(_, until)| *until <= io.now).map(|(connection, _)| connection);
        let connection = io.connection_to(peer);
        self.is_absent = connection.is_none();
        let Some(connection) = connection else {
            if let Some(Unreached::Failed { .. }) = self.redial.failure() {
                self.away_at = Some(io.now);
            }
            if self.redial.poll_for_call(io, peer, self.is_dial_explicit) {
                self.is_dial_explicit = false;
            }
            return None;
        };

        self.is_dial_explicit = false;
        self.redial.take_failure();
        if self.paused.is_some_and(|(paused, _)| paused == connection) {
            return None;
        }
        let is_leaving = self.obstacle.take() == Some(Obstacle::PeerLeaving) && resumed == Some(connection);
        if is_leaving && !io.transport.standing(&peer).is_dialed {
            self.waiting.handle_no_successor();
        }
        if is_leaving && self.pause >= SUCCESSOR_PAUSE {
            io.transport.dial_successor(io.now, peer);
        }
        Some(connection)
    }

    /// Returns what keeps the calls up to `last_call` from the peer, after a look for a connection. `None` while nothing
    /// has failed.
    pub(crate) fn setback(&mut self, io: &mut Io<'_>, peer: PeerId, last_call: u64) -> Option<Setback> {
        if !self.is_absent && self.obstacle != Some(Obstacle::PeerLeaving) {
            return None;
        }
        let standing = io.transport.standing(&peer);
        let is_busy = self.redial.is_busy();
        let failure = self.redial.take_new_failure().map(|failure| setback_of(failure, is_busy));
        self.waiting.update(standing, last_call, failure);

        if !self.is_absent {
            Some(Setback::Leaving)
        } else if standing.is_dismissed && !self.is_dial_explicit {
            Some(Setback::Dismissed)
        } else {
            self.redial.failure().map(|failure| setback_of(failure, is_busy))
        }
    }

    /// Dials the successor of a peer that is shutting down, if a call that does not wait has yet to try that.
    pub(crate) fn end_decisions(&mut self, io: &mut Io<'_>, peer: PeerId) {
        if self.waiting.needs_successor {
            self.waiting.handle_successor_dial();
            io.transport.dial_successor(io.now, peer);
        }
    }

    /// Handles a call that the peer has not handled, and that waits again.
    pub(crate) fn handle_turned_away(&mut self, now: Instant, connection: ConnectionId, obstacle: Obstacle) {
        self.obstacle = Some(obstacle);
        if obstacle == Obstacle::PeerLeaving {
            self.away_at = Some(now);
            self.waiting.note_news();
        }
        if self.paused.is_none_or(|(paused, until)| paused != connection || until <= now) {
            self.pause = self.pause.saturating_mul(2).clamp(PAUSE.0, PAUSE.1);
            self.paused = Some((connection, now.saturating_add(self.pause)));
        }
    }

    /// Whether the peer may be about to serve a protocol that it has refused.
    pub(crate) fn is_peer_starting(&self, now: Instant) -> bool {
        self.away_at.is_some_and(|at| now.saturating_duration_since(at) < START_TIME)
    }

    /// Handles a call that the peer has answered.
    #[inline]
    pub(crate) fn handle_success(&mut self) {
        self.redial = Redial::default();
        // A peer that is shutting down still answers the calls that it had taken.
        if self.obstacle != Some(Obstacle::PeerLeaving) {
            self.pause = Duration::ZERO;
        }
    }

    /// When [`connection`](Self::connection) is worth another call, if no event comes first.
    pub(crate) fn next_attempt(&self, now: Instant) -> Option<Instant> {
        let is_ahead = |at: &Instant| *at > now;
        let resumes_at = self.paused.map(|(_, until)| until);
        let retry_at = earlier(self.redial.next.filter(is_ahead), resumes_at.filter(is_ahead));
        earlier(retry_at, self.waiting.gives_up_at.filter(is_ahead))
    }
}

fn setback_of(failure: &Unreached, is_busy: bool) -> Setback {
    match failure {
        Unreached::NotDialed(_) => Setback::NotDialed,
        _ if is_busy => Setback::Busy,
        Unreached::Failed { .. } | Unreached::Final(_) | Unreached::Busy(_) => Setback::DialFailed,
    }
}
