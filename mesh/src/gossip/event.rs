//! The output of gossip for the application.

use alloc::{sync::Arc, vec::Vec};
use core::fmt;

use bytes::Bytes;
use septa_core::PeerId;

use super::wire::{IdForm, Origin};

/// Something that has happened on a topic. Only the losses of own messages can concern a topic that is not joined.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Event {
    /// A new, valid message of another node. On a topic with validation, it follows [`Verdict::Accept`].
    Message(Message),
    /// A new message waits for [`Gossip::judge`](super::Gossip::judge). Its signature has been checked.
    Validate {
        /// Identifies the message in the verdict.
        ticket: Ticket,
        /// The message.
        message: Message,
    },
    /// No verdict came within [`validation_timeout`](super::Config::validation_timeout). The message is ignored.
    Expired {
        /// The ticket, which is no longer valid.
        ticket: Ticket,
        /// The message's topic.
        topic: Arc<str>,
    },
    /// A message was dropped. Not repeated for this topic and cause until [`LossEnded`](Self::LossEnded).
    ///
    /// For [`Loss::QueueFull`] and [`Loss::ConnectionLost`], each peer that misses messages has its own event.
    LossBegan {
        /// The message's topic.
        topic: Arc<str>,
        /// Why it was dropped.
        cause: Loss,
        /// The peer that sent it, for [`Loss::QueueFull`] and [`Loss::ConnectionLost`] the one that misses it, and for
        /// [`Loss::AuthorRate`] its author.
        peer: PeerId,
    },
    /// No message was dropped for this cause for a minute.
    LossEnded {
        /// The topic.
        topic: Arc<str>,
        /// Why messages were dropped.
        cause: Loss,
        /// How many were dropped.
        count: u64,
    },
}

/// A received message. Cheap to clone.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Message {
    /// The topic.
    pub topic: Arc<str>,
    /// The author, proved by its signature; `None` if messages are unsigned.
    pub author: Option<PeerId>,
    /// The author's sequence number; `None` if messages are unsigned.
    pub seqno: Option<u64>,
    /// The connected peer that delivered the message first.
    #[doc(alias("propagation_source", "ReceivedFrom"))]
    pub via: PeerId,
    /// The payload.
    pub data: Bytes,
    /// The result of the id function, if there is one.
    pub(crate) custom_id: Option<Arc<[u8]>>,
}

impl Message {
    /// Returns the result of the [id function](super::Config::message_id), or else the id of the specification.
    ///
    /// That is the author's binary peer id and 8 bytes of sequence number, as in go-libp2p.
    #[doc(alias("message_id", "MessageId"))]
    pub fn id(&self) -> Vec<u8> {
        message_id(self.custom_id.as_deref(), self.author, self.seqno)
    }
}

pub(crate) fn message_id(custom_id: Option<&[u8]>, author: Option<PeerId>, seqno: Option<u64>) -> Vec<u8> {
    match (custom_id, author, seqno) {
        (None, Some(author), Some(seqno)) => IdForm::Go.id(&Origin { author, seqno }),
        _ => custom_id.unwrap_or_default().to_vec(),
    }
}

/// Identifies a message that waits for a verdict. Never reused by a machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Ticket(pub(super) u64);

/// The application's judgement of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(alias("MessageAcceptance", "ValidationResult"))]
pub enum Verdict {
    /// Deliver and forward it.
    Accept,
    /// Drop it without a penalty.
    Ignore,
    /// Drop it, and penalise each peer that sends it. Only for messages that every honest peer rejects.
    Reject,
}

/// Why a message was dropped. Displays as the cause and what to try.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Loss {
    /// It is signed and this node expects unsigned messages, or the reverse.
    SigningDiffers,
    /// Every implementation refuses it, for example for a wrong signature.
    Invalid,
    /// Only some implementations accept it, so forwarding it could get this node penalised.
    Disputed,
    /// It is too long to deliver.
    TooLong,
    /// It was delivered here, but is too long for a peer of the mesh, or for all peers.
    TooLongToForward,
    /// Its sequence number lies in its author's replay window.
    Replayed,
    /// The table of seen ids has no room for the peer.
    SeenFull,
    /// Too many messages wait for a verdict, or its verdict came too late.
    SlowValidator,
    /// The verdict was [`Verdict::Ignore`] or [`Verdict::Reject`].
    Refused,
    /// The queue for a peer is full, and the backlog is full too, or the peer has stopped reading.
    QueueFull,
    /// The peer exceeds the topic's [rate for forwarders](super::Gossip::set_rates).
    ForwarderRate,
    /// Its author exceeds the topic's [rate for authors](super::Gossip::set_rates).
    AuthorRate,
    /// A connection broke, and the peer has missed more than was kept to send again. Such a gap counts as one message.
    ConnectionLost,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SigningDiffers => "one end signs its messages and the other does not; use the same `signing` on both",
            Self::Invalid => "the signature or the author is invalid",
            Self::Disputed => "the signature, sequence number or encoding is one that some implementations refuse",
            Self::TooLong => "too long; send shorter messages, or raise `max_message_len` on all peers",
            Self::TooLongToForward => {
                "delivered, but too long to forward to some peers; send shorter messages, or raise `max_message_len` \
                 if all peers read them"
            }
            Self::Replayed => "the sequence number is old; check the author's clock, or switch `replay_window` off",
            Self::SeenFull => "the table of seen ids is full; raise `max_seen` if this rate is expected",
            Self::SlowValidator => {
                "the validator is too slow for `validation_timeout`, `max_pending_messages` or `max_pending_bytes`"
            }
            Self::ForwarderRate => "the peer passes on more messages than the topic's rate allows",
            Self::AuthorRate => "the peer writes more messages than the topic's rate allows",
            Self::ConnectionLost => {
                "the connection broke, and the peer has missed more than was kept for it; `max_queue_messages` and \
                 `max_queue_bytes` limit that"
            }
            Self::Refused => "the validator did not accept them",
            Self::QueueFull => {
                "the peer reads too slowly; send less, or raise `max_backlog_bytes` and, for long messages, \
                 `max_cache_bytes`"
            }
        })
    }
}
