//! The outcome of a shutdown, for the bindings whose shutdown can fail. The core's [`Losses`](node::Losses) decide it.

use std::collections::BTreeSet;

use septa_core::{
    ProtocolId,
    node::{self, Undelivered, UndeliveredCause},
};

use super::{HAS_MACHINES, Host, Running, machines::Phase};
use crate::{Error, ErrorKind, Output, Result};

/// Maximum number of failed dials that the error of a shutdown explains. Keeps its text readable.
const MAX_EXPLAINED_DIALS: usize = 4;

impl Host {
    /// States whether the application takes each [`Output::Dropped`]. Default: false.
    ///
    /// A loss that the application has taken before the shutdown is not one of the [`losses`](Self::losses).
    pub fn set_takes_reports(&mut self, takes_reports: bool) -> Result<()> {
        self.running()?.takes_reports = takes_reports;
        Ok(())
    }

    /// Adds a handler that the shutdown has cut off to the [`losses`](Self::losses), and returns its report.
    pub fn report_cut_handler(&mut self, protocol: &str) -> Result<Output> {
        Ok(self.running()?.report_cut_off(protocol.parse().ok(), UndeliveredCause::StillRunning))
    }

    /// Works like [`report_cut_handler`](Self::report_cut_handler), for calls that were waiting in the binding.
    pub fn report_cut_calls(&mut self) -> Result<Output> {
        Ok(self.running()?.report_cut_off(None, UndeliveredCause::StillCalling))
    }

    /// Returns the error with which the shutdown fails, and the protocols that it concerns. `None` if nothing was lost.
    ///
    /// The error is that of a dial if messages were lost because their peer could not be reached.
    pub fn losses(&mut self) -> Result<Option<(Error, Vec<ProtocolId>)>> {
        let running = self.running()?;
        let Some(summary) = running.losses.summary() else { return Ok(None) };

        let mut text = summary.to_string();
        let mut is_of_dial = false;
        if HAS_MACHINES {
            let unreached = summary.undelivered.iter().filter(|report| running.is_unreached(report));
            let peers = BTreeSet::from_iter(unreached.filter_map(|report| report.peer));
            for failure in peers.iter().filter_map(|peer| running.absent.failure_of(peer)).take(MAX_EXPLAINED_DIALS) {
                text += &format!("; {failure}");
            }
            is_of_dial = !peers.is_empty();
        }

        let error = ErrorKind::Lost.because(text);
        Ok(Some((if is_of_dial { error.of_dial() } else { error }, summary.protocols)))
    }
}

impl Running {
    pub(super) fn record_loss(&mut self, event: &node::Event) {
        let is_taken_in_time = self.takes_reports && matches!(self.phase, Phase::Running);
        if !is_taken_in_time {
            self.losses.record(event);
        }
    }

    fn report_cut_off(&mut self, protocol: Option<ProtocolId>, cause: UndeliveredCause) -> Output {
        let report = Undelivered::new(None, protocol, 0, cause);
        let output = self.translate_report(&report);
        self.losses.record(&node::Event::Undelivered(report));
        output
    }

    fn is_unreached(&self, report: &Undelivered) -> bool {
        use UndeliveredCause::{Denied, Incompatible, NotConnected, WrongPeer};

        // A deadline can end the wait for a peer before the channel gives that peer up.
        let has_never_left =
            !report.is_in_doubt && report.peer.is_some_and(|peer| self.absent.failure_of(&peer).is_some());
        report.messages > 0
            && (matches!(report.cause, NotConnected | Denied | WrongPeer | Incompatible) || has_never_left)
    }
}
