//! The outputs of a channel for the application.

use bytes::Bytes;

use crate::{
    PeerId,
    channel::{Epoch, Message, Ticket, inboxes::Delivery},
};

/// An event that a channel delivers.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Received {
    /// A message.
    Message {
        /// The sender.
        peer: PeerId,
        /// The connection that it arrived on. Messages may be missing between two epochs of a peer, and the last ones
        /// of the older epoch may arrive after the first ones of the newer.
        epoch: Epoch,
        /// The message.
        body: Bytes,
    },
    /// A message that this node sent was lost, or may have been.
    ///
    /// Either its connection was lost while it was being sent: it will not arrive. Or both ends of a shared channel
    /// opened a stream at once, and the peer reset this node's stream unread: messages sent on it until then may not
    /// have arrived.
    Lost {
        /// The intended receiver.
        peer: PeerId,
        /// The connection on which sending began.
        epoch: Epoch,
    },
}

impl From<Delivery> for Received {
    #[inline]
    fn from(delivery: Delivery) -> Self {
        match delivery {
            Delivery::Message { key, message: Message { epoch, body }, .. } => {
                Self::Message { peer: key.peer(), epoch, body }
            }
            Delivery::Lost { peer, epoch } => Self::Lost { peer, epoch },
        }
    }
}

/// Reports what has become possible on a [`Channel`](super::Channel).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum Event {
    /// [`recv`](super::Channel::recv) has something. It comes again only after that has returned `None`.
    Readable,
    /// The peer was not connected for [too long](super::ChannelOptions::keep), and its messages were dropped.
    PeerGone(PeerId),
    /// The queue for the peer was found [full](super::TrySendError::Full). Now it has room, or has been dropped.
    Ready(PeerId),
    /// The sender in this place should call [`enter`](super::Channel::enter) again.
    #[doc(hidden)]
    Turn(Place),
    /// The channel is closed, and the streams have taken all that will be sent. Stopping it now loses nothing.
    Closed,
}

/// The position of a sender among those that wait for room in one queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[doc(hidden)]
pub struct Place {
    /// The number of the queue. The next queue for the same peer issues the same tickets again.
    pub(super) queue: u64,
    pub(super) ticket: Ticket,
}
