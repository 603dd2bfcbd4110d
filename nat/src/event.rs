//! What a [`Nat`](crate::Nat) asks of its driver, and tells the application.

use alloc::{boxed::Box, string::ToString};
use core::net::SocketAddr;

use bytes::Bytes;
use septa_core::{
    Instant, PeerId,
    machine::{DialogueId, Failure},
    multiaddr::Transport,
    node::{AttemptId, Circuit, DialFailure},
};

use crate::{
    addresses::Announcement,
    relay::{Budget, wire::Status},
};

/// An event of a [`Nat`](crate::Nat). Each stream that it hands over is named by exactly one later event.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// Pass the stream to the node's `handle_dialed_circuit`.
    Dialed {
        /// The attempt that was passed to [`dial`](crate::Nat::dial).
        attempt: AttemptId,
        /// The dialogue of the stream.
        stream: DialogueId,
        /// The circuit that it carries.
        circuit: Circuit,
    },
    /// Pass the failure to the node's `handle_dial_failed`.
    DialFailed {
        /// The attempt that was passed to [`dial`](crate::Nat::dial).
        attempt: AttemptId,
        /// The reason.
        why: RelayError,
    },
    /// Pass the stream to the node's `handle_incoming_circuit`.
    Accepted {
        /// The peer at the other end, as the relay claims.
        source: PeerId,
        /// The dialogue of the stream.
        stream: DialogueId,
        /// The circuit that it carries.
        circuit: Circuit,
    },
    /// Copy bytes between two streams, then call [`handle_spliced`](crate::Nat::handle_spliced).
    Splice {
        /// The circuit.
        id: CircuitId,
        /// The dialogues of the streams.
        streams: [DialogueId; 2],
        /// The bytes that each direction can carry.
        budget: Budget,
        /// When both streams must be reset.
        deadline: Instant,
    },
    /// Reset the stream of this dialogue.
    Discard(DialogueId),
    /// Dial a peer back, then call [`handle_dialed_back`](crate::Nat::handle_dialed_back).
    DialBack(DialBack),
    /// Announce these addresses from now on.
    Announce(Announcement),
    /// A relay on the user's list holds no reservation. Emitted once, although the machine keeps trying.
    RelayFailing(PeerId, RelayError),
    /// A relay that was failing holds a reservation again.
    RelayRecovered(PeerId),
}

/// Identifies a circuit of a relay.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CircuitId(pub(crate) u64);

/// Identifies a [`DialBack`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DialBackId(pub(crate) u64, pub(crate) Transport);

/// A test of a peer's address, by an AutoNAT server.
///
/// Connect from a new port, because the peer's NAT may let the listening one in. Use a new identity, or the peer would
/// close one of two connections as a duplicate. A [`DialBackRun`](crate::autonat::DialBackRun) then sends the message
/// on a stream of [`DIAL_BACK`](crate::autonat::DIAL_BACK), and waits for the answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DialBack {
    /// The test.
    pub id: DialBackId,
    /// The peer to expect.
    pub peer: PeerId,
    /// Its address, of the [transport](Self::transport).
    pub addr: SocketAddr,
    /// The bytes to send, including their length. Empty for AutoNAT v1: then the connection is the answer.
    pub message: Bytes,
}

impl DialBack {
    /// The transport to dial. It is QUIC only after [`Nat::set_listen_addrs`](crate::Nat::set_listen_addrs) has named it.
    pub fn transport(&self) -> Transport {
        self.id.1
    }
}

/// The result of a [`DialBack`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DialBackOutcome {
    /// The address was not dialed, because it is banned or this machine lacks a resource.
    NotDialed,
    /// No connection to the peer was made within [`DIAL_TIMEOUT`](crate::autonat::DIAL_TIMEOUT).
    Unreachable,
    /// The peer was reached, but has not answered.
    Unanswered,
    /// The peer has answered.
    Answered,
}

/// Why a relay has given no reservation or circuit.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RelayError {
    /// The dial of the relay has failed.
    #[error("the relay cannot be reached: {0}")]
    Unreachable(Box<DialFailure>),
    /// The connection to the relay has ended.
    #[error("the connection to the relay was lost")]
    Lost,
    /// The request has failed without an answer.
    #[error("{}", without_answer(*.0))]
    Failed(Failure),
    /// The relay has refused.
    #[error("{}", refusal(*.0))]
    Refused(Status),
}

septa_core::error_hints!(RelayError {
    Self::Unreachable(error) => error.hint()?,
});

impl From<RelayError> for DialFailure {
    fn from(error: RelayError) -> Self {
        Self::Relay { cause: error.to_string() }
    }
}

fn without_answer(failure: Failure) -> &'static str {
    match failure {
        Failure::Unsupported => "the peer is no relay",
        Failure::TimedOut => "the relay did not answer in time",
        Failure::Violation => "the relay has broken the protocol",
        _ => "the relay has ended the request without an answer (it may be at its limit or rate of connections)",
    }
}

fn refusal(status: Status) -> &'static str {
    match status {
        Status::PERMISSION_DENIED => "the relay does not allow this peer (its operator must add the peer's id)",
        Status::RESERVATION_REFUSED => "the relay is full (try later, or another one)",
        Status::RESOURCE_LIMIT_EXCEEDED => {
            "the relay is full, or one end has as many circuits as it may (try later, or have the relay list this peer)"
        }
        Status::NO_RESERVATION => "the peer has no reservation at the relay (check that it runs and uses this relay)",
        Status::CONNECTION_FAILED => "the relay cannot reach the peer, or the peer has refused",
        _ => "the relay has not understood the request",
    }
}
