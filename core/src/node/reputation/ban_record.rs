//! Bans, in memory and on disk.

use core::{fmt, time::Duration};

use crate::{
    Instant, PeerId,
    node::{Misbehaviour, Prefix, WallTime},
};

/// A peer or a network that is banned.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
pub enum BanSubject {
    /// A peer, regardless of its address.
    Peer(PeerId),
    /// All addresses of a network, regardless of the peer.
    Prefix(Prefix),
}

impl BanSubject {
    /// The peer; `None` for a network.
    pub fn peer(&self) -> Option<PeerId> {
        match self {
            Self::Peer(peer) => Some(*peer),
            Self::Prefix(_) => None,
        }
    }
}

impl From<PeerId> for BanSubject {
    fn from(peer: PeerId) -> Self {
        Self::Peer(peer)
    }
}

impl From<Prefix> for BanSubject {
    fn from(prefix: Prefix) -> Self {
        Self::Prefix(prefix)
    }
}

impl fmt::Display for BanSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Peer(peer) => peer.fmt(f),
            Self::Prefix(prefix) => prefix.fmt(f),
        }
    }
}

/// Why a peer or network is banned.
///
/// A [`Ban`] is always `Manual` or `Score`. The other variants occur only in a [`BanRecord`], where they stand for
/// `Score` and keep its [cause](Self::cause) across a restart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum BanReason {
    /// The application or an operator has banned it.
    Manual,
    /// The score reached [`ScoreConfig::ban`](crate::node::ScoreConfig::ban).
    Score,
    /// The same, through [`Misbehaviour::ProtocolViolation`].
    ProtocolViolation,
    /// The same, through [`Misbehaviour::BadSignature`].
    BadSignature,
    /// The same, through [`Misbehaviour::Flood`].
    Flood,
    /// The same, through [`Misbehaviour::HandshakeRejected`].
    HandshakeRejected,
    /// The same, through [`Misbehaviour::HandshakeTimeout`].
    HandshakeTimeout,
    /// The same, through [`Misbehaviour::InvalidMessage`].
    InvalidMessage,
    /// The same, through [`Misbehaviour::ForgedData`].
    ForgedData,
    /// The same, through [`Misbehaviour::TooManyRequests`].
    TooManyRequests,
}

impl BanReason {
    /// Returns the reason to store for a score that `cause` has raised to the threshold.
    pub(in crate::node) fn of(cause: Misbehaviour) -> Self {
        match cause {
            Misbehaviour::ProtocolViolation => Self::ProtocolViolation,
            Misbehaviour::BadSignature => Self::BadSignature,
            Misbehaviour::Flood => Self::Flood,
            Misbehaviour::HandshakeRejected => Self::HandshakeRejected,
            Misbehaviour::HandshakeTimeout => Self::HandshakeTimeout,
            Misbehaviour::InvalidMessage => Self::InvalidMessage,
            Misbehaviour::ForgedData => Self::ForgedData,
            Misbehaviour::TooManyRequests => Self::TooManyRequests,
        }
    }

    /// Returns the offence that has led to a stored ban. `None` for `Manual` and `Score`.
    pub fn cause(self) -> Option<Misbehaviour> {
        Some(match self {
            Self::Manual | Self::Score => return None,
            Self::ProtocolViolation => Misbehaviour::ProtocolViolation,
            Self::BadSignature => Misbehaviour::BadSignature,
            Self::Flood => Misbehaviour::Flood,
            Self::HandshakeRejected => Misbehaviour::HandshakeRejected,
            Self::HandshakeTimeout => Misbehaviour::HandshakeTimeout,
            Self::InvalidMessage => Misbehaviour::InvalidMessage,
            Self::ForgedData => Misbehaviour::ForgedData,
            Self::TooManyRequests => Misbehaviour::TooManyRequests,
        })
    }

    /// Returns `Manual` or `Score`, the two reasons of the stored format. The cause is a field of its own.
    pub(in crate::node) fn without_cause(self) -> Self {
        if self == Self::Manual { self } else { Self::Score }
    }
}

impl fmt::Display for BanReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Manual => "banned manually",
            _ => "misbehaved too often",
        })
    }
}

/// A ban that is in force or has just ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ban {
    /// The banned peer or network.
    pub subject: BanSubject,
    /// The reason. [`Node::ban_cause`](crate::node::Node::ban_cause) returns the offence.
    pub reason: BanReason,
    /// When it ends; `None` if it is permanent.
    pub ends: Option<Instant>,
    /// Number of consecutive automatic bans of the subject, including this one.
    pub offences: u32,
}

/// The stored form of a ban, or of an expired one whose offences still count.
///
/// It stores the time that was left when it was saved, not the end of the ban. That time can only get shorter: a wall
/// clock that is set back before the record is read cannot extend the ban.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct BanRecord {
    /// The banned peer or network.
    pub subject: BanSubject,
    /// The reason, with its [cause](BanReason::cause).
    pub reason: BanReason,
    /// Number of consecutive automatic bans of the subject.
    pub offences: u32,
    /// When the record was written.
    pub saved: WallTime,
    /// The state of the ban at that time.
    pub phase: BanPhase,
}

/// The state of a ban when it was saved.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
pub enum BanPhase {
    /// The ban is permanent.
    ForEver,
    /// The ban is in force.
    Running {
        /// The time left. A store with a coarser resolution must round down, or each restart would extend the ban.
        rest: Duration,
    },
    /// The ban has expired, but its offences still count.
    Over {
        /// How much longer they count.
        remembered: Duration,
    },
}

impl BanRecord {
    /// Returns when the ban ends according to the wall clock that wrote the record.
    ///
    /// Meant for display. Returns `None` if the ban is permanent or has expired.
    pub fn ends(&self) -> Option<WallTime> {
        match self.phase {
            BanPhase::Running { rest } => Some(self.saved.saturating_add(rest)),
            BanPhase::ForEver | BanPhase::Over { .. } => None,
        }
    }

    /// Returns a copy of the record that is aged by `passed` and timestamped `saved`.
    #[must_use]
    pub fn after(&self, passed: Duration, saved: WallTime) -> Self {
        let phase = match self.phase {
            BanPhase::ForEver => BanPhase::ForEver,
            BanPhase::Running { rest } => BanPhase::Running { rest: rest.saturating_sub(passed) },
            BanPhase::Over { remembered } => BanPhase::Over { remembered: remembered.saturating_sub(passed) },
        };
        Self { saved, phase, ..*self }
    }

    /// Returns the state of the ban at `wall`, where offences count for `memory` after the end of a ban. `None` if
    /// nothing is left. A `wall` before [`saved`](Self::saved) counts as `saved`.
    pub(crate) fn phase_at(&self, wall: WallTime, memory: Duration) -> Option<BanPhase> {
        let elapsed = wall.saturating_duration_since(self.saved);
        let over_for = match self.phase {
            BanPhase::ForEver => return Some(BanPhase::ForEver),
            BanPhase::Running { rest } if rest > elapsed => {
                return Some(BanPhase::Running { rest: rest.saturating_sub(elapsed) });
            }
            BanPhase::Running { rest } => elapsed.saturating_sub(rest),
            BanPhase::Over { remembered } => memory.saturating_sub(remembered).saturating_add(elapsed),
        };
        let counts = self.offences > 0 && over_for < memory;
        counts.then(|| BanPhase::Over { remembered: memory.saturating_sub(over_for) })
    }
}
