use bytes::Bytes;

use super::{Error, HEADER_LEN, Outgoing, Progress, Stall};
use crate::Instant;

/// The end that accepts a perf stream, counts the whole upload and then sends the download.
///
/// It does not buffer the upload. Poll the next chunk only after the previous one is written, so that the server sends
/// no faster than the client reads.
#[derive(Debug)]
pub struct Server {
    state: State,
    max_download: u64,
    uploaded: u64,
    stall: Stall,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Header { bytes: [u8; HEADER_LEN], received: usize },
    Counting { wanted: u64 },
    Sending(Outgoing),
    Failed(Error),
}

impl Server {
    /// Creates a server for a new stream that sends at most `max_download` bytes.
    pub fn new(max_download: u64, now: Instant) -> Self {
        let state = State::Header { bytes: [0; HEADER_LEN], received: 0 };
        Self { state, max_download, uploaded: 0, stall: Stall { moved: now } }
    }

    /// Consumes all of `data`.
    ///
    /// # Errors
    /// The client requested more than `max_download` bytes.
    pub fn handle_recv(&mut self, now: Instant, data: &[u8]) -> Result<(), Error> {
        if !data.is_empty() {
            self.stall.moved(now);
        }

        let payload = match &mut self.state {
            State::Failed(error) => return Err(*error),
            State::Counting { .. } | State::Sending(_) => data.len(),
            State::Header { bytes, received } => {
                let missing = bytes.iter_mut().skip(*received);
                let taken = missing.len().min(data.len());
                for (to, from) in missing.zip(data) {
                    *to = *from;
                }

                *received = received.saturating_add(taken);
                if *received == HEADER_LEN {
                    let wanted = u64::from_be_bytes(*bytes);
                    let max = self.max_download;
                    if wanted > max {
                        return self.fail(Error::DownloadTooLong { wanted, max });
                    }
                    self.state = State::Counting { wanted };
                }
                data.len().saturating_sub(taken)
            }
        };
        self.uploaded = self.uploaded.saturating_add(u64::try_from(payload).unwrap_or(u64::MAX));
        Ok(())
    }

    /// Handles the end of the upload and starts the download.
    ///
    /// # Errors
    /// The header is not complete.
    pub fn handle_eof(&mut self, now: Instant) -> Result<(), Error> {
        self.stall.moved(now);
        match self.state {
            State::Failed(error) => Err(error),
            State::Header { received, .. } => {
                let [received, expected] = [received, HEADER_LEN].map(|len| u64::try_from(len).unwrap_or(u64::MAX));
                self.fail(Error::UnexpectedEof { received, expected })
            }
            State::Counting { wanted } => {
                self.state = State::Sending(Outgoing::new(wanted));
                Ok(())
            }
            State::Sending(_) => Ok(()),
        }
    }

    /// Returns the next chunk to send.
    #[must_use]
    pub fn poll_transmit(&mut self, now: Instant) -> Option<Bytes> {
        let State::Sending(outgoing) = &mut self.state else { return None };
        let chunk = outgoing.next_chunk();
        if chunk.is_some() {
            self.stall.moved(now);
        }
        chunk
    }

    /// Whether [`poll_transmit`](Self::poll_transmit) has output.
    pub fn wants_transmit(&self) -> bool {
        matches!(self.state, State::Sending(outgoing) if !outgoing.is_done())
    }

    /// Whether all output has been polled. After writing it, finish the sending half and drop the server.
    pub fn is_finished(&self) -> bool {
        matches!(self.state, State::Sending(outgoing) if outgoing.is_done())
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) if there is no further progress.
    pub fn poll_timeout(&self) -> Option<Instant> {
        if matches!(self.state, State::Failed(_)) || self.is_finished() { None } else { self.stall.deadline() }
    }

    /// Checks the deadline. Early, late and repeated calls are harmless.
    ///
    /// # Errors
    /// The run has stalled.
    pub fn handle_timeout(&mut self, now: Instant) -> Result<(), Error> {
        match self.state {
            State::Failed(error) => Err(error),
            _ if self.poll_timeout().is_some_and(|deadline| deadline <= now) => self.fail(Error::Stalled),
            _ => Ok(()),
        }
    }

    /// Returns the number of bytes transferred so far.
    pub fn progress(&self) -> Progress {
        let downloaded = match self.state {
            State::Sending(outgoing) => outgoing.sent,
            _ => 0,
        };
        Progress { uploaded: self.uploaded, downloaded }
    }

    fn fail<T>(&mut self, error: Error) -> Result<T, Error> {
        self.state = State::Failed(error);
        Err(error)
    }
}
