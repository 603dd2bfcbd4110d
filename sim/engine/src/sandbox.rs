//! The interface through which a scenario has its runs played elsewhere, such as in other processes.

use std::io;

use serde::{Deserialize, Serialize};

pub use crate::explain::Explanation;
use crate::{Exported, Outcome, Scenario, plan::Plan, report::Report, survey::Survey};

/// The destination of an export.
pub type Output = Box<dyn io::Write + Send>;

/// Plays the runs of one scenario.
pub trait Sandbox: Sync {
    /// Returns the result of [`perform`](crate::perform).
    ///
    /// # Errors
    /// The export could not be written.
    fn play(&self, scenario: &dyn Scenario, plan: &Plan, job: &Job, out: Output) -> io::Result<Played>;

    /// Returns the result of `check`, which plays many runs. The scenario's author sees none of their outcomes.
    ///
    /// # Errors
    /// The check has failed.
    fn check(&self, scenario: &dyn Scenario, check: &dyn Fn() -> Result<(), String>) -> Result<(), String>;
}

/// Selects what a run returns beside its outcome.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Job {
    /// Nothing.
    Play,
    /// A [`Report`].
    Record {
        /// The command that replays the run.
        command: String,
    },
    /// An [`Explanation`].
    Explain {
        /// The last step whose messages and log lines are shown.
        last_step: u64,
        /// Whether the sandbox installs a logger for the crate `log`.
        adds_logger: bool,
        /// The command that replays the run.
        command: String,
    },
    /// Every event, written to an [`Output`].
    Export,
    /// The groups of its calls on files.
    Survey,
}

/// The result of a [`Job`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Played {
    pub(crate) outcome: Outcome,
    pub(crate) report: Option<Report>,
    pub(crate) explanation: Option<Explanation>,
    pub(crate) exported: Option<Exported>,
    pub(crate) survey: Option<Survey>,
    /// The run has installed no logger for the crate `log`, and its sandbox could add one.
    pub lacks_logger: bool,
}

impl Played {
    /// Whether the run has failed.
    pub fn has_failed(&self) -> bool {
        self.outcome.result.is_err()
    }
}
