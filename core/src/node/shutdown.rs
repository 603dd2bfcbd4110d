//! The stages of a shutdown. A scheduler reports whether each stage still waits, and tells its machines.

use super::Node;
use crate::Instant;

/// How far a shutdown has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub enum Stage {
    /// No shutdown has begun.
    #[default]
    Running,
    /// Peers' new connections, requests and streams are refused. Work that was taken goes on, and can use the node.
    Draining,
    /// The application's calls fail, and machines deliver what they have accepted.
    Delivering,
    /// Connections close.
    Closing,
    /// Machines stop, and report what is left.
    Stopping,
}

impl Stage {
    pub(super) fn refuses_inbound(self) -> bool {
        self >= Self::Draining
    }

    /// Whether only machines can still dial.
    pub(super) fn refuses_application(self) -> bool {
        self >= Self::Delivering
    }

    pub(super) fn is_closing(self) -> bool {
        self >= Self::Closing
    }
}

/// The shutdown of one node.
#[derive(Default, Debug)]
pub struct Shutdown {
    stage: Stage,
    /// The earliest of the callers' deadlines.
    deadline: Option<Instant>,
}

impl Shutdown {
    /// Begins the shutdown, or gives it an earlier deadline. It counts from the last time that `node` was given.
    pub fn begin(&mut self, deadline: Instant, node: &mut Node) {
        self.stage = self.stage.max(Stage::Draining);
        if node.stage == Stage::Running {
            node.stage = Stage::Draining;
            node.begin_shutdown_notices();
        }

        let deadline = self.deadline.map_or(deadline, |other| other.min(deadline));
        self.deadline = Some(deadline);
        node.set_drain_deadline(deadline);
    }

    /// The current stage.
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// When all that is left is cut off.
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// When the wait for work or for delivery ends.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.deadline.filter(|_| matches!(self.stage, Stage::Draining | Stage::Delivering))
    }

    /// Returns whether the current stage is over. `is_waiting` tells whether anything that it waits for is left.
    pub fn is_stage_over(&self, now: Instant, is_waiting: bool) -> bool {
        let has_next = !matches!(self.stage, Stage::Running | Stage::Stopping);
        has_next && (!is_waiting || self.deadline.is_some_and(|deadline| deadline <= now))
    }

    /// Enters the next stage.
    pub fn advance(&mut self, now: Instant, node: &mut Node) {
        match self.stage {
            Stage::Draining => {
                self.stage = Stage::Delivering;
                node.prepare_shutdown();
            }
            Stage::Delivering => {
                self.stage = Stage::Closing;
                node.shutdown(now);
            }
            Stage::Closing => self.stage = Stage::Stopping,
            Stage::Running | Stage::Stopping => {}
        }
    }
}
