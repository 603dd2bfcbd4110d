//! The state of pending decisions about which of a peer's connections stays.

use core::time::Duration;

use crate::{ConnectionId, Instant, node::dial::race::DIAL_TURN};

/// Minimum time to wait for the answer to a liveness probe.
pub(crate) const MIN_PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A pending decision between duplicate connections.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Settling {
    pub(crate) deadline: Instant,
    pub(super) asked: Asked,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Asked {
    /// This node decides, once it knows whether the older connection is alive.
    Alive { old: ConnectionId, probe: u32 },
    /// The peer decides.
    Peer,
    /// A connection replaces those of a worse rank once it has answered.
    Best { best: ConnectionId, probe: u32 },
}

/// A connection that is closed unless its peer is heard on it.
#[derive(Debug)]
pub(crate) struct Suspect {
    pub(crate) deadline: Instant,
    pub(super) old: ConnectionId,
    pub(super) new: ConnectionId,
    pub(super) probe: u32,
}

/// The search for the next process of a peer that is shutting down.
#[derive(Debug)]
pub(crate) struct SuccessorSearch {
    /// When the next dial is due.
    pub(crate) deadline: Instant,
    pub(super) dials: u32,
}

/// The replacement of one silent connection.
#[derive(Debug)]
pub(crate) struct Failover {
    /// When the next step is due.
    pub(crate) deadline: Instant,
    pub(crate) old: ConnectionId,
    pub(super) since: Instant,
    pub(super) stage: FailoverStep,
    /// Number of dials so far, at most `MAX_TURNS`.
    pub(super) dials: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum FailoverStep {
    Dialing,
    Holding,
    Admitting,
    Replaced,
    /// The old connection had already retired. It is abandoned once its successor shows that the peer has not paused.
    Retired {
        successor: ConnectionId,
        probe: u32,
    },
}

impl Failover {
    /// The time between two dials, and for which an attempt can keep further addresses waiting.
    pub(crate) fn turn(&self) -> Duration {
        DIAL_TURN.saturating_mul(self.dials.max(1))
    }

    pub(crate) fn is_holding(&self) -> bool {
        self.stage == FailoverStep::Holding
    }
}
