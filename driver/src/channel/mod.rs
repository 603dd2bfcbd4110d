//! Named channels of messages between nodes.
//!
//! The state machines of [`septa_core::channel`] queue messages for each peer and parse inbound streams. The tasks here
//! move their bytes: one for each peer with queued messages, one for each inbound stream, and one that accepts those
//! streams.

mod broadcast;
#[cfg(feature = "zstd")]
mod compression;
mod error;
mod form;
mod inbound;
mod listen;
mod options;
mod outgoing;
mod receiving;
mod send;
mod sending;

use std::{
    collections::BTreeMap,
    fmt,
    future::poll_fn,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
#[cfg(feature = "zstd")]
pub use compression::{CompressionLevel, InvalidCompressionLevel};
pub use error::{ChannelError, SendError, TrySendError};
pub use options::ChannelOptions;
pub use septa_core::channel::{
    ChannelName, Config, DropCounts, DropReason, Epoch, InboxStats, IntoMessage, MESSAGE_OVERHEAD, MessageBody,
    OutboxStats, Payload, Pushed, Watermarks, WhenFull,
};
use septa_core::{PeerId, ProtocolId, channel::inboxes::Inboxes};

use self::{form::Form, inbound::Inbound, outgoing::Outgoing, receiving::Receiving};
use crate::{
    Node,
    node::{Refusals, Served},
    waiters::Woken,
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
        /// of the older epoch may arrive after the first ones of the newer; see [`Channel`].
        epoch: Epoch,
        /// The message.
        body: Bytes,
    },
    /// A message that this node sent was lost, or may have been.
    ///
    /// Either its connection was lost while it was being sent: it will not arrive. Or both ends of a [shared
    /// channel](Node::shared_channel) opened a stream at once, and the peer reset this node's stream unread: messages
    /// sent on it until then may not have arrived.
    Lost {
        /// The intended receiver.
        peer: PeerId,
        /// The connection on which sending began.
        epoch: Epoch,
    },
}

/// A named, bounded and ordered flow of messages to and from each peer of a node. Cheap to clone.
///
/// Messages are queued until the peer is connected; the channel does not dial. The first message opens a stream. Each
/// peer has a queue of its own, so a slow peer does not delay the others. Once it holds the high [`Watermarks`],
/// senders wait, in the order in which they came. Received messages stay within each peer's own window until
/// [`recv`](Self::recv) takes them.
///
/// Delivery is at most once, and in order within each [`Epoch`]. When one connection replaces another, for example
/// after two peers dialed each other at once, messages move to the new one and may overtake the last ones of the old.
///
/// Dropping the last clone [closes](Self::close) the channel.
pub struct Channel {
    shared: Arc<ChannelShared>,
}

/// Which streams carry the messages of a channel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Mode {
    /// Each end sends on the stream that it opened. The other end accepts messages by finishing its half at once.
    Named,
    /// Each end sends on the stream that it opened, and leaves its half of the other stream alone.
    OneWay,
    /// Both ends send on the same stream.
    Shared,
}

/// One channel, shared by its handles and its tasks.
///
/// No lock is held across an await or a system call. Lock order: `peers`, then one peer, then `inbound`, then a
/// connection.
struct ChannelShared {
    node: Node,
    protocol: ProtocolId,
    mode: Mode,
    form: Form,
    options: ChannelOptions,
    /// The limits for messages as they are sent, compressed or not.
    wire: Config,
    handles: AtomicUsize,
    is_closed: AtomicBool,
    streams: Served,
    refusals: Refusals,
    peers: Mutex<Peers>,
    inbound: Mutex<Inbound>,
}

/// The peers with queued messages or an open stream to them.
#[derive(Default)]
struct Peers {
    of: BTreeMap<PeerId, Arc<Outgoing>>,
    /// Counts of the peers that were removed.
    past: OutboxStats,
}

impl Node {
    /// Opens the channel `name` with the default options.
    ///
    /// # Errors
    /// See [`ChannelError`].
    pub fn channel(&self, name: &str) -> Result<Channel, ChannelError> {
        self.channel_with(name, ChannelOptions::default())
    }

    /// Opens the channel `name`, for sending and receiving.
    ///
    /// # Errors
    /// See [`ChannelError`].
    pub fn channel_with(&self, name: &str, options: ChannelOptions) -> Result<Channel, ChannelError> {
        let (name, form) = (ChannelName::new(name)?, Form::of(&options, Mode::Named)?);
        self.open_channel(name.protocol(form.variant()), Mode::Named, form, options)
    }

    /// Opens a channel of a third-party protocol on which both ends share one stream.
    ///
    /// Messages are framed as on a named channel: each follows its length, an unsigned varint.
    ///
    /// The end that has the first message opens the stream. If both open one at once, both send on the dialer's and
    /// read both. A peer that finishes its half is done with the stream, and the next message opens another. Messages
    /// are in order within each stream.
    ///
    /// # Errors
    /// See [`ChannelError`].
    pub fn shared_channel(&self, protocol: ProtocolId, options: ChannelOptions) -> Result<Channel, ChannelError> {
        let form = Form::of(&options, Mode::Shared)?;
        self.open_channel(protocol, Mode::Shared, form, options)
    }

    /// Opens a channel of a third-party protocol on which each end sends on a stream of its own.
    ///
    /// Floodsub and gossipsub work this way. Messages are framed like those of a [shared
    /// channel](Self::shared_channel).
    ///
    /// This end writes only on the stream that it opened. It neither writes on nor finishes the peer's stream, because
    /// programs such as go-libp2p would conclude that this node is gone.
    ///
    /// # Errors
    /// See [`ChannelError`].
    pub fn one_way_channel(&self, protocol: ProtocolId, options: ChannelOptions) -> Result<Channel, ChannelError> {
        let form = Form::of(&options, Mode::OneWay)?;
        self.open_channel(protocol, Mode::OneWay, form, options)
    }

    fn open_channel(
        &self,
        protocol: ProtocolId,
        mode: Mode,
        form: Form,
        options: ChannelOptions,
    ) -> Result<Channel, ChannelError> {
        options.validate()?;
        let streams = self.accept(protocol.clone())?;
        let wire = form.wire_config(&options.config);
        let shared = Arc::new(ChannelShared {
            node: self.clone(),
            protocol,
            mode,
            inbound: Mutex::new(Inbound::new(Inboxes::new(&wire, options.limits()))),
            wire,
            refusals: Refusals::new(options.max_peers),
            form,
            options,
            handles: AtomicUsize::new(1),
            is_closed: AtomicBool::new(false),
            streams: Served::new(streams),
            peers: Mutex::default(),
        });
        self.spawn("channel", listen::run(shared.clone()));
        Ok(Channel { shared })
    }
}

impl Channel {
    /// The protocol ID of the channel's streams.
    pub fn protocol(&self) -> &ProtocolId {
        &self.shared.protocol
    }

    /// Sends a message to a peer. Returns once the message is queued; waits while the queue is full.
    ///
    /// Messages to one peer are sent in the order in which the futures are first polled. Dropping the future before it
    /// returns sends nothing. A future that is neither polled nor dropped blocks the senders after it.
    ///
    /// A message is text or bytes, borrowed or owned; see [`IntoMessage`]. A node cannot send to itself.
    ///
    /// # Errors
    /// See [`SendError`]. Nothing was sent.
    pub async fn send<'m>(&self, peer: PeerId, message: impl IntoMessage<'m>) -> Result<Pushed, SendError> {
        let message = message.into_message();
        let message = self.shared.encode(message.payload());
        match send::push_short(&self.shared, &peer, &message) {
            Some(pushed) => Ok(pushed),
            None => send::send(&self.shared, peer, &message).await,
        }
    }

    /// Queues a message for a peer without waiting.
    ///
    /// # Errors
    /// See [`TrySendError`]. Nothing was sent.
    pub fn try_send<'m>(&self, peer: PeerId, message: impl IntoMessage<'m>) -> Result<Pushed, TrySendError> {
        let message = message.into_message();
        let message = self.shared.encode(message.payload());
        match send::push_short(&self.shared, &peer, &message) {
            Some(pushed) => Ok(pushed),
            None => send::try_send(&self.shared, peer, &message),
        }
    }

    /// Sends a message to each of `peers` once, and returns the result for each.
    ///
    /// Works like [`send`](Self::send), for up to `max_parallel` peers at a time and at least one. `timeout` is for
    /// each peer, from when its turn comes. Dropping the future cancels the sends that still wait; others may have been
    /// sent.
    ///
    /// A long [shared](Payload::Shared) message is not copied. The error for a peer that timed out is
    /// [`Full`](TrySendError::Full).
    pub async fn broadcast<'m>(
        &self,
        peers: impl IntoIterator<Item = PeerId>,
        message: impl IntoMessage<'m>,
        timeout: Duration,
        max_parallel: usize,
    ) -> BTreeMap<PeerId, Result<Pushed, TrySendError>> {
        let message = message.into_message();
        broadcast::broadcast(&self.shared, peers, message.payload(), timeout, max_parallel).await
    }

    /// Waits until [`try_send`](Self::try_send) would accept a message for the peer. Another sender may take the room
    /// first.
    ///
    /// # Errors
    /// The channel is closed.
    pub async fn ready(&self, peer: PeerId) -> Result<(), SendError> {
        send::ready(&self.shared, peer).await
    }

    /// Waits for the next [`Received`] event, taking messages from each peer in turn.
    ///
    /// `None` means that the channel is closed or the node has shut down, and that every received message was taken.
    /// Several tasks can call this at once. Dropping the future loses nothing.
    pub async fn recv(&self) -> Option<Received> {
        let mut receiving = Receiving::new(&self.shared);
        poll_fn(|cx| receiving.poll(cx)).await
    }

    /// Counts the messages queued for a peer, and those sent or dropped since its queue was created.
    ///
    /// `None` if no message is queued and no stream to the peer is open: its queue is removed then.
    pub fn stats(&self, peer: &PeerId) -> Option<OutboxStats> {
        let outgoing = self.shared.lock_peers().of.get(peer).cloned();
        outgoing.map(|outgoing| outgoing.stats())
    }

    /// Counts the messages received on the streams of a peer that are open or hold untaken messages.
    ///
    /// `None` if there is no such stream.
    pub fn received(&self, peer: &PeerId) -> Option<InboxStats> {
        self.shared.lock_inbound().inboxes.stats(peer)
    }

    /// The messages to and from all peers since the channel was opened. Takes time linear in the number of peers.
    pub fn totals(&self) -> (OutboxStats, InboxStats) {
        let (past, outgoing) = {
            let peers = self.shared.lock_peers();
            (peers.past, peers.of.values().cloned().collect::<Vec<_>>())
        };
        let sent = outgoing.iter().fold(past, |sum, outgoing| sum.plus(&outgoing.stats()));
        (sent, self.shared.lock_inbound().inboxes.totals())
    }

    /// Closes the channel for all its handles. When this returns, the channel can be opened again.
    ///
    /// Messages queued for an open stream are still sent; others are dropped. Waiting senders and receivers are woken.
    /// Peers that send are told that their messages are no longer accepted.
    pub fn close(&self) {
        self.shared.close();
    }
}

impl Clone for Channel {
    fn clone(&self) -> Self {
        self.shared.handles.fetch_add(1, Ordering::Relaxed);
        Self { shared: self.shared.clone() }
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        if self.shared.handles.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.shared.close();
        }
    }
}

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Channel").field("protocol", self.protocol()).finish_non_exhaustive()
    }
}

impl ChannelShared {
    /// Returns the queue for `peer`, or creates it. It must be [started](Outgoing::start) once it holds a message.
    fn outgoing(&self, peer: PeerId) -> Result<Arc<Outgoing>, SendError> {
        let mut peers = self.lock_peers();
        // Must hold the lock that `close` takes to see all queues.
        if self.is_closed() {
            return Err(SendError::Closed { channel: self.protocol.clone() });
        }
        if let Some(outgoing) = peers.of.get(&peer) {
            return Ok(outgoing.clone());
        }
        self.check_other(peer)?;
        self.check_peers(&peers)?;
        let outgoing = Arc::new(Outgoing::new(peer, &self.wire));
        peers.of.insert(peer, outgoing.clone());
        Ok(outgoing)
    }

    /// Returns the queue for `peer`. `None` if it has none and there is room for one.
    fn find(&self, peer: PeerId) -> Result<Option<Arc<Outgoing>>, SendError> {
        let peers = self.lock_peers();
        match peers.of.get(&peer) {
            Some(outgoing) => Ok(Some(outgoing.clone())),
            None => self.check_other(peer).and_then(|()| self.check_peers(&peers)).map(|()| None),
        }
    }

    /// A node is never connected to itself.
    fn check_other(&self, peer: PeerId) -> Result<(), SendError> {
        if peer == self.node.peer_id() {
            return Err(SendError::ToSelf { channel: self.protocol.clone() });
        }
        Ok(())
    }

    fn check_peers(&self, peers: &Peers) -> Result<(), SendError> {
        if self.options.limits().admits_peer(peers.of.len()) {
            return Ok(());
        }
        Err(SendError::TooManyPeers { channel: self.protocol.clone(), max: self.options.max_peers })
    }

    /// Ends the task of `outgoing` if it has nothing to do, or, given the reason `why`, in any case. False if it goes
    /// on.
    fn end_outgoing(&self, outgoing: &Arc<Outgoing>, why: Option<DropReason>) -> bool {
        let mut woken = Woken::default();
        let mut peers = self.lock_peers();
        let ends = match why {
            None => outgoing.retire(&mut woken),
            Some(why) => {
                outgoing.give_up(why, &mut woken);
                true
            }
        };
        if ends && peers.of.get(&outgoing.peer).is_some_and(|known| Arc::ptr_eq(known, outgoing)) {
            peers.of.remove(&outgoing.peer);
            // Waiting senders may not have left yet.
            let mut past = outgoing.stats();
            past.waiting = 0;
            peers.past = peers.past.plus(&past);
        }
        drop(peers);
        woken.wake();
        ends
    }

    #[inline]
    fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    fn close(&self) {
        let mut woken = Woken::default();
        let peers = {
            let peers = self.lock_peers();
            self.is_closed.store(true, Ordering::Release);
            peers.of.clone()
        };
        peers.values().for_each(|outgoing| outgoing.close(&mut woken));
        self.lock_inbound().close(&mut woken);
        woken.wake();
        self.streams.stop();
    }

    #[inline]
    fn lock_peers(&self) -> MutexGuard<'_, Peers> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[inline]
    fn lock_inbound(&self) -> MutexGuard<'_, Inbound> {
        self.inbound.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
