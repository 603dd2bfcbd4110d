//! Perf ("libp2p perf spec"): measures upload and download throughput to a peer.
//!
//! The client sends the download size as eight bytes, uploads any amount of data and finishes its half. The server
//! counts the upload, then sends the requested bytes and finishes its half. Serving perf lets any peer use up the
//! node's bandwidth, so it must be enabled explicitly.

mod client;
mod server;

use core::time::Duration;

use bytes::Bytes;
pub use client::Client;
pub use server::Server;

use crate::{Instant, ProtocolId};

/// The name of the protocol.
pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/perf/1.0.0");

/// Length of the header, which holds the download size as a big-endian unsigned integer.
pub const HEADER_LEN: usize = 8;

/// Maximum number of perf streams that a connection should serve concurrently.
///
/// Stops a peer from taking more than its share of bandwidth by opening many. Further streams are reset.
pub const MAX_INBOUND_STREAMS: usize = 4;

/// How long a run can go without progress.
///
/// Stops a peer that neither reads nor writes from holding a stream. A run that makes progress has no time limit.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Longest chunk that `poll_transmit` returns, in bytes.
pub const CHUNK_LEN: usize = 64 * 1024;

static ZEROS: [u8; CHUNK_LEN] = [0; CHUNK_LEN];

/// Why a run failed. The state machine stays failed, and the stream must be reset.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The stream ended inside the header or before the transfer was complete.
    #[error("the perf stream ended early: received {received} of {expected} bytes")]
    UnexpectedEof {
        /// Number of bytes received.
        received: u64,
        /// Number of bytes expected.
        expected: u64,
    },
    /// The server sent more than requested.
    #[error("the peer sent more than the {expected} bytes requested")]
    TooMuch {
        /// Number of bytes requested.
        expected: u64,
    },
    /// The client requested more than the server allows.
    #[error("{wanted} bytes were requested; the limit is {max}")]
    DownloadTooLong {
        /// Number of bytes requested.
        wanted: u64,
        /// The server's limit in bytes.
        max: u64,
    },
    /// There was no progress for [`STALL_TIMEOUT`].
    #[error("no progress for 30 seconds")]
    Stalled,
}

/// The progress of a run, in payload bytes.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Progress {
    /// Bytes from client to server. The client counts them when `poll_transmit` returns them.
    pub uploaded: u64,
    /// Bytes from server to client. The server counts them when `poll_transmit` returns them.
    pub downloaded: u64,
}

/// The result of a completed run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Report {
    /// Bytes transferred in each direction, equal to the amounts requested.
    pub amounts: Progress,
    /// Time from the start until the server responded to the complete upload. Includes one round trip.
    pub upload_time: Duration,
    /// Time from the end of the upload until the last byte arrived.
    pub download_time: Duration,
}

/// Zeros that are still to be sent.
#[derive(Clone, Copy, Debug)]
struct Outgoing {
    total: u64,
    sent: u64,
}

impl Outgoing {
    fn new(total: u64) -> Self {
        Self { total, sent: 0 }
    }

    /// The next chunk; nothing is copied or allocated.
    fn next_chunk(&mut self) -> Option<Bytes> {
        let left = self.total.saturating_sub(self.sent);
        let len = usize::try_from(left).unwrap_or(usize::MAX).min(CHUNK_LEN);
        let chunk = ZEROS.get(..len).filter(|chunk| !chunk.is_empty())?;
        self.sent = self.sent.saturating_add(u64::try_from(len).unwrap_or(u64::MAX));
        Some(Bytes::from_static(chunk))
    }

    fn is_done(&self) -> bool {
        self.sent == self.total
    }
}

/// Tracks the time of the last progress.
#[derive(Clone, Copy, Debug)]
struct Stall {
    moved: Instant,
}

impl Stall {
    fn moved(&mut self, now: Instant) {
        self.moved = self.moved.max(now);
    }

    fn deadline(&self) -> Option<Instant> {
        Some(self.moved.saturating_add(STALL_TIMEOUT)).filter(|deadline| *deadline != Instant::NEVER)
    }
}
