//! Finds out what is lost with a host that the program frees or leaves before its shutdown has ended.

use std::time::Duration;

use super::{Host, Running, machines::Phase};
use crate::{BUFFER, Error, ErrorKind, Output, Result};

/// Polls without an output after which the search for losses ends. Stops a bug from hanging the end of a program.
const MAX_EMPTY_POLLS: usize = 1000;

impl Host {
    /// Whether data can be lost if the program ends now.
    pub(crate) fn may_have_undelivered(&self) -> bool {
        let is_at_risk =
            |running: &Running| !matches!(running.phase, Phase::Stopped) && running.core.may_have_undelivered();
        self.running.as_ref().is_some_and(is_at_risk)
    }

    /// Stops the host at once and without any I/O. Returns the losses that no event has reported yet.
    pub(crate) fn abandon(&mut self) -> Result<Vec<Error>> {
        let mut losses = Vec::new();
        let Some(running) = self.running.as_mut().filter(|running| !matches!(running.phase, Phase::Stopped)) else {
            return Ok(losses);
        };
        #[cfg(unix)]
        running.own_sockets.close();
        let now = running.now.as_nanos();

        // Without a deadline first, or each open stream of a peer would count as work that is cut off.
        self.shutdown(now)?;
        self.shutdown_within(now, Duration::ZERO)?;

        let mut buffer = vec![0; BUFFER];
        for _ in 0..MAX_EMPTY_POLLS {
            while let Some(output) = self.poll_output(now, &mut buffer)? {
                if let Output::Dropped { error, .. } = output
                    && error.kind() == ErrorKind::Lost
                {
                    losses.push(error);
                }
            }
            if self.timeout(now)? != Some(Duration::ZERO) {
                break;
            }
        }
        Ok(losses)
    }
}
