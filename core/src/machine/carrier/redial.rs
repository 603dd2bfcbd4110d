//! Decides when a backlog or a call dials its peer, and whether waiting for that peer can still help.

use alloc::{boxed::Box, vec::Vec};
use core::{fmt, time::Duration};

use super::unmanaged::Io;
use crate::{
    Instant, PeerId,
    connection::{CloseReason, DenyReason},
    machine::Status,
    node::{DialError, DialFailure, Event, FailedAttempt},
};

/// First and longest pause between two dials for the backlog of a channel.
const BACKLOG_PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));
/// The pauses for a call are shorter, because its deadline is near.
const CALL_PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));
/// The pauses for a call to a peer that is at a limit. The longest spreads a thousand callers over its rate of handshakes.
const BUSY_PAUSE: (Duration, Duration) = (CALL_PAUSE.0, Duration::from_secs(4));

/// Spreads the bits of a number over its highest ones (Knuth's multiplicative hash).
const MIXER: u64 = 0x9e37_79b9_7f4a_7c15;

/// Denials in a row that count as final. A cut or a shutdown right after the handshake looks like a single one.
const MAX_DENIALS: u8 = 3;
/// The codes of failures that another dial would repeat. A broken protocol is none, since a network can damage bytes.
const FINAL_CODES: [&str; 4] = ["banned", "rejected", "unsupported", "wrong_peer"];

/// The dials since the peer last accepted a stream.
#[derive(Default)]
pub(crate) struct Redial {
    pause: Duration,
    /// The end of the pause, while one is running.
    pub(crate) next: Option<Instant>,
    denials: u8,
    /// Whether the latest dial or connection has ended as at a limit of the peer.
    is_busy: bool,
    /// The limit that the peer has last named, unless it has failed for another cause since.
    limit: Option<&'static str>,
    /// Whether the node knows that a call waits for the current dial.
    is_dial_claimed: bool,
    /// Boxed, because a peer is usually connected.
    failure: Option<Box<Unreached>>,
    /// Whether `failure` was set since the last call of [`take_new_failure`](Self::take_new_failure).
    is_failure_new: bool,
}

/// Why a peer is not connected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Unreached {
    /// No dial has begun.
    NotDialed(DialError),
    /// Every address has failed.
    Failed {
        /// The failure of each address.
        attempts: Vec<FailedAttempt>,
        /// When the node dials again by itself.
        retry_at: Option<Instant>,
    },
    /// The peer was reached, or is banned, and another dial would not help.
    Final(DialFailure),
    /// The peer has closed the connection because it is at a limit.
    Busy(CloseReason),
}

impl Redial {
    /// Learns from an event of the node about the peer.
    pub(crate) fn handle_event(&mut self, event: &Event) {
        match event {
            Event::DialFailed { attempts, retry_at, .. } => {
                self.is_dial_claimed = false;
                // A peer that denies goes on listening. One that has crashed does not.
                if !attempts.iter().any(|attempt| matches!(attempt.why, DialFailure::Closed(_))) {
                    self.denials = 0;
                }
                let mut reasons = attempts.iter().filter_map(close_reason);
                self.is_busy = reasons.clone().any(CloseReason::may_be_limit);
                self.limit = reasons.find_map(CloseReason::limit).or(self.limit).filter(|_| self.is_busy);
                self.fail(Unreached::Failed { attempts: attempts.clone(), retry_at: *retry_at });
            }
            Event::Opened { .. } => self.failure = None,
            Event::Closed { was_open: true, reason, .. } => {
                self.is_dial_claimed = false;
                self.denials = if reason.is_denial() { self.denials.saturating_add(1) } else { 0 };
                self.limit = reason.limit();
                self.is_busy = self.limit.is_some();
                if self.is_busy {
                    self.fail(Unreached::Busy(reason.clone()));
                }

                // After a pause, a peer that crashes again and again would be back each time.
                if self.denials == 1 {
                    self.next = None;
                }
                if self.denials >= MAX_DENIALS || FINAL_CODES.contains(&reason.code()) {
                    self.fail(Unreached::Final(DialFailure::Closed(reason.clone())));
                }
            }
            _ => {}
        }
    }

    /// Ends the pause, and makes the next one short again.
    pub(crate) fn restart(&mut self) {
        self.pause = Duration::ZERO;
        self.next = None;
    }

    /// Asks the node for a dial for a backlog, if one is due. Returns whether a connection is to be expected.
    pub(crate) fn poll_for_backlog(&mut self, io: &mut Io<'_>, peer: PeerId) -> bool {
        self.next.take_if(|next| *next <= io.now);
        match io.transport.status(&peer) {
            Status::Absent => {}
            Status::Restricted { is_final, .. } => return !is_final,
            Status::Connecting | Status::Established { .. } => return true,
        }
        if self.next.is_none() && io.transport.redial(io.now, peer) {
            // The node's backoff would delay the report of a denial by seconds.
            if self.denials > 0 && self.failure.is_none() {
                let _ = io.transport.dial_for_call(io.now, peer, false);
            }
            self.begin_pause(io, peer, BACKLOG_PAUSE);
        }
        self.next.is_some()
    }

    /// Asks the node for a dial for a call, if one is due. Returns whether it has asked.
    pub(crate) fn poll_for_call(&mut self, io: &mut Io<'_>, peer: PeerId, is_explicit: bool) -> bool {
        self.next.take_if(|next| *next <= io.now);
        let status = io.transport.status(&peer);
        if let Status::Restricted { is_final: true, .. } = status {
            self.fail(Unreached::Final(DialFailure::OnlyLimitedRelay));
        }
        // The dial of a backlog can be queued after those of thousands of departed peers.
        if status == Status::Connecting && !self.is_dial_claimed {
            self.is_dial_claimed = true;
            let _ = io.transport.dial_for_call(io.now, peer, false);
        }
        if status != Status::Absent || self.next.is_some() || self.final_cause().is_some() {
            return false;
        }

        self.is_dial_claimed = true;
        match io.transport.dial_for_call(io.now, peer, is_explicit) {
            Ok(()) | Err(DialError::AlreadyConnected) => {}
            Err(DialError::Banned) => self.fail(Unreached::Final(DialFailure::Denied(DenyReason::Banned))),
            Err(error) => self.fail(Unreached::NotDialed(error)),
        }
        self.begin_pause(io, peer, if self.is_busy { BUSY_PAUSE } else { CALL_PAUSE });
        true
    }

    /// Whether the peer runs, and seems to have no room for this node.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_busy
    }

    /// The limit that the peer has named for that.
    pub(crate) fn limit(&self) -> Option<&'static str> {
        self.limit
    }

    /// The latest failure since the peer was connected.
    pub(crate) fn failure(&self) -> Option<&Unreached> {
        self.failure.as_deref()
    }

    /// Returns that failure once.
    pub(super) fn take_new_failure(&mut self) -> Option<&Unreached> {
        let is_new = core::mem::take(&mut self.is_failure_new);
        self.failure().filter(|_| is_new)
    }

    /// The cause of that failure, if it will not pass by itself.
    pub(crate) fn final_cause(&self) -> Option<&DialFailure> {
        self.failure()?.final_cause()
    }

    /// Forgets the failure, so that only a further one counts.
    pub(crate) fn take_failure(&mut self) -> Option<Unreached> {
        self.failure.take().map(|failure| *failure)
    }

    fn fail(&mut self, failure: Unreached) {
        self.failure = Some(Box::new(failure));
        self.is_failure_new = true;
    }

    /// Pauses for between half of the doubled time and all of it, so that a server's clients do not dial together.
    fn begin_pause(&mut self, io: &mut Io<'_>, peer: PeerId, (first, longest): (Duration, Duration)) {
        self.pause = self.pause.saturating_mul(2).clamp(first, longest);
        let [random, ..] = (io.transport.standing(&peer).salt ^ io.now.as_nanos()).wrapping_mul(MIXER).to_be_bytes();
        let jitter = self.pause.checked_div(512).unwrap_or_default().saturating_mul(random.into());
        self.next = Some(io.now.saturating_add(self.pause.saturating_sub(jitter)));
    }
}

fn close_reason(attempt: &FailedAttempt) -> Option<&CloseReason> {
    if let DialFailure::Closed(reason) = &attempt.why { Some(reason) } else { None }
}

impl Unreached {
    /// Returns the cause if it will not pass by itself.
    pub fn final_cause(&self) -> Option<&DialFailure> {
        match self {
            Self::Final(cause) => Some(cause),
            Self::Failed { attempts, .. }
                if attempts.iter().all(|attempt| FINAL_CODES.contains(&attempt.why.code())) =>
            {
                Some(&attempts.first()?.why)
            }
            Self::Failed { .. } | Self::NotDialed(_) | Self::Busy(_) => None,
        }
    }
}

impl fmt::Display for Unreached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotDialed(error) => error.fmt(f),
            Self::Final(cause) => cause.fmt(f),
            Self::Busy(reason) => reason.fmt(f),
            Self::Failed { attempts, .. } if attempts.is_empty() => DialError::NoAddresses.fmt(f),
            Self::Failed { attempts, .. } => {
                for (index, FailedAttempt { addr, why }) in attempts.iter().enumerate() {
                    let separator = if index == 0 { "" } else { "; " };
                    write!(f, "{separator}{addr}: {why}")?;
                }
                Ok(())
            }
        }
    }
}

crate::error_codes!(Unreached {
    Self::NotDialed(error) => error.classify(),
    Self::Final(cause) => cause.classify(),
    Self::Busy(reason) => reason.classify(),
    // One address that may work later is enough.
    Self::Failed { attempts, .. } => {
        let best = attempts.iter().find(|attempt| attempt.why.is_retriable()).or(attempts.first());
        best.map_or(("no_address", false), |attempt| attempt.why.classify())
    },
});
