//! Attacks and their expected results.

use septa_core::{
    connection::{CloseReason, ProtocolError},
    yamux::Violation,
};

use super::{
    floods::Flood,
    frames::{Frame, Stream},
    tricks::Trick,
};

/// One hostile or merely unusual behaviour.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attack {
    pub(super) name: &'static str,
    pub(super) act: Act,
    pub(super) expectation: Expected,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Act {
    /// A few frames: in one record if they must arrive together, and otherwise split at random.
    Frames { frames: &'static [Frame], is_one_record: bool },
    /// Repeated frames.
    Flood(&'static Flood),
    /// An attack that needs code of its own.
    Trick(Trick),
}

/// The expected reaction of the victim.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Expected {
    /// It closes immediately, with one of these violations.
    Violation(&'static [Violation]),
    /// It closes immediately, because of invalid records or an invalid negotiation.
    Garbage,
    /// It closes immediately, without a protocol error.
    Left(Leaving),
    /// It closes after a timeout.
    TimedOut(Timeout),
    /// No rule was broken: it keeps serving, and its frames match these replies.
    Served(&'static [Reply]),
}

/// How an attacker disconnects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Leaving {
    /// It sends GoAway with this code.
    GoAway(u32),
    /// It closes between two frames.
    Eof,
    /// It closes within a frame.
    Truncated,
}

/// The timeout that closes the connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Timeout {
    Upgrade,
    Pong,
}

/// A header that the victim must or must not send before it has served an exchange.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Reply {
    pub(super) kind: u8,
    pub(super) flags: u16,
    /// `None` is any stream.
    pub(super) stream: Option<Stream>,
    pub(super) length: u32,
    pub(super) times: Times,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Times {
    Never,
    Once,
    Often,
}

impl Expected {
    pub(super) fn is_ended(self) -> bool {
        !matches!(self, Self::Served(_))
    }

    pub(super) fn is_at_once(self) -> bool {
        matches!(self, Self::Violation(_) | Self::Garbage | Self::Left(_))
    }

    /// Whether this is the expected close reason.
    pub(super) fn is(self, reason: &CloseReason) -> bool {
        match (self, reason) {
            (Self::Violation(expected), CloseReason::Protocol(ProtocolError::Yamux(found))) => expected.contains(found),
            (Self::Garbage, CloseReason::Protocol(ProtocolError::Noise(_) | ProtocolError::Multistream(_))) => true,
            (Self::Left(Leaving::GoAway(code)), CloseReason::Remote { code: found }) => code == *found,
            // A victim that has dialed takes an early end for a denial.
            (Self::Left(Leaving::GoAway(_) | Leaving::Eof), CloseReason::DeniedByRemote)
            | (Self::Left(Leaving::Eof), CloseReason::Eof)
            | (Self::Left(Leaving::Truncated), CloseReason::Truncated)
            | (Self::TimedOut(Timeout::Upgrade), CloseReason::UpgradeTimeout)
            | (Self::TimedOut(Timeout::Pong), CloseReason::KeepAliveTimeout) => true,
            _ => false,
        }
    }

    /// Whether the reason is the expected one, or one that faults can cause.
    pub(super) fn allows(self, reason: &CloseReason) -> bool {
        self.is(reason) || !matches!(reason, CloseReason::Protocol(_))
    }
}
