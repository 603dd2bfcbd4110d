//! The stages of a shutdown. A scheduler reports how much each stage still waits for, and tells its machines.

use core::time::Duration;

use super::Node;
use crate::Instant;

/// How long a stage waits without progress if the shutdown has no deadline. Stops a request that is never answered, or
/// a peer that takes nothing, from delaying the end forever.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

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
    /// The least that was left in this stage, and since when.
    progress: Option<(usize, Instant)>,
    is_graceful: bool,
}

impl Shutdown {
    /// Begins the shutdown, or gives it an earlier deadline. It counts from the last time that `node` was given.
    pub fn begin(&mut self, deadline: Option<Instant>, node: &mut Node) {
        self.stage = self.stage.max(Stage::Draining);
        if node.stage == Stage::Running {
            node.stage = Stage::Draining;
            node.begin_shutdown_notices();
        }

        if let Some(deadline) = deadline {
            let deadline = self.deadline.map_or(deadline, |other| other.min(deadline));
            self.deadline = Some(deadline);
            node.set_drain_deadline(deadline);
        }
    }

    /// Makes the shutdown wait for all work of the application and guess nothing, unless it has stopped waiting for work.
    pub fn make_graceful(&mut self) {
        self.is_graceful |= self.stage <= Stage::Draining;
    }

    /// Whether it waits for every handler, request, call and open stream, until its deadline.
    pub fn is_graceful(&self) -> bool {
        self.is_graceful
    }

    /// The current stage.
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// When all that is left is cut off.
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// When the wait for work or for delivery ends, unless there is progress.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let stalls_at = self.progress.map(|(_, since)| since.saturating_add(STALL_TIMEOUT));
        self.deadline.or(stalls_at).filter(|_| matches!(self.stage, Stage::Draining | Stage::Delivering))
    }

    /// Returns whether the current stage is over. `left` measures what it waits for, and falls with progress.
    pub fn is_stage_over(&mut self, now: Instant, left: usize) -> bool {
        if matches!(self.stage, Stage::Running | Stage::Stopping) {
            return false;
        }
        if self.progress.is_none_or(|(least, _)| left < least) {
            self.progress = Some((left, now));
        }
        left == 0 || self.deadline.or(self.poll_timeout()).is_some_and(|end| end <= now)
    }

    /// Enters the next stage.
    pub fn advance(&mut self, now: Instant, node: &mut Node) {
        self.progress = None;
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
