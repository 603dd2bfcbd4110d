use bytes::Bytes;

use super::{Error, Outgoing, Progress, Report, Stall};
use crate::Instant;

/// The end that opens a perf stream and takes the measurements.
///
/// Send the chunks from [`poll_transmit`](Self::poll_transmit) in order. Finish the sending half once
/// [`wants_finish`](Self::wants_finish) returns true. [`handle_eof`](Self::handle_eof) returns the report.
#[derive(Debug)]
pub struct Client {
    state: State,
    upload: Outgoing,
    download: u64,
    received: u64,
    started: Instant,
    stall: Stall,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Header,
    /// Lasts until the download starts or the stream ends, which shows that the server has the whole upload.
    Uploading,
    Downloading {
        since: Instant,
    },
    Done,
    Failed(Error),
}

impl Client {
    /// Creates a client that sends `upload` bytes and requests `download` bytes.
    ///
    /// Timing starts at `now`, so create it after the protocol is agreed to exclude the negotiation.
    pub fn new(upload: u64, download: u64, now: Instant) -> Self {
        Self {
            state: State::Header,
            upload: Outgoing::new(upload),
            download,
            received: 0,
            started: now,
            stall: Stall { moved: now },
        }
    }

    /// Returns the next chunk to send. For backpressure, call again only after that chunk is written.
    #[must_use]
    pub fn poll_transmit(&mut self, now: Instant) -> Option<Bytes> {
        let chunk = match self.state {
            State::Header => {
                self.state = State::Uploading;
                Some(Bytes::copy_from_slice(&self.download.to_be_bytes()))
            }
            State::Uploading => self.upload.next_chunk(),
            _ => None,
        };
        if chunk.is_some() {
            self.stall.moved(now);
        }
        chunk
    }

    /// Whether [`poll_transmit`](Self::poll_transmit) has output.
    pub fn wants_transmit(&self) -> bool {
        match self.state {
            State::Header => true,
            State::Uploading => !self.upload.is_done(),
            _ => false,
        }
    }

    /// Whether all output has been polled. Finish the sending half after writing it.
    pub fn wants_finish(&self) -> bool {
        !self.wants_transmit() && !matches!(self.state, State::Failed(_))
    }

    /// Counts received bytes. Their content is ignored.
    ///
    /// # Errors
    /// The server sent more than requested.
    pub fn handle_recv(&mut self, now: Instant, data: &[u8]) -> Result<(), Error> {
        match self.state {
            State::Failed(error) => return Err(error),
            _ if data.is_empty() => return Ok(()),
            State::Uploading if self.upload.is_done() => {
                self.state = State::Downloading { since: now.max(self.started) };
            }
            _ => {}
        }
        self.stall.moved(now);
        self.received = self.received.saturating_add(u64::try_from(data.len()).unwrap_or(u64::MAX));
        if self.received > self.download || matches!(self.state, State::Done) {
            return self.fail(Error::TooMuch { expected: self.download });
        }
        Ok(())
    }

    /// Handles the end of the remote's data. Returns the report on the first call.
    ///
    /// # Errors
    /// The download is incomplete, or the server finished before the upload did and so cannot have counted it.
    pub fn handle_eof(&mut self, now: Instant) -> Result<Option<Report>, Error> {
        let now = now.max(self.started);
        let uploaded_at = match self.state {
            State::Failed(error) => return Err(error),
            State::Done => return Ok(None),
            State::Downloading { since } => since,
            _ => now,
        };
        if self.received < self.download || !self.wants_finish() {
            return self.fail(Error::UnexpectedEof { received: self.received, expected: self.download });
        }
        self.state = State::Done;
        Ok(Some(Report {
            amounts: self.progress(),
            upload_time: uploaded_at.saturating_duration_since(self.started),
            download_time: now.saturating_duration_since(uploaded_at),
        }))
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) if there is no further progress.
    pub fn poll_timeout(&self) -> Option<Instant> {
        if matches!(self.state, State::Done | State::Failed(_)) { None } else { self.stall.deadline() }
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
        Progress { uploaded: self.upload.sent, downloaded: self.received }
    }

    fn fail<T>(&mut self, error: Error) -> Result<T, Error> {
        self.state = State::Failed(error);
        Err(error)
    }
}
