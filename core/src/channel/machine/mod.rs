//! A whole channel as one machine: its queues, its streams and the rules between them.

mod bounded;
mod codec;
#[cfg(feature = "zstd")]
mod compression;
mod delivery;
mod error;
mod event;
mod frames;
#[cfg(feature = "typed")]
mod loan;
mod metrics;
mod options;
#[cfg_attr(not(feature = "typed"), allow(dead_code))]
mod rejections;
mod reopening;
mod reports;
mod rounds;
mod sender;
mod senders;
mod sessions;
mod setup;
mod streams;
#[cfg(test)]
mod tests;
#[cfg(feature = "typed")]
mod typed;

use alloc::{vec, vec::Vec};
use core::fmt;

pub use codec::{Codec, Encoded, Malformed};
#[cfg(feature = "zstd")]
pub use compression::{CompressionLevel, InvalidCompressionLevel};
pub use delivery::Flush;
pub use error::{ChannelError, SendError, TrySendError};
pub use event::{Event, Place, Received};
#[cfg(feature = "typed")]
pub use loan::Loan;
pub use options::ChannelOptions;
pub use reopening::UntoldLosses;
pub use reports::{LossCursor, Returned};

use self::{
    reports::Reports,
    senders::Senders,
    setup::{Mode, Setup},
    streams::Streams,
};
use super::{
    ChannelName, InboxStats, IntoMessage, Message, OutboxStats, Pushed, Variant,
    inboxes::{Delivery, InboxKey},
};
use crate::{
    ConnectionId, FormatError, PeerId, ProtocolId,
    collections::{OrdMap, OrdSet},
};

/// A named, bounded and ordered flow of messages to and from each peer of a node. [`Host::run`](crate::Host::run) runs
/// it, and the async `Channel` is a handle to one.
///
/// Each accepted message reaches the peer's application once and in order, also across reconnects, or the node reports
/// it as [`Undelivered`](crate::node::Event::Undelivered) and the channel [hands it back](Self::take_returned).
/// Third-party protocols and releases without acknowledgements deliver at most once, and in order within each
/// [`Epoch`](super::Epoch); there, a break is reported as a possible loss.
///
/// Messages are queued until the peer is connected. The channel dials only a peer whose connection was lost. Each peer
/// has a queue of its own, so a slow peer does not delay the others. Received messages stay within each peer's own
/// window until [`recv`](Self::recv) takes them.
pub struct Channel {
    setup: Setup,
    codec: Codec,
    senders: Senders,
    streams: Streams,
    reports: Reports,
    /// A call of `take_returned` has found nothing since the last [`Event::Returned`].
    awaits_returned: bool,
    /// Connections with a message that would inflate beyond the limit, until the next round reports it.
    too_long: OrdSet<(PeerId, ConnectionId)>,
    /// Messages that could not be decoded, numbered in their order, until the next round reports them.
    undecodable: OrdMap<(usize, PeerId, ConnectionId), FormatError>,
    /// [`Event::Readable`] was returned, and `recv` has not returned `None` since.
    is_readable_reported: bool,
    is_closed_reported: bool,
}

impl Channel {
    /// Creates the channel `name` for the node `local`. A name looks like `chat` or `/chat/1.0`.
    ///
    /// # Errors
    /// The name or the options are not valid.
    pub fn named(local: PeerId, name: &str, options: ChannelOptions) -> Result<Self, ChannelError> {
        let variant = if Codec::new(&options).is_plain() { Variant::Messages } else { Variant::CompressedMessages };
        let name = ChannelName::of_channel(name)?;
        let mut channel = Self::new(local, name.protocol(variant), Mode::Named, options)?;
        channel.setup.proposed.insert(0, name.acknowledged_protocol(variant));
        channel.setup.served.push(name.acknowledged_protocol(variant));
        Ok(channel)
    }

    /// Creates a channel of a third-party protocol on which both ends share one stream.
    ///
    /// The end that has the first message opens the stream. If both open one at once, both send on the dialer's and
    /// read both. A peer that finishes its half is done with the stream, and the next message opens another.
    ///
    /// # Errors
    /// The options are not valid.
    pub fn shared(local: PeerId, protocol: ProtocolId, options: ChannelOptions) -> Result<Self, ChannelError> {
        Self::new(local, protocol, Mode::Shared, options)
    }

    /// Creates a channel of a third-party protocol on which each end sends on a stream of its own, as in floodsub.
    ///
    /// This end neither writes on nor finishes the peer's stream, because programs such as go-libp2p would conclude
    /// that this node is gone.
    ///
    /// # Errors
    /// The options are not valid.
    pub fn one_way(local: PeerId, protocol: ProtocolId, options: ChannelOptions) -> Result<Self, ChannelError> {
        Self::new(local, protocol, Mode::OneWay, options)
    }

    fn new(local: PeerId, protocol: ProtocolId, mode: Mode, options: ChannelOptions) -> Result<Self, ChannelError> {
        let codec = Codec::new(&options);
        #[cfg(feature = "zstd")]
        if mode != Mode::Named && !codec.is_plain() {
            return Err(ChannelError::ForeignCompression);
        }
        options.validate()?;
        let setup = Setup {
            local,
            proposed: vec![protocol.clone()],
            served: vec![protocol.clone()],
            protocol,
            mode,
            wire: codec.wire_config(&options.config),
            options,
            format: None,
            is_at_least_once: false,
            is_bounded: false,
        };
        Ok(Self {
            streams: Streams::new(&setup),
            setup,
            codec,
            senders: Senders::default(),
            reports: Reports::default(),
            awaits_returned: false,
            too_long: OrdSet::new(),
            undecodable: OrdMap::new(),
            is_readable_reported: false,
            is_closed_reported: false,
        })
    }

    /// The protocol ID of the channel. For a named one it is that of version 1, whichever version a stream has.
    pub fn protocol(&self) -> &ProtocolId {
        &self.setup.protocol
    }

    /// Queues a message for a peer. A message is text or bytes, borrowed or owned; see [`IntoMessage`].
    ///
    /// # Errors
    /// See [`TrySendError`]. Nothing was sent. After `Full`, [`Event::Ready`] follows.
    #[inline]
    pub fn try_send<'m>(&mut self, peer: PeerId, message: impl IntoMessage<'m>) -> Result<Pushed, TrySendError> {
        let message = message.into_message();
        let message = self.codec.encode(message.payload());
        self.push_now(&peer, &message).map_or_else(|| self.enter(peer, &message, None), Ok)
    }

    /// Checks whether [`try_send`](Self::try_send) would accept a message for the peer.
    ///
    /// # Errors
    /// Those of `try_send`. After `Full`, [`Event::Ready`] follows.
    pub fn check_ready(&mut self, peer: PeerId) -> Result<(), TrySendError> {
        self.senders.check_ready(&self.setup, &mut self.reports, peer)
    }

    /// Takes the next message or loss, from each peer in turn. After `None`, [`Event::Readable`] follows.
    #[inline]
    pub fn recv(&mut self) -> Option<Received> {
        if self.codec.is_plain() { self.recv_encoded().map(Received::from) } else { self.recv_compressed() }
    }

    #[inline(never)]
    fn recv_compressed(&mut self) -> Option<Received> {
        loop {
            match self.recv_encoded()? {
                Delivery::Message { key, connection, message: Message { epoch, body } } => {
                    match self.codec.decode(body) {
                        Ok(body) => return Some(Received::Message { peer: key.peer(), epoch, body }),
                        Err(error) => self.reject(&key, connection, &error),
                    }
                }
                lost @ Delivery::Lost { .. } => return Some(lost.into()),
            }
        }
    }

    /// Counts the messages queued for a peer, and those sent or dropped since its queue was created.
    ///
    /// `None` if no message is queued and no stream to the peer is open: its queue is removed then.
    pub fn stats(&self, peer: &PeerId) -> Option<OutboxStats> {
        self.senders.stats(peer)
    }

    /// Counts the messages received on the streams of a peer that are open or hold untaken messages.
    ///
    /// `None` if there is no such stream.
    pub fn received(&self, peer: &PeerId) -> Option<InboxStats> {
        self.streams.inboxes.stats(peer)
    }

    /// The messages to and from all peers since the channel was opened. Takes time linear in the number of peers.
    pub fn totals(&self) -> (OutboxStats, InboxStats) {
        (self.senders.totals(), self.streams.inboxes.totals())
    }

    /// Closes the channel, as a shutdown of the node does. [`Event::Closed`] follows.
    ///
    /// Accepted messages are still delivered, or reported. Those that have arrived can still be taken. Peers
    /// that send are told that their messages are no longer accepted.
    pub fn close(&mut self) {
        if !self.is_closed() {
            self.streams.close();
            self.senders.close();
        }
    }

    /// Whether the channel accepts no more messages.
    #[inline]
    pub fn is_closed(&self) -> bool {
        self.streams.inboxes.is_closed()
    }
}

/// For a scheduler whose senders wait in line, and which uses a [`Codec`] of its own.
#[doc(hidden)]
impl Channel {
    /// Queues a message if the peer has a queue with room, which causes no event. `None` changes nothing.
    #[inline(always)]
    pub fn push_now(&mut self, peer: &PeerId, message: &Encoded<'_>) -> Option<Pushed> {
        self.senders.push_now(&self.setup, peer, message)
    }

    /// Works like [`try_send`](Self::try_send). With a `place`, `Full` means that the caller waits for [`Event::Turn`].
    ///
    /// # Errors
    /// See [`TrySendError`]. After any other outcome than `Full`, the place is empty.
    #[inline]
    pub fn enter(
        &mut self,
        peer: PeerId,
        message: &Encoded<'_>,
        place: Option<&mut Option<Place>>,
    ) -> Result<Pushed, TrySendError> {
        self.senders.push(&self.setup, &mut self.reports, peer, message, place)
    }

    /// Adds messages to the queue that a peer has, until one is refused. Only for a plain channel.
    #[inline]
    pub fn enter_many<M: AsRef<[u8]>>(&mut self, peer: PeerId, messages: &[M], accepted: impl FnMut(Pushed)) {
        self.senders.push_many(&self.setup, peer, messages, accepted);
    }

    /// Removes a sender that gives up. The others keep their places.
    pub fn leave(&mut self, peer: PeerId, place: Place) {
        self.senders.leave(peer, place);
    }

    /// Works like [`recv`](Self::recv), and leaves the decoding to the caller. It causes no event.
    #[inline]
    pub fn recv_encoded(&mut self) -> Option<Delivery> {
        let delivery = self.streams.inboxes.recv(&mut self.streams.readers);
        if delivery.is_none() {
            self.streams.readers.is_readable = false;
            self.is_readable_reported = false;
        }

        // A scheduler that decodes without the lock could acknowledge the message before it rejects it.
        #[cfg(feature = "zstd")]
        if let Some(Delivery::Message { key, message, .. }) = &delivery
            && self.codec.is_too_long(&message.body)
        {
            self.streams.forget_session(key);
        }
        delivery
    }

    /// Whether no message can follow, once [`recv`](Self::recv) has returned `None`.
    #[inline]
    pub fn is_at_end(&self) -> bool {
        self.is_closed() && !self.streams.inboxes.has_loans()
    }

    /// Returns the length of the next message without taking it, which would acknowledge it. Only for a plain channel.
    pub fn next_len(&mut self) -> Option<usize> {
        self.streams.inboxes.next_len(&self.streams.readers)
    }

    /// Appends up to `limit` results of [`recv`](Self::recv) to `events`. Only for a plain channel.
    #[inline]
    pub fn recv_many(&mut self, events: &mut Vec<Received>, limit: usize) {
        let end = events.len().saturating_add(limit);
        while let Some(run) = end.saturating_sub(events.len()).checked_sub(1) {
            let take = |peer, Message { epoch, body }| events.push(Received::Message { peer, epoch, body });
            self.streams.inboxes.recv_run(run, take);
            let Some(delivery) = self.recv_encoded() else { return };
            events.push(delivery.into());
        }
    }

    /// Resets the stream of a message that could not be decoded, and drops its later messages.
    pub fn reject(&mut self, key: &InboxKey, connection: ConnectionId, error: &Malformed) {
        self.streams.forget_session(key);
        self.streams.inboxes.reject(key, error.is_too_long, &mut self.streams.readers);
        if error.is_too_long {
            self.too_long.insert((key.peer(), connection));
        }
    }
}

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Channel").field("protocol", self.protocol()).finish_non_exhaustive()
    }
}
