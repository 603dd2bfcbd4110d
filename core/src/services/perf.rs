//! The two ends of a perf stream.

use alloc::boxed::Box;
use core::task::Poll;

use bytes::Bytes;

use super::Failure;
use crate::{
    Connection, Instant,
    connection::{
        Delivery, OpenError, ReadError, Stream, StreamId, Tracking, WriteError,
        codes::stream::{NO_ERROR, PROTOCOL_VIOLATION, RESOURCE_LIMIT},
    },
    entry_point::EntryPoint,
    protocol::perf::{CHUNK_LEN, Client, Error, Progress, Report, STALL_TIMEOUT, Server},
};

/// Measures throughput on a stream that the caller has opened for [perf](crate::protocol::perf).
///
/// Call [`poll`](Self::poll) until it is pending, and again after each event of the stream and at the
/// [deadline](Self::poll_timeout). Release the stream after the report or an error.
#[derive(Debug)]
pub struct Measurement {
    stream: StreamId,
    amounts: Progress,
    /// `None` until the protocol is agreed, or the measured time would include the negotiation.
    client: Option<Client>,
    unsent: Bytes,
    /// The end of the upload, once it is written, and the time until which a slow line has extended the wait for it.
    upload_end: Option<(Delivery, Instant)>,
}

/// The result of one [`Measurement::poll`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Measured {
    /// Another chunk was written or read.
    Progress(Progress),
    /// The run is complete.
    Done(Report),
}

impl Measurement {
    /// Creates a run that sends `upload` bytes and requests `download` bytes.
    pub fn new(stream: StreamId, upload: u64, download: u64) -> Self {
        let amounts = Progress { uploaded: upload, downloaded: download };
        Self { stream, amounts, client: None, unsent: Bytes::new(), upload_end: None }
    }

    /// Returns when to poll again if the stream has no event.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let deadline = self.client.as_ref()?.poll_timeout()?;
        Some(self.upload_end.as_ref().map_or(deadline, |(_, extended)| deadline.max(*extended)))
    }

    /// Writes or reads one chunk.
    pub fn poll(&mut self, connection: &mut Connection, now: Instant) -> Poll<Result<Measured, Failure<Error>>> {
        if let Poll::Ready(measured) = self.transfer(&mut connection.stream(self.stream), now)? {
            return Poll::Ready(Ok(measured));
        }
        if self.poll_timeout().is_none_or(|deadline| now < deadline) {
            return Poll::Pending;
        }
        // The end of the upload can be a whole window behind.
        if let Some((delivery, extended)) = &mut self.upload_end
            && let Some(later) = connection.later_deadline(now, delivery, STALL_TIMEOUT)
        {
            *extended = later;
            return Poll::Pending;
        }
        Poll::Ready(Err(Failure::Protocol(Error::Stalled)))
    }

    fn transfer(&mut self, stream: &mut Stream<'_>, now: Instant) -> Poll<Result<Measured, Failure<Error>>> {
        if self.client.is_none() && stream.protocol().is_none() {
            return match stream.read(&mut [0]) {
                Ok(_) | Err(ReadError::Blocked) => Poll::Pending,
                Err(ReadError::ConnectionLost(reason)) => {
                    Poll::Ready(Err(Failure::Open(OpenError::ConnectionLost(reason))))
                }
                Err(error) => Poll::Ready(Err(Failure::Read(error))),
            };
        }
        if self.client.is_none() {
            stream.set_tracking(Tracking::Untracked);
        }
        let Progress { uploaded, downloaded } = self.amounts;
        let client = self.client.get_or_insert_with(|| Client::new(uploaded, downloaded, now));
        if self.unsent.is_empty() {
            self.unsent = client.poll_transmit(now).unwrap_or_default();
        }
        if !self.unsent.is_empty() {
            while !self.unsent.is_empty() {
                match stream.write_chunk(&mut self.unsent) {
                    Err(WriteError::Blocked) => return Poll::Pending,
                    written => written.map_err(Failure::Write)?,
                };
            }
            return Poll::Ready(Ok(Measured::Progress(client.progress())));
        }
        if self.upload_end.is_none() {
            stream.finish().map_err(Failure::Write)?;
            self.upload_end = Some((Delivery::new(now), now));
        }
        let measured = match stream.read_chunk(CHUNK_LEN) {
            Ok(Some(chunk)) => client.handle_recv(now, &chunk).map(|()| Some(Measured::Progress(client.progress()))),
            Ok(None) => client.handle_eof(now).map(|report| report.map(Measured::Done)),
            Err(ReadError::Blocked) => Ok(None),
            Err(error) => return Poll::Ready(Err(Failure::Read(error))),
        };
        measured.map_err(Failure::Protocol)?.map_or(Poll::Pending, |measured| Poll::Ready(Ok(measured)))
    }
}

/// Counts the peer's upload, and then sends the download.
#[derive(Debug)]
pub(super) struct Serve {
    server: Server,
    unsent: Bytes,
    /// Unlike the server's, it also holds while the last chunk waits for the stream.
    pub(super) deadline: Instant,
    transfer: EntryPoint<Transfer>,
}

type Transfer = fn(&mut Serve, &mut Stream<'_>, Instant) -> Option<Result<(), u32>>;

impl Serve {
    pub(super) fn new(max_download: u64, now: Instant) -> Box<Self> {
        let deadline = now.saturating_add(STALL_TIMEOUT);
        let server = Server::new(max_download, now);
        Box::new(Self { server, unsent: Bytes::new(), deadline, transfer: EntryPoint(Self::transfer) })
    }

    /// Once the stream has ended, returns the code to reset it with, if any.
    pub(super) fn advance(&mut self, stream: &mut Stream<'_>, now: Instant) -> Option<Result<(), u32>> {
        (self.transfer.0)(self, stream, now)
    }

    fn transfer(&mut self, stream: &mut Stream<'_>, now: Instant) -> Option<Result<(), u32>> {
        loop {
            let step = if !self.unsent.is_empty() {
                match stream.write_chunk(&mut self.unsent) {
                    Ok(_) => continue,
                    Err(WriteError::Blocked) => break,
                    Err(_) => return Some(Err(NO_ERROR)),
                }
            } else if let Some(chunk) = self.server.poll_transmit(now) {
                self.unsent = chunk;
                Ok(())
            } else if self.server.is_finished() {
                return Some(Ok(()));
            } else {
                match stream.read_chunk(CHUNK_LEN) {
                    Ok(Some(chunk)) => self.server.handle_recv(now, &chunk),
                    Ok(None) => self.server.handle_eof(now),
                    Err(ReadError::Blocked) => break,
                    Err(_) => return Some(Err(NO_ERROR)),
                }
            };
            match step {
                Ok(()) => self.deadline = now.saturating_add(STALL_TIMEOUT),
                Err(Error::DownloadTooLong { .. }) => return Some(Err(RESOURCE_LIMIT)),
                Err(_) => return Some(Err(PROTOCOL_VIOLATION)),
            }
        }
        (self.deadline <= now).then_some(Err(PROTOCOL_VIOLATION))
    }
}
