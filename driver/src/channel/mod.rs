//! Named channels of messages between nodes.
//!
//! [`septa_core::channel::Channel`] makes every decision. This module gives it a task, and lets futures wait for it.

mod codecs;
mod flush;
mod typed;

use std::{collections::BTreeMap, fmt, future::poll_fn, pin::pin, sync::Arc, task::Poll, time::Duration};

pub use septa_core::channel::{
    ChannelError, ChannelName, ChannelOptions, Config, DropCounts, DropReason, Epoch, InboxStats, IntoMessage,
    MESSAGE_OVERHEAD, MessageBody, OutboxStats, Payload, Pushed, Received, Returned, SendError, TrySendError,
    Watermarks, WhenFull,
};
#[cfg(feature = "zstd")]
pub use septa_core::channel::{CompressionLevel, InvalidCompressionLevel};
use septa_core::{
    PeerId, ProtocolId,
    channel::{Channel as Machine, Encoded, Event, Message, Place, inboxes::Delivery},
    node::Undelivered,
};
pub use typed::TypedChannel;

use self::{codecs::Codecs, flush::Flusher};
use crate::{
    Node,
    broadcast::broadcast,
    lines::Lines,
    machine::{Effect, Handle, HandleOwner, Handled},
    tasks::yield_now,
    time::{after, within},
};

/// A named, bounded and ordered flow of messages to and from each peer of a node. Cheap to clone.
///
/// Each accepted message reaches the peer's application once and in order, also across reconnects, or the node reports
/// it as [`Undelivered`] and the channel [hands it back](Self::returned). [`flush`](Self::flush) waits for the outcome.
/// Third-party protocols and releases without acknowledgements deliver at most once, and in order within each
/// [`Epoch`]; there, a break is reported as a possible loss.
///
/// Messages are queued until the peer is connected. The channel dials only a peer whose connection was lost. Each peer
/// has a queue of its own, so a slow peer does not delay the others. Once it holds the high [`Watermarks`], senders
/// wait, in the order in which they came. Received messages stay within each peer's own window until
/// [`recv`](Self::recv) takes them.
///
/// | when | the messages |
/// |---|---|
/// | the connection breaks | continue on the next one. The channel redials, unless you have called `disconnect` |
/// | the peer has no channel of this name | wait until it opens one. That is reported at once, and `flush` fails |
/// | the peer restarts, or closes its channel | are handed back if it may have taken them. The others wait for it |
/// | the peer stays away for [`keep`](ChannelOptions::keep) | are all handed back |
/// | the peer rejects one as too long | are handed back if they were sent and not acknowledged |
/// | the queue is full, and [`WhenFull`] is set to drop | are only counted |
///
/// A channel needs one of its connection's streams. If it has waited 10 s for that, the node reports [`Undelivered`] with
/// `is_queued`, and `flush` waits on. A cause that will not pass, such as a denial or a wrong key, fails a `flush` at once.
///
/// When a restarted peer connects, new messages go to its new process. If this node had dialed the old one, it may first
/// probe that connection for about a second, and the messages of that time are handed back as in doubt. A channel that needs
/// more than 4,096 queues hands back the messages of an absent peer early, unless that peer is kept.
///
/// Dropping the last clone [closes](Self::close) the channel. One that is opened again sends after the closed one. Its `flush`
/// also covers that one, except for losses that a `flush` has already returned. Only the closed handle can hand those back.
#[derive(Clone)]
pub struct Channel {
    shared: Arc<ChannelShared>,
    flusher: Flusher,
}

struct ChannelShared {
    machine: HandleOwner<Machine>,
    protocol: ProtocolId,
    /// `None` if messages are sent as they are.
    codecs: Option<Codecs>,
    /// The senders that have yielded, and those that must not overtake them.
    yielding: Arc<Lines<PeerId>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Interest {
    Message,
    Room(PeerId),
    Turn(Place),
    Flushed(PeerId),
    Returned,
}

impl Handled for Machine {
    type Interest = Interest;

    fn sort(event: &Event) -> Effect<Interest> {
        match *event {
            Event::Readable => Effect::Wakes(Interest::Message),
            Event::Ready(peer) => Effect::Wakes(Interest::Room(peer)),
            Event::Turn(place) => Effect::Wakes(Interest::Turn(place)),
            Event::Flushed(peer) => Effect::Wakes(Interest::Flushed(peer)),
            Event::Returned => Effect::Wakes(Interest::Returned),
            Event::Closed => Effect::Ends,
            _ => Effect::None,
        }
    }

    fn close(&mut self) {
        self.close();
    }

    fn abandon(&mut self) {
        self.abandon();
    }

    #[inline]
    fn is_closed(&self) -> bool {
        self.is_closed()
    }
}

/// # Channels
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
        self.open_channel(Machine::named(self.peer_id(), name, options.clone())?, options)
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
        self.open_channel(Machine::shared(self.peer_id(), protocol, options.clone())?, options)
    }

    /// Opens a channel of a third-party protocol on which each end sends on a stream of its own.
    ///
    /// Floodsub and gossipsub work this way. Messages are framed like those of a [shared
    /// channel](Self::shared_channel).
    ///
    /// This end writes only on the stream that it opened. It neither writes on nor finishes the peer's stream, because
    /// programs such as go-libp2p would conclude that this node is gone.
    ///
    /// Messages are not acknowledged. A Septa peer that has taken them all confirms that when it leaves. If any other
    /// peer leaves first, all messages of the stream are reported as in doubt, and the
    /// [shutdown](Self::shutdown_gracefully) fails unless the application has taken that event.
    ///
    /// # Errors
    /// See [`ChannelError`].
    pub fn one_way_channel(&self, protocol: ProtocolId, options: ChannelOptions) -> Result<Channel, ChannelError> {
        self.open_channel(Machine::one_way(self.peer_id(), protocol, options.clone())?, options)
    }

    fn open_channel(&self, machine: Machine, options: ChannelOptions) -> Result<Channel, ChannelError> {
        let protocol = machine.protocol().clone();
        let codecs = Codecs::new(options);
        let machine = HandleOwner::run(self, "channel", machine)?;
        let flusher = Flusher::new(self, &protocol, &machine);
        Ok(Channel { shared: Arc::new(ChannelShared { machine, protocol, codecs, yielding: Arc::default() }), flusher })
    }
}

impl Channel {
    /// The protocol ID of the channel. For a named one it is that of version 1, whichever version a stream has.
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
        let message = self.encode(message.payload());
        let must_yield = poll_fn(|cx| Poll::Ready(self.shared.machine.poll_proceed(cx).is_pending())).await;
        if must_yield || !self.shared.yielding.is_empty() {
            // Boxed, so that this rare path does not enlarge every future.
            return Box::pin(self.send_in_order(peer, &message, must_yield)).await;
        }
        match self.shared.machine.without_events(|channel| channel.push_now(&peer, &message)) {
            Some(pushed) => Ok(pushed),
            None => self.send_encoded(peer, &message).await,
        }
    }

    /// Sends `messages` to a peer in order, and empties the list. Works like [`send`](Self::send) for each, but takes
    /// the channel's lock once for as many as there is room for. Messages of other senders can come in between.
    ///
    /// Returns the number that were queued. Only [`WhenFull::DropNewest`] makes it less than all. After an error, or
    /// if the future is dropped, the list holds exactly the messages that were not sent. Every message is copied.
    ///
    /// # Errors
    /// See [`SendError`]. It is about the first message that is left.
    pub async fn send_many<M: AsRef<[u8]>>(&self, peer: PeerId, messages: &mut Vec<M>) -> Result<usize, SendError> {
        let mut batch = Batch { messages, sent: 0 };
        let mut queued = 0;
        while let Some(first) = batch.messages.get(batch.sent).map(M::as_ref) {
            queued += usize::from(self.send(peer, first).await? == Pushed::Queued);
            batch.sent += 1;
            if self.shared.codecs.is_none() {
                let rest = batch.messages.get(batch.sent..).unwrap_or_default();
                let count = |pushed| {
                    queued += usize::from(pushed == Pushed::Queued);
                    batch.sent += 1;
                };
                self.shared.machine.with(|channel| channel.enter_many(peer, rest, count));
            }
        }
        Ok(queued)
    }

    /// Queues a message for a peer without waiting.
    ///
    /// # Errors
    /// See [`TrySendError`]. Nothing was sent.
    pub fn try_send<'m>(&self, peer: PeerId, message: impl IntoMessage<'m>) -> Result<Pushed, TrySendError> {
        let message = message.into_message();
        let message = self.encode(message.payload());
        match self.shared.machine.without_events(|channel| channel.push_now(&peer, &message)) {
            Some(pushed) => Ok(pushed),
            None => self.shared.machine.with(|channel| channel.enter(peer, &message, None)),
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
        let message = &self.encode(message.payload());
        let runtime = self.shared.machine.runtime();
        let send_to =
            async |peer| match within(runtime, after(runtime, timeout), self.send_in_order(peer, message, false)).await
            {
                Some(sent) => Ok(sent?),
                None => Err(TrySendError::Full { peer, channel: self.protocol().clone() }),
            };
        let results = broadcast(peers, max_parallel, send_to).await;
        // Only now, so that the messages keep the order of first polls.
        poll_fn(|cx| self.shared.machine.poll_proceed(cx)).await;
        results
    }

    /// Waits until [`try_send`](Self::try_send) would accept a message for the peer. Another sender may take the room
    /// first.
    ///
    /// # Errors
    /// The channel is closed or has too many peers, or the peer is this node.
    pub async fn ready(&self, peer: PeerId) -> Result<(), SendError> {
        self.shared.machine.wait(|channel| unless_full(channel.check_ready(peer)).ok_or(Interest::Room(peer))).await
    }

    /// Waits until the peer's application has taken every message that was accepted for it so far.
    ///
    /// It waits through reconnects, for at most [`keep`](ChannelOptions::keep) each, and for a slow reader without
    /// limit. Messages that [`WhenFull`] has dropped do not count. Dropping the future loses nothing.
    ///
    /// A loss fails the next flush of each clone that existed at that time, whichever of them sent the messages. So give
    /// each task that flushes a clone of its own. A flush also covers the closed channels of this name, and their
    /// losses that no flush has returned.
    ///
    /// # Errors
    /// Messages were given up since the last flush, the peer refuses them, or its protocol has no acknowledgements.
    pub async fn flush(&self, peer: PeerId) -> Result<(), Undelivered> {
        self.flusher.flush(peer).await
    }

    /// Waits for the next message that the channel has given up. `None` once it is closed and has no more.
    ///
    /// Up to 32 MiB of them wait, also after a shutdown; then the oldest are discarded. Dropping the future loses
    /// nothing.
    pub async fn returned(&self) -> Option<Returned> {
        let check = |channel: &mut Machine| match channel.take_returned() {
            None if !channel.is_settled() => Err(Interest::Returned),
            returned => Ok(returned),
        };
        self.shared.machine.wait(check).await
    }

    /// Works like [`returned`](Self::returned) without waiting, as after a [`flush`](Self::flush) that has failed.
    pub fn take_returned(&self) -> Option<Returned> {
        self.shared.machine.with(Machine::take_returned)
    }

    /// Sets whether the messages in doubt are sent again when their receiver has restarted, instead of being handed
    /// back. Its application can then get a message twice. Default: false.
    pub fn set_at_least_once(&self, is_at_least_once: bool) {
        self.shared.machine.with(|channel| channel.set_at_least_once(is_at_least_once));
    }

    /// Waits for the next [`Received`] event, taking messages from each peer in turn.
    ///
    /// `None` means that the channel is closed or the node has shut down, and that every received message was taken.
    /// Several tasks can call this at once. Dropping the future loses nothing.
    pub async fn recv(&self) -> Option<Received> {
        poll_fn(|cx| self.shared.machine.poll_proceed(cx)).await;
        if self.shared.codecs.is_none()
            && let received @ Some(_) =
                self.shared.machine.without_events(|channel| channel.recv_encoded().map(Received::from))
        {
            return received;
        }
        self.wait_and_recv().await
    }

    async fn wait_and_recv(&self) -> Option<Received> {
        match &self.shared.codecs {
            None => self.take(Machine::recv_encoded).await.map(Received::from),
            Some(codecs) => loop {
                let (key, connection, Message { epoch, body }) = match self.take(Machine::recv_encoded).await? {
                    Delivery::Message { key, connection, message } => (key, connection, message),
                    lost @ Delivery::Lost { .. } => return Some(lost.into()),
                };
                match codecs.with(|codec| codec.decode(body)) {
                    Ok(body) => return Some(Received::Message { peer: key.peer(), epoch, body }),
                    Err(error) => self.shared.machine.with(|channel| channel.reject(&key, connection, &error)),
                }
            },
        }
    }

    /// Works like [`recv`](Self::recv), but appends up to `limit` events to `events` and returns their number.
    ///
    /// It waits only for the first, and takes the channel's lock once. On a compressed channel it takes one event. 0
    /// means what `None` means for `recv`, or that `limit` is 0. Dropping the future loses nothing.
    pub async fn recv_many(&self, events: &mut Vec<Received>, limit: usize) -> usize {
        let before = events.len();
        if limit > 0 && self.shared.codecs.is_some() {
            events.extend(self.recv().await);
        } else if limit > 0 {
            let take_all = |channel: &mut Machine| {
                channel.recv_many(events, limit);
                (events.len() > before).then_some(())
            };
            self.take(take_all).await;
        }
        events.len() - before
    }

    /// Counts the messages queued for a peer, and those sent or dropped since its queue was created.
    ///
    /// `None` if no message is queued and no stream to the peer is open: its queue is removed then.
    pub fn stats(&self, peer: &PeerId) -> Option<OutboxStats> {
        self.shared.machine.with(|channel| channel.stats(peer))
    }

    /// Counts the messages received on the streams of a peer that are open or hold untaken messages.
    ///
    /// `None` if there is no such stream.
    pub fn received(&self, peer: &PeerId) -> Option<InboxStats> {
        self.shared.machine.with(|channel| channel.received(peer))
    }

    /// The messages to and from all peers since the channel was opened. Takes time linear in the number of peers.
    pub fn totals(&self) -> (OutboxStats, InboxStats) {
        self.shared.machine.with(|channel| channel.totals())
    }

    /// Closes the channel for all its handles. When this returns, the channel can be opened again.
    ///
    /// Accepted messages are still delivered, or reported. A peer that has received them gets the time of
    /// [`keep`](ChannelOptions::keep) to take them. Waiting senders and receivers are woken.
    /// Peers that send are told that their messages are no longer accepted.
    ///
    /// If the channel is opened again, its messages for a peer wait for those of this one, and its
    /// [`flush`](Self::flush) covers both. [`returned`](Self::returned) has only its own. Each opening costs a few round
    /// trips, so keep the handle if you send often.
    pub fn close(&self) {
        self.shared.machine.close();
    }

    #[inline]
    fn encode<'m>(&self, message: Payload<'m>) -> Encoded<'m> {
        match &self.shared.codecs {
            None => Encoded::plain(message),
            Some(codecs) => codecs.with(|codec| codec.encode(message)),
        }
    }

    /// Sends after the earlier senders that have yielded.
    async fn send_in_order(&self, peer: PeerId, message: &Encoded<'_>, must_yield: bool) -> Result<Pushed, SendError> {
        let ticket = self.shared.yielding.join(peer);
        if must_yield {
            yield_now().await;
        }
        poll_fn(|cx| ticket.poll_first(cx.waker())).await;

        // After one poll, the message is queued or has its place in the machine's line.
        let mut send = pin!(self.send_encoded(peer, message));
        let first = poll_fn(|cx| Poll::Ready(send.as_mut().poll(cx))).await;
        drop(ticket);
        match first {
            Poll::Ready(sent) => sent,
            Poll::Pending => send.await,
        }
    }

    #[inline]
    async fn send_encoded(&self, peer: PeerId, message: &Encoded<'_>) -> Result<Pushed, SendError> {
        let mut line = InLine { machine: &self.shared.machine, peer, place: None };
        let enter = |channel: &mut Machine| {
            let entered = unless_full(channel.enter(peer, message, Some(&mut line.place)));
            entered.ok_or_else(|| line.place.map_or(Interest::Room(peer), Interest::Turn))
        };
        self.shared.machine.wait_unconstrained(enter).await
    }

    /// Waits until `take` returns something. `None` if the channel is closed first.
    #[inline]
    async fn take<T>(&self, mut take: impl FnMut(&mut Machine) -> Option<T>) -> Option<T> {
        let check = |channel: &mut Machine| match take(channel) {
            None if !channel.is_at_end() => Err(Interest::Message),
            taken => Ok(taken),
        };
        self.shared.machine.wait(check).await
    }
}

#[inline]
fn unless_full<T>(result: Result<T, TrySendError>) -> Option<Result<T, SendError>> {
    match result {
        Ok(value) => Some(Ok(value)),
        Err(TrySendError::Failed(error)) => Some(Err(error)),
        Err(_) => None,
    }
}

/// A sender that leaves the line when it is dropped.
struct InLine<'a> {
    machine: &'a Handle<Machine>,
    peer: PeerId,
    place: Option<Place>,
}

impl Drop for InLine<'_> {
    #[inline]
    fn drop(&mut self) {
        if let Some(place) = self.place {
            self.machine.with(|channel| channel.leave(self.peer, place));
        }
    }
}

/// A list that loses its sent messages when this is dropped.
struct Batch<'a, M> {
    messages: &'a mut Vec<M>,
    sent: usize,
}

impl<M> Drop for Batch<'_, M> {
    fn drop(&mut self) {
        self.messages.drain(..self.sent);
    }
}

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Channel").field("protocol", self.protocol()).finish_non_exhaustive()
    }
}
