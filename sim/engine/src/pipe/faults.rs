//! The faults of a pipe.

use std::{task::Waker, time::Duration};

use super::tampering::Tampering;
use crate::{link::Throttle, plan::FaultKind};

/// Active and planned faults. A pipe without faults or plain sockets does not allocate it.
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
    pub(super) receiver: Receiver,
    /// The wakers of the plain sockets at the ends, whose timers depend on stalls and on the receiver.
    pub(super) plain_sender: Option<Waker>,
    pub(super) plain_reader: Option<Waker>,
}

/// What the reader's host does with data that arrives.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Receiver {
    #[default]
    Open,
    /// The socket is shut down in both directions, so data resets the connection.
    ShutDown,
    /// It answers nothing.
    PoweredOff,
    /// It has forgotten the connection, and answers with a reset.
    Rebooted,
}

impl Receiver {
    pub(crate) fn has_lost_power(self) -> bool {
        matches!(self, Self::PoweredOff | Self::Rebooted)
    }
}

/// Identifies a fault that stalls pipes. Several of one kind may be active.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct StallId {
    pub(crate) number: u64,
    pub(crate) kind: FaultKind,
}
