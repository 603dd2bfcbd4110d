//! The settings of the answering side, and the values that it returns to its caller.

use core::time::Duration;

use crate::{PeerId, requests::rpc::RequestId};

/// How requests are mapped to streams.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// All requests of a peer on one connection share a stream.
    Multiplexed,
    /// Each request has a stream of its own.
    Exchange,
}

/// The limits of the answering side, in addition to the [`Config`](crate::requests::rpc::Config) of each stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Maximum number of requests that the application holds, of all peers. Further ones wait for their turn. Stops
    /// many peers together from occupying the application. Default: 1024.
    #[doc(alias = "max_inbound_requests_in_all")]
    pub max_answering_in_all: usize,
    /// Maximum number of request bytes that wait for the application, for each multiplexed stream or for all exchanges
    /// of a peer. The request that reaches it is still accepted. Stops one peer from filling memory. Default: 1 MiB.
    pub max_received_bytes: usize,
    /// Maximum number of request bytes that wait for the application, of all streams. Stops many peers together from
    /// filling memory. Default: 64 MiB.
    pub max_received_bytes_in_all: usize,
    /// Maximum number of a peer's exchanges that are parked unread. Further ones are refused. Stops a peer from filling
    /// memory with streams. Default: 64.
    pub max_waiting_streams: usize,
    /// How long the request of an exchange or its response can go without progress. Stops
    /// a peer that holds streams without sending or reading. A short timeout fails slow peers. Default: 10 s.
    pub read_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_answering_in_all: 1024,
            max_received_bytes: 1024 * 1024,
            max_received_bytes_in_all: 64 * 1024 * 1024,
            max_waiting_streams: 64,
            read_timeout: Duration::from_secs(10),
        }
    }
}

/// Identifies a stream within one [`Scheduler`](super::Scheduler). Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct StreamKey {
    pub(super) number: u64,
    pub(super) peer: PeerId,
}

impl StreamKey {
    /// Returns the peer that opened the stream.
    pub fn peer(&self) -> PeerId {
        self.peer
    }
}

/// How a stream of requests ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ending {
    /// Every request was answered. Finish the stream.
    Finished,
    /// This end was closed. Write the queued responses, then finish the stream.
    Closed,
    /// The exchange was refused or timed out. Reset the stream.
    Refused,
    /// The peer violated the protocol. Reset the stream.
    Violation,
    /// A request exceeds the maximum length. Reset the stream.
    TooLong,
    /// The stream was lost or replaced, or ended without a whole request.
    Lost,
}

/// The next step for the code that reads and writes a stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// Read one chunk.
    Read,
    /// Leave the data in the stream: its window stops the peer.
    Wait,
    /// [End](super::RequestStream::end) the stream.
    End(Ending),
}

/// Whom to wake. A wake-up of the stream can be spurious.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wake {
    /// The code that reads and writes the stream: write, then ask for the [next step](super::RequestStream::next_step).
    Stream,
    /// The code that works on this request: the response is no longer awaited.
    Cancelled(RequestId),
}

/// The changes of a stream that concern its [`Scheduler`](super::Scheduler). Each is reported once.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[must_use]
pub struct Changes {
    /// A request waits for the application: [announce](super::Scheduler::announce) the stream.
    pub has_request: bool,
    /// The common memory limit stops the stream: [stall](super::Scheduler::stall) it.
    pub is_stalled: bool,
    /// The peer is below its own memory limit again: settle [its streams](super::Scheduler::streams_of).
    pub frees_peer: bool,
}

/// The bytes of memory that a stream's requests and responses occupy.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct Load {
    /// Whole requests that the application has not taken.
    pub(crate) waiting: usize,
    /// A half-received request.
    pub(crate) arriving: usize,
    /// Responses that were not completely written.
    pub(crate) unsent: usize,
}
