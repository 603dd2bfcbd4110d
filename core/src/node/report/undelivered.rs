//! The report of data that the application has sent, and that may not have reached the peer's application.

use core::fmt;

use super::unreturned::Unreturned;
use crate::{PeerId, ProtocolId};

/// Reports messages, or bytes of streams, that were accepted for sending and may not have arrived.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Undelivered {
    /// The intended receiver; `None` for the messages of a topic without subscribers, and for a
    /// [count](UndeliveredCause::Merged).
    pub peer: Option<PeerId>,
    /// The protocol, if the report is about a single one.
    pub protocol: Option<ProtocolId>,
    /// The number of messages; 0 for the bytes of streams. A topic or a machine can have lost more that were in transit.
    pub messages: u64,
    /// The reason.
    pub cause: UndeliveredCause,
    /// Whether the messages are still queued, and are sent once the cause has ended.
    pub is_queued: bool,
    /// Whether the peer may have taken some of the data. If not, sending it again cannot double it.
    pub is_in_doubt: bool,
    pub(crate) unreturned: Unreturned,
}

/// Why data may not have arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UndeliveredCause {
    /// The peer does not serve the protocol.
    #[error("the peer has no such channel open; {}", self.advice())]
    Refused,
    /// The peer accepts no further stream of the channel now.
    #[error("the peer has too many streams, or its channel has too many senders or untaken messages")]
    PeerFull,
    /// The peer has closed its channel. It can still take the messages that it had received.
    #[error("the peer has closed the channel")]
    PeerClosed,
    /// The peer no longer knows which messages it has taken.
    #[error("the peer has restarted or forgotten this sender")]
    Forgotten,
    /// The peer has reset the stream because of a message.
    #[error("the peer has rejected a message; {}", self.advice())]
    Rejected,
    /// The peer's application has stopped reading.
    #[error("the peer has stopped reading or responding")]
    NotTaken,
    /// The peer was not connected in time, or the application has disconnected it.
    #[error("the peer is not connected")]
    NotConnected,
    /// The stream or its connection has ended, and the data cannot be sent again.
    #[error("the stream or its connection has ended")]
    Broken,
    /// The messages were sent in a protocol without acknowledgements.
    #[error("the peer's protocol has no acknowledgements")]
    Unconfirmed,
    /// The deadline of a shutdown has passed, or the machine was stopped.
    #[error("this end has stopped first; {}", self.advice())]
    Stopped,
    /// The messages of a topic were still waiting for a first subscriber.
    #[error("no connected peer has subscribed to the topic")]
    NoSubscriber,
    /// A typed response was not sent, and its request was refused.
    #[error("the response is too long or cannot be encoded")]
    Unsendable,
    /// A shutdown has ended before the application answered requests that it had taken.
    #[error("the shutdown has cut off work on requests; {}", self.advice())]
    Unanswered,
    /// The peer has turned this node away several times in a row.
    #[error("the peer denies this node: its bans or its allow-list probably keep this node out")]
    Denied,
    /// Another peer has answered at the peer's addresses.
    #[error("another peer answers at its address; {}", self.advice())]
    WrongPeer,
    /// The nodes have no protocol or swarm key in common, or the application's handshake was rejected.
    #[error("the handshake with the peer is rejected; {}", self.advice())]
    Incompatible,
    /// The application has dropped or released a stream without finishing it, which resets it.
    #[error("the stream was dropped before it was finished; {}", self.advice())]
    Unfinished,
    /// A channel has waited 10 s for a stream, and waits on. So does its `flush`.
    #[error("the connection has its maximum of streams; {}", self.advice())]
    StreamLimit,
    /// A shutdown has ended a stream of the application that was still open.
    #[error("the shutdown has cut off a stream that was still open; {}", self.advice())]
    StillOpen,
    /// A shutdown has ended calls of this node that had no result yet.
    #[error("the shutdown has cut off calls of this node; {}", self.advice())]
    StillCalling,
    /// The peer's node has confirmed the data, but its application may not have read it.
    #[error("the peer's node had it, but the stream has ended before it was known to be read")]
    Unread,
    /// A shutdown has dropped a handler at its deadline.
    #[error("the shutdown has cut off a handler that was still running; {}", self.advice())]
    StillRunning,
    /// The shutdown of a relay has ended a circuit of the peer. A relay cannot see whether it carried work.
    #[error("the shutdown has cut off a circuit through this relay; {}", self.advice())]
    StillRelaying,
    /// A member has left its cluster, and the last snapshot of its state has failed.
    #[error("the snapshot of the cluster's state could not be saved; {}", self.advice())]
    NotSaved,
    /// A member has left its cluster with data, and was cut off from the other members.
    #[error("no other member of the cluster could be reached to take the state and the cache; {}", self.advice())]
    NotHandedOff,
    /// This report counts the losses of the peers beyond [`MAX_MERGED_PEERS`](crate::node::MAX_MERGED_PEERS). A loss of
    /// stream data counts as one message.
    #[error("these losses concern too many peers to name each")]
    Merged,
    /// The runtime has dropped the node before the peer had confirmed the data.
    #[error("the node has ended without a confirmation")]
    Abandoned,
}

crate::error_hints!(UndeliveredCause {
    Self::Refused => "check its name, and that both ends or neither compress",
    Self::Rejected => "check that both ends have the same type, format and length limit",
    Self::Stopped => "give its shutdown more time",
    Self::Unanswered => "give it more time",
    Self::WrongPeer => "check whether the peer has a new key",
    Self::Incompatible => "dial it to learn the cause",
    Self::Unfinished => "finish it to deliver its data, or reset it to cancel",
    Self::StreamLimit => "run fewer streams and requests at once, or raise `max_streams` and `memory_budget` at both ends",
    Self::StillOpen => "finish or drop it first, read its response, or give the shutdown more time",
    Self::StillCalling => "await them first, or give the shutdown more time",
    Self::StillRunning => "end it at `shutting_down`, or allow more time",
    Self::NotSaved => "check the store of snapshots",
    Self::NotHandedOff => "check the network, and whether the other members run",
    Self::StillRelaying => "its ends report what they have lost",
});

impl Undelivered {
    /// Creates the report of messages that are no longer queued.
    pub fn new(peer: Option<PeerId>, protocol: Option<ProtocolId>, messages: u64, cause: UndeliveredCause) -> Self {
        let is_in_doubt = !matches!(
            cause,
            UndeliveredCause::NoSubscriber | UndeliveredCause::Unsendable | UndeliveredCause::Unanswered
        );
        Self { peer, protocol, messages, cause, is_queued: false, is_in_doubt, unreturned: Unreturned::default() }
    }

    /// Describes what has become of the data, as in "3 messages must wait".
    #[doc(hidden)]
    pub fn outcome(&self) -> &'static str {
        match (self.is_queued, self.is_in_doubt) {
            (true, _) if self.cause == UndeliveredCause::NotConnected => {
                "remained unconfirmed at the disconnect, and will stay queued for a new connection"
            }
            (true, _) => "must wait",
            (false, true) => "may not have arrived",
            (false, false) => "could not be sent",
        }
    }
}

impl fmt::Debug for Undelivered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Undelivered")
            .field("peer", &self.peer)
            .field("protocol", &self.protocol)
            .field("messages", &self.messages)
            .field("cause", &self.cause)
            .field("is_queued", &self.is_queued)
            .field("is_in_doubt", &self.is_in_doubt)
            .finish()
    }
}

impl fmt::Display for Undelivered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.messages {
            0 if self.cause == UndeliveredCause::StillOpen => f.write_str("written data or the end of a stream")?,
            0 if self.cause == UndeliveredCause::StillRunning => f.write_str("a response")?,
            0 if self.cause == UndeliveredCause::StillRelaying => f.write_str("relayed data")?,
            0 => f.write_str("written data")?,
            1 => f.write_str("1 message")?,
            count => write!(f, "{count} messages")?,
        }
        if let Some(peer) = &self.peer {
            write!(f, " for {peer}")?;
        }
        if let Some(protocol) = &self.protocol {
            write!(f, " on {protocol}")?;
        }
        write!(f, " {}: {}", self.outcome(), self.cause)
    }
}

impl core::error::Error for Undelivered {}

crate::error_hints!(Undelivered {
    Self { cause, .. } => cause.hint()?,
});
