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
        /// The connection that it arrived on.
        epoch: Epoch,
        /// The message.
        body: Bytes,
    },
    /// Messages that this node sent were lost with their stream, or may have been.
    ///
    /// The node's [`Undelivered`](crate::node::Event::Undelivered) has their number and the cause. It also reports the
    /// other losses, and needs no call of `recv`.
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
    /// The peer was not connected for [too long](super::ChannelOptions::keep), and its messages were handed back.
    PeerGone(PeerId),
    /// The queue for the peer was found [full](super::TrySendError::Full). Now it has room, or has been dropped.
    Ready(PeerId),
    /// The sender in this place should call [`enter`](super::Channel::enter) again.
    #[doc(hidden)]
    Turn(Place),
    /// The channel is closed, and has delivered or reported every message. Stopping it now loses nothing.
    Closed,
    /// A [`poll_flush`](super::Channel::poll_flush) for the peer was pending, and should be called again.
    Flushed(PeerId),
    /// [`take_returned`](super::Channel::take_returned) has returned `None`, and has a message now.
    Returned,
}

/// The position of a sender among those that wait for room in one queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Place {
    /// The number of the queue. The next queue for the same peer issues the same tickets again.
    pub(super) queue: u64,
    pub(super) ticket: Ticket,
}
