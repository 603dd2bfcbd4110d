//! The faults of a pipe.

use std::time::Duration;

use super::tampering::Tampering;
use crate::{link::Throttle, plan::FaultKind};

/// Active and planned faults. A pipe without faults does not allocate it.
#[derive(Default)]
pub(super) struct Faults {
    /// The number of active stalls. Neither end is notified of them.
    pub(super) stalls: u32,
    /// The stalls that have not delayed anything yet.
    pub(super) idle_stalls: Vec<StallId>,
    pub(super) tampering: Tampering,
    /// The stream offset at which the connection is reset.
    pub(super) planned_reset: Option<u64>,
    /// How long a router keeps the mapping of the connection without traffic.
    pub(super) max_idle: Option<Duration>,
    pub(super) throttle: Option<Throttle>,
}

/// Identifies a fault that stalls pipes. Several of one kind may be active.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct StallId {
    pub(crate) number: u64,
    pub(crate) kind: FaultKind,
}
