//! Finds out what is lost with a host that the program frees or leaves before its shutdown has ended.

use std::time::Duration;

use super::{Host, machines::Phase};
use crate::{BUFFER, Error, ErrorKind, Output, Result};

/// Polls without an output after which the search for losses ends. Stops a bug from hanging the end of a program.
const MAX_EMPTY_POLLS: usize = 1000;

impl Host {
    /// Whether data can be lost if the program ends now.
    #[cfg(feature = "capi")]
    pub(crate) fn may_have_undelivered(&self) -> bool {
        let running = self.running.as_ref().filter(|running| !matches!(running.phase, Phase::Stopped));
        running.is_some_and(|running| running.core.may_have_undelivered())
    }

    /// Stops the host at once and without any I/O. Returns each [`Output::Dropped`] that no poll has returned yet.
    pub fn abandon(&mut self) -> Result<Vec<Output>> {
        let mut reports = Vec::new();
        let Some(running) = self.running.as_mut().filter(|running| !matches!(running.phase, Phase::Stopped)) else {
            return Ok(reports);
        };
        #[cfg(all(unix, feature = "capi"))]
        running.own_sockets.close();
        let now = running.now.as_nanos();

        // The program abandons its streams too. The shutdown would report even an idle stream as cut off.
        if let Phase::Running = running.phase {
            for held in running.streams.values_mut() {
                if let Some(stream) = held.id.take().and_then(|id| running.core.stream(id)) {
                    stream.release();
                }
            }
        }
        self.shutdown_gracefully(now, Duration::ZERO)?;

        let mut buffer = vec![0; BUFFER];
        for _ in 0..MAX_EMPTY_POLLS {
            while let Some(output) = self.poll_output(now, &mut buffer)? {
                if matches!(output, Output::Dropped { .. }) {
                    reports.push(output);
                }
            }
            if self.timeout(now)? != Some(Duration::ZERO) {
                break;
            }
        }
        Ok(reports)
    }

    /// Works like [`abandon`](Self::abandon), and returns only the errors about accepted data that is lost.
    pub fn abandon_with_losses(&mut self) -> Result<Vec<Error>> {
        let loss = |report| match report {
            Output::Dropped { error, .. } if error.kind() == ErrorKind::Lost => Some(error),
            _ => None,
        };
        Ok(self.abandon()?.into_iter().filter_map(loss).collect())
    }
}
