//! Messages between a node and a connection, with one slot for each kind.

use alloc::boxed::Box;
use core::{net::IpAddr, time::Duration};

use crate::{
    Instant, PeerId, ProtocolSet,
    connection::{CloseReason, DenyReason, Losses, Stats},
};

/// Number of slots in a [`Mailbox`], and so the maximum number of messages that it holds.
pub const SLOTS: usize = 4;

/// Carries messages one way between a node and a connection, at most one of each kind.
///
/// A driver keeps two for each connection of a node. It fills them from [`Connection::poll_node`] and from the node's
/// actions, and delivers their messages to the other side.
///
/// A new message replaces a waiting one of its kind, whose information it includes. Neither side can therefore flood or
/// block the other, and no information is lost. An empty mailbox takes one word.
///
/// [`Connection::poll_node`]: crate::Connection::poll_node
#[derive(Debug)]
pub struct Mailbox<M>(Option<Box<[Option<M>; SLOTS]>>);

// Each connection of a node has two, which are nearly always empty.
const _: () = assert!(size_of::<Mailbox<ToNode>>() == size_of::<usize>());

/// A message that has a slot in a [`Mailbox`].
pub trait Slotted: sealed::Sealed {
    /// Returns the index of the slot, less than [`SLOTS`].
    fn slot(&self) -> usize;
}

mod sealed {
    pub trait Sealed {}
    impl Sealed for super::ToNode {}
    impl Sealed for super::ToConnection {}
}

impl<M> Default for Mailbox<M> {
    fn default() -> Self {
        Self(None)
    }
}

impl<M: Slotted> Mailbox<M> {
    /// Puts a message into its slot, replacing any that is waiting there.
    pub fn put(&mut self, message: M) {
        let slots = self.0.get_or_insert_with(|| Box::new([const { None }; SLOTS]));
        if let Some(slot) = slots.get_mut(message.slot()) {
            *slot = Some(message);
        }
    }

    /// Takes the next message, in the order of a connection's life cycle.
    #[must_use]
    pub fn take(&mut self) -> Option<M> {
        let message = self.0.as_mut()?.iter_mut().find_map(Option::take);
        if self.is_empty() {
            self.0 = None;
        }
        message
    }

    /// Returns the number of waiting messages, at most [`SLOTS`].
    pub fn len(&self) -> usize {
        self.0.iter().flat_map(|slots| slots.iter()).flatten().count()
    }

    /// Whether no message is waiting.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// An opaque message that the driver carries from a connection to its node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ToNode(pub(crate) NodeMessage);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum NodeMessage {
    /// The client on a WebSocket's port waits for admission. No handshake can finish before the verdict.
    Requested(crate::websocket::Remote),
    /// The peer is authenticated and waits for admission.
    Secured {
        peer: PeerId,
    },
    /// Streams can be opened; `is_ready` if the application's handshake is done too.
    Opened {
        is_ready: bool,
        /// See [`Report::is_shutting_down`]. A report would come after the connection has displaced another one.
        is_shutting_down: bool,
    },
    /// The addresses of an open QUIC connection have changed, or a new IP waits for admission.
    Path(Box<crate::quic::Path>),
    Report(Box<Report>),
    /// The last message.
    Closed {
        reason: CloseReason,
        last: Box<Report>,
    },
}

/// The cumulative status of a connection.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Report {
    pub(crate) stats: Stats,
    pub(crate) rtt: Option<Duration>,
    /// The last probe after which the peer was heard.
    pub(crate) probe: u32,
    /// Whether the peer is another node with this end's identity.
    pub(crate) is_twin: bool,
    /// Whether this end has used up its stream IDs.
    pub(crate) lacks_ids: bool,
    /// Whether a close has begun. A retirement alone does not count.
    pub(crate) is_closing: bool,
    /// Whether the process at the other end has said that it is shutting down.
    pub(crate) is_shutting_down: bool,
    pub(crate) losses: Losses,
    /// Set while the peer does not answer.
    pub(crate) silence: Option<Silence>,
    /// Whether every stream is open only for later messages or calls.
    pub(crate) are_streams_idle: bool,
    /// Whether a close would cut off a call or a stream of the application.
    pub(crate) has_work: bool,
    /// At least how long no stream has been opened or has carried data.
    pub(crate) unused_for: Duration,
    /// Bytes that the live streams have carried, except those of ping and identify. It wraps around.
    pub(crate) moved: u32,
    /// Only in the last report.
    pub(crate) usage: Option<Box<crate::connection::Usage>>,
}

/// What is known about a connection on which the peer does not answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Silence {
    /// The path is dead, or the peer has paused.
    Unexplained,
    /// The ping may wait behind sent data, and the peer is not known to give signs of life meanwhile.
    Backlogged,
    /// Data still arrives over QUIC. Either the peer hears nothing, or its acknowledgements wait behind that data.
    Unacknowledged,
    /// This machine has slept, so the peer has probably given the connection up.
    AfterSleep,
}

/// An opaque message that the driver carries from a node to one of its connections.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ToConnection(pub(crate) ConnectionMessage);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ConnectionMessage {
    Admission(Result<(), DenyReason>),
    /// The admission waits for the hold of a failover.
    Held,
    /// The verdict on the candidate of a [`NodeMessage::Path`].
    IpAdmission {
        ip: IpAddr,
        is_admitted: bool,
    },
    Policy {
        /// Protocols that inbound streams can negotiate from now on.
        served: Option<ProtocolSet>,
        /// Number of circuits that it can carry beside its other streams.
        circuits: u16,
        /// Whether to tell the peer that this node is shutting down.
        is_shutting_down: bool,
    },
    Query(Query),
    /// Have the peer confirm the application's data, as a close would.
    Confirm,
    /// Close gracefully with this code, once no stream is left.
    Retire {
        code: u32,
    },
    /// Cancel a retirement.
    Reinstate,
    /// Close gracefully with this code.
    Close {
        code: u32,
    },
    /// Close gracefully for a shutdown, and wait for outstanding data until its deadline.
    CloseBy {
        deadline: Instant,
    },
    /// Close at once, because the path is dead.
    Abandon,
    /// The node has forgotten the connection.
    Retired,
}

/// A question to a connection, which answers with a [`Report`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Query {
    /// Checks that the peer is alive. A report with this number follows once the peer is heard.
    Probe(u32),
    /// A probe after which an idle connection soon reports its [`Silence`].
    UrgentProbe(u32),
    /// A probe with a further report at once, which tells whether the connection is in use.
    Census(u32),
    /// An urgent probe after a sleep. Calls wait for its answer.
    Wake(u32),
}

impl ToNode {
    /// Whether this is the connection's last message.
    pub fn is_last(&self) -> bool {
        matches!(self.0, NodeMessage::Closed { .. })
    }
}

impl Slotted for ToNode {
    fn slot(&self) -> usize {
        match self.0 {
            NodeMessage::Requested(_) | NodeMessage::Secured { .. } | NodeMessage::Path(_) => 0,
            NodeMessage::Opened { .. } => 1,
            NodeMessage::Report(_) => 2,
            NodeMessage::Closed { .. } => 3,
        }
    }
}

impl ToConnection {
    /// Whether this is the last message: the node knows that the connection has closed.
    pub fn is_last(&self) -> bool {
        matches!(self.0, ConnectionMessage::Retired)
    }
}

impl Slotted for ToConnection {
    fn slot(&self) -> usize {
        match self.0 {
            // Precedes admission, which at once answers the streams that the peer has already opened.
            ConnectionMessage::Policy { .. } => 0,
            ConnectionMessage::Admission(_) | ConnectionMessage::Held | ConnectionMessage::IpAdmission { .. } => 1,
            ConnectionMessage::Query(_) => 2,
            ConnectionMessage::Confirm
            | ConnectionMessage::Retire { .. }
            | ConnectionMessage::Reinstate
            | ConnectionMessage::Close { .. }
            | ConnectionMessage::CloseBy { .. }
            | ConnectionMessage::Abandon
            | ConnectionMessage::Retired => 3,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_mailbox_holds_nothing_even_if_it_was_full() {
        let mut mailbox = Mailbox::default();
        for message in
            [ConnectionMessage::Retired, ConnectionMessage::Admission(Ok(())), ConnectionMessage::Close { code: 1 }]
        {
            mailbox.put(ToConnection(message));
        }
        assert_eq!(mailbox.len(), 2);
        assert_eq!(mailbox.take(), Some(ToConnection(ConnectionMessage::Admission(Ok(())))));
        assert!(mailbox.0.is_some());
        assert_eq!(mailbox.take(), Some(ToConnection(ConnectionMessage::Close { code: 1 })));
        assert!(mailbox.is_empty() && mailbox.0.is_none());
        assert_eq!(mailbox.take(), None);
    }
}
