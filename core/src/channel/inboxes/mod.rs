//! The receiving half of a channel, for all its peers: fairness, order and a common memory limit.
//!
//! An event loop reads each stream while [`Inboxes`] wants input, and tries again when the stream is woken.
//!
//! ```
//! use bytes::Bytes;
//! use septa_core::{
//!     ConnectionId, Identity,
//!     channel::{Config, TotalLimits, inboxes::{Delivery, Inboxes, Opener, Readers}},
//! };
//!
//! /// The event loop knows its streams by a token.
//! #[derive(Default)]
//! struct Loop { finished: Vec<u32>, to_read: Vec<u32>, has_messages: bool }
//!
//! impl Readers<u32> for Loop {
//!     fn is_receiving(&self, token: &u32) -> bool { !self.finished.contains(token) }
//!     fn wake_reader(&mut self, token: &mut u32) { self.to_read.push(*token) }
//!     fn wake_receivers(&mut self) { self.has_messages = true }
//! }
//!
//! # let (peer, connection) = (Identity::from_ed25519_seed([1; 32]).peer_id(), ConnectionId::from_bits(0));
//! let limits = TotalLimits { max_received_bytes: 100, ..TotalLimits::default() };
//! let (mut inboxes, mut io) = (Inboxes::new(&Config::default(), limits), Loop::default());
//! let key = inboxes.add(peer, connection, Opener::Remote, 7, &io)?;
//!
//! assert!(inboxes.poll_read(&key, &mut io)?.wants_input);
//! inboxes.handle_chunk(&key, &mut Bytes::from_static(b"\x05hello"), &mut io)?;
//! assert!(!inboxes.poll_read(&key, &mut io)?.wants_input, "the channel is full");
//!
//! assert!(io.has_messages);
//! std::assert_matches!(inboxes.recv(&mut io), Some(Delivery::Message { message, .. }) if message.body == "hello");
//! assert_eq!(io.to_read, [7], "there is room again");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod acknowledging;
mod duplex;
mod interface;
mod peer;

use alloc::{collections::VecDeque, vec::Vec};
use core::mem;

use bytes::Bytes;
pub use interface::{AddError, Delivery, Ended, InboxKey, Opener, ReadStep, Readers, Stopped};

use self::peer::{Entry, Next, Peer, Watch};
use super::{
    Config, Epoch, Inbox, InboxStats, Message, TotalLimits,
    capacity::{MAX_BOUNDED_STREAMS_PER_PEER, MAX_STREAMS_PER_PEER, StreamCapacity},
    message,
};
use crate::{
    ConnectionId, PeerId,
    collections::{OrdMap, OrdSet},
    shares::Shares,
};

/// Maximum number of losses that wait to be delivered; further ones are discarded.
///
/// Stops an application that does not receive from filling memory.
pub const MAX_LOST: usize = 1024;

/// The inbound streams of a channel, and the messages received on them. `S` is the caller's handle for a stream.
///
/// Peers take turns, one message each. A stream that a peer has finished is delivered before that peer's later ones.
///
/// Memory is bounded by the [`TotalLimits`], by [`MAX_STREAMS_PER_PEER`] and by the limits of each [`Inbox`]. The total
/// of bytes is checked in [`poll_read`](Self::poll_read). Whole messages can exceed it by:
///
/// * for each read in progress, the messages of one chunk, or the one that a chunk completes;
/// * for each peer, its reserve of 1/4096 of the limit and the messages of one chunk;
/// * messages that wait for an earlier stream of their peer to be read.
#[derive(Debug)]
pub struct Inboxes<S> {
    config: Config,
    limits: TotalLimits,
    max_streams_per_peer: usize,
    /// The bytes that each peer holds.
    account: Shares<PeerId>,
    peers: OrdMap<PeerId, Peer<S>>,
    last_number: u64,
    /// Peers with a message to take, each once, in the order in which they are served.
    ready: VecDeque<PeerId>,
    lost: VecDeque<(PeerId, Epoch)>,
    max_lost: usize,
    /// Peers that may be owed an acknowledgement.
    taken: OrdSet<PeerId>,
    /// The peers with a message that was taken and is still being decoded, and the stream that brought it.
    lent: OrdMap<PeerId, InboxKey>,
    is_closed: bool,
    /// Counters of the streams that were removed.
    past: InboxStats,
}

impl<S> Inboxes<S> {
    /// Creates the receiving half of a channel, without streams. `config` should be [valid](Config::validate).
    pub fn new(config: &Config, limits: TotalLimits) -> Self {
        Self {
            config: config.clone(),
            limits,
            max_streams_per_peer: MAX_STREAMS_PER_PEER,
            account: Shares::of_bytes(limits.max_received_bytes, config.max_message_len),
            peers: OrdMap::new(),
            last_number: 0,
            ready: VecDeque::new(),
            lost: VecDeque::new(),
            max_lost: MAX_LOST,
            taken: OrdSet::new(),
            lent: OrdMap::new(),
            is_closed: false,
            past: InboxStats::default(),
        }
    }

    /// Applies the limits of a bounded heap, before the first stream.
    pub(super) fn bound(&mut self, config: &Config, limits: TotalLimits) {
        *self = Self { is_closed: self.is_closed, ..Self::new(config, limits) };
        self.max_streams_per_peer = MAX_BOUNDED_STREAMS_PER_PEER;
        self.max_lost = limits.max_peers.saturating_mul(4);
    }

    /// Adds a stream to be read. Its handle is kept until [`end`](Self::end).
    ///
    /// # Errors
    /// See [`AddError`].
    pub fn add(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        opener: Opener,
        stream: S,
        readers: &impl Readers<S>,
    ) -> Result<InboxKey, AddError> {
        if self.is_closed {
            return Err(AddError::Closed);
        }
        let is_open = |entry: &Entry<S>| entry.stream.as_ref().is_some_and(|stream| readers.is_receiving(stream));
        if opener == Opener::Remote && self.remote_streams(&peer, connection).any(is_open) {
            return Err(AddError::Duplicate);
        }
        let streams = self.peers.get(&peer).map_or(0, |peer| peer.streams_used(&StreamCapacity::new(&self.config)));
        let has_room =
            if streams == 0 { self.limits.admits_peer(self.peers.len()) } else { streams < self.max_streams_per_peer };
        if !has_room {
            return Err(AddError::Full);
        }
        self.last_number = self.last_number.saturating_add(1);
        let inbox = Inbox::new(&self.config, Epoch::of(connection));
        let entry = Entry::new(self.last_number, connection, opener, inbox, stream);
        self.peers.entry(peer).or_insert_with(Peer::new).entries.push_back(entry);
        Ok(InboxKey { number: self.last_number, peer })
    }

    /// Decides whether to read a chunk from a stream. If not, its reader is woken later. Call before every read.
    ///
    /// At the memory limit, the peer that holds the least is read first. Others wait until its woken reader has called.
    ///
    /// # Errors
    /// See [`Stopped`].
    pub fn poll_read(&mut self, key: &InboxKey, readers: &mut impl Readers<S>) -> Result<ReadStep<'_, S>, Stopped> {
        let has_room = (self.account.is_ample() && self.account.waiting() == 0) || self.ask(key, readers);
        let peer = self.peers.get_mut(&key.peer).filter(|_| !self.is_closed).ok_or(Stopped::Closed)?;
        let entry = peer.entry(key).ok_or(Stopped::Closed)?;
        let stream = entry.stream.as_mut().ok_or(Stopped::Closed)?;
        if entry.inbox.failure().is_some() || entry.is_rejected {
            return Err(Stopped::Violation);
        }
        entry.has_polled = true;
        entry.is_waiting = !has_room;
        Ok(ReadStep { wants_input: has_room && entry.inbox.wants_input(), stream })
    }

    /// Takes the chunk that [`poll_read`](Self::poll_read) asked for. Leaves it if the stream's inbox is full.
    ///
    /// # Errors
    /// See [`Stopped`]. Earlier messages can still be taken.
    pub fn handle_chunk(
        &mut self,
        key: &InboxKey,
        chunk: &mut Bytes,
        readers: &mut impl Readers<S>,
    ) -> Result<(), Stopped> {
        self.handle_input(key, readers, |inbox| inbox.handle_chunk(chunk))
    }

    /// Handles a read that returned the end of the stream. Call [`end`](Self::end) next.
    ///
    /// # Errors
    /// See [`Stopped`]. An end inside a message is a violation. Earlier messages can still be taken.
    pub fn handle_eof(&mut self, key: &InboxKey, readers: &mut impl Readers<S>) -> Result<(), Stopped> {
        self.handle_input(key, readers, Inbox::handle_eof)
    }

    /// Stops reading a stream, however it ended, and drops its handle. Its messages stay until they are taken.
    pub fn end(&mut self, key: &InboxKey, readers: &mut impl Readers<S>) -> Ended {
        let Some(entry) = self.entry(key) else { return Ended::default() };
        entry.stream = None;
        let stats = entry.stats();
        let was_unanswered = entry.opener == Opener::Local && entry.has_sent && stats.received_messages == 0;
        let is_taken = !entry.has_messages() && !entry.is_rejected;
        self.unblock(&key.peer, readers);
        Ended { was_too_long: stats.too_long_messages > 0, was_unanswered, is_taken }
    }

    /// Returns the next event: losses first, then a message of the peer whose turn it is.
    #[inline]
    pub fn recv(&mut self, readers: &mut impl Readers<S>) -> Option<Delivery> {
        if let Some((peer, epoch)) = self.lost.pop_front() {
            return Some(Delivery::Lost { peer, epoch });
        }

        while let Some(&id) = self.ready.front() {
            let Some(peer) = self.peers.get_mut(&id) else {
                self.ready.pop_front();
                continue;
            };

            // A rejection names the message that was taken last, so none may follow one that is lent.
            let next = if self.lent.contains_key(&id) { Next::Empty } else { peer.next(readers) };
            let entry = match next {
                Next::Ready(entry) => entry,
                other => {
                    if let Next::BlockedBy(entry) = other {
                        entry.wake(readers);
                    }
                    peer.is_queued = false;
                    self.ready.pop_front();
                    continue;
                }
            };
            let before = entry.cost();
            let message = entry.inbox.recv();
            let after = entry.cost();
            if entry.inbox.wants_input() || entry.inbox.failure().is_some() {
                entry.wake(readers);
            }

            let number = entry.number;
            let connection = entry.connection;
            let is_drained = entry.is_drained();
            let has_more = entry.has_messages();
            peer.update(&mut self.account, before, after);
            if peer.watch.is_met(has_more) {
                peer.watch = Watch::Last;
                self.taken.insert(id);
            }

            peer.is_queued = has_more || peer.entries.len() > 1;
            if !peer.is_queued {
                self.ready.pop_front();
            } else if self.ready.len() > 1 {
                self.ready.rotate_left(1);
            }

            if is_drained {
                self.remove_drained(&id, readers);
            }
            self.resume(readers);
            if let Ok(message) = message {
                return Some(Delivery::Message { key: InboxKey { number, peer: id }, connection, message });
            }
        }
        None
    }

    /// Returns the length of the next message that [`recv`](Self::recv) would return.
    pub(super) fn next_len(&mut self, readers: &impl Readers<S>) -> Option<usize> {
        self.ready.iter().find_map(|id| match self.peers.get_mut(id)?.next(readers) {
            Next::Ready(entry) => entry.inbox.next_len(),
            Next::BlockedBy(_) | Next::Empty => None,
        })
    }

    /// Takes up to `max` messages if only one peer has any, with one lookup for all. Call [`recv`](Self::recv) next: a
    /// message is left for it, so that it wakes the readers.
    #[inline]
    pub(super) fn recv_run(&mut self, max: usize, mut take: impl FnMut(PeerId, Message)) {
        let is_plain = self.ready.len() == 1 && self.lost.is_empty() && !self.has_loans();
        let Some(&id) = self.ready.front().filter(|_| is_plain) else { return };
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let Some(entry) = peer.entries.front_mut() else { return };
        let before = entry.cost();
        for _ in 0..max.min(entry.inbox.level().0.saturating_sub(1)) {
            let Ok(message) = entry.inbox.recv() else { break };
            take(id, message);
        }
        let after = entry.cost();
        peer.update(&mut self.account, before, after);
    }

    /// Rejects a message that the caller could not decode: drops the later ones of its stream, and stops the reader.
    ///
    /// With `is_too_long`, it counts in [`InboxStats::too_long_messages`], unless the stream was removed already.
    pub fn reject(&mut self, key: &InboxKey, is_too_long: bool, readers: &mut impl Readers<S>) {
        if let Some(entry) = self.entry(key) {
            entry.is_rejected = true;
            entry.is_too_long = is_too_long;
            while entry.inbox.recv().is_ok() {}
            entry.wake(readers);
        }
        self.unblock(&key.peer, readers);
    }

    /// Returns the streams, open or not, of the peers that `is_selected`.
    pub(super) fn keys_of(&self, is_selected: impl Fn(&PeerId) -> bool) -> Vec<InboxKey> {
        let peers = self.peers.iter().filter(|(id, _)| is_selected(id));
        let keys = peers.flat_map(|(id, peer)| peer.entries.iter().map(|it| InboxKey { number: it.number, peer: *id }));
        keys.collect()
    }

    /// Queues a [`Delivery::Lost`], unless [`MAX_LOST`] are queued or the channel is closed.
    pub fn report_lost(&mut self, peer: PeerId, epoch: Epoch, readers: &mut impl Readers<S>) {
        if self.lost.len() < self.max_lost && !self.is_closed {
            self.lost.push_back((peer, epoch));
            readers.wake_receivers();
        }
    }

    /// Stops accepting streams and input, and wakes all readers and receivers. Queued events can still be taken.
    pub fn close(&mut self, readers: &mut impl Readers<S>) {
        self.is_closed = true;
        self.wake_all(readers);
        readers.wake_receivers();
    }

    /// Takes a chunk that had arrived when the channel was closed, beyond all limits. False if it is invalid.
    pub(super) fn absorb(&mut self, key: &InboxKey, mut chunk: Bytes) -> bool {
        let Some(entry) = self.entry(key).filter(|entry| !entry.is_rejected) else { return false };
        entry.inbox.lift_limits();
        entry.inbox.handle_chunk(&mut chunk).is_ok()
    }

    /// Whether [`close`](Self::close) was called.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Returns the counters of a peer's streams that are open or hold untaken messages. `None` if there are none.
    pub fn stats(&self, peer: &PeerId) -> Option<InboxStats> {
        self.peers.get(peer)?.entries.iter().map(Entry::stats).reduce(InboxStats::plus)
    }

    /// Returns the counters of all streams, past and present. Takes time linear in the number of peers.
    pub fn totals(&self) -> InboxStats {
        self.peers.values().flat_map(|peer| &peer.entries).map(Entry::stats).fold(self.past, InboxStats::plus)
    }

    fn entry(&mut self, key: &InboxKey) -> Option<&mut Entry<S>> {
        self.peers.get_mut(&key.peer)?.entry(key)
    }

    fn remote_streams(&self, peer: &PeerId, connection: ConnectionId) -> impl Iterator<Item = &Entry<S>> {
        let entries = self.peers.get(peer).into_iter().flat_map(|peer| &peer.entries);
        entries.filter(move |entry| entry.opener == Opener::Remote && entry.connection == connection)
    }

    fn handle_input(
        &mut self,
        key: &InboxKey,
        readers: &mut impl Readers<S>,
        input: impl FnOnce(&mut Inbox) -> Result<(), message::Error>,
    ) -> Result<(), Stopped> {
        let peer = self.peers.get_mut(&key.peer).filter(|_| !self.is_closed).ok_or(Stopped::Closed)?;
        let entry = peer.entry(key).filter(|entry| entry.stream.is_some()).ok_or(Stopped::Closed)?;
        if entry.is_rejected {
            return Err(Stopped::Violation);
        }
        let result = input(&mut entry.inbox);
        let has_messages = entry.has_messages();
        peer.recount(&mut self.account, readers);
        if has_messages {
            self.enqueue(&key.peer, readers);
        }
        self.resume(readers);
        result.map_err(|_| Stopped::Violation)
    }

    /// Lets the later streams of a peer proceed, after one has ended or dropped its messages.
    fn unblock(&mut self, id: &PeerId, readers: &mut impl Readers<S>) {
        self.remove_drained(id, readers);
        if let Some(peer) = self.peers.get_mut(id) {
            peer.wake_readers(readers);
        }
        self.resume(readers);
        self.enqueue(id, readers);
    }

    /// Queues a peer for its turn if it has a message to take.
    fn enqueue(&mut self, id: &PeerId, readers: &mut impl Readers<S>) {
        let Some(peer) = self.peers.get_mut(id) else { return };
        match peer.next(readers) {
            Next::Ready(_) => {}
            Next::BlockedBy(entry) => return entry.wake(readers),
            Next::Empty => return,
        }
        if !mem::replace(&mut peer.is_queued, true) {
            self.ready.push_back(*id);
        }
        readers.wake_receivers();
    }

    #[inline(never)]
    fn remove_drained(&mut self, id: &PeerId, readers: &impl Readers<S>) {
        let Some(peer) = self.peers.get_mut(id) else { return };
        let drained = peer.entries.iter().filter(|entry| entry.is_drained());
        self.past = drained.map(Entry::stats).fold(self.past, InboxStats::plus);
        peer.entries.retain(|entry| !entry.is_drained());
        peer.recount(&mut self.account, readers);
        if peer.entries.is_empty() {
            self.account.close(&mut peer.share);
            if peer.is_queued {
                // Otherwise a peer that returns before its next turn would have two turns in each round.
                self.ready.retain(|queued| queued != id);
            }
            self.peers.remove(id);
        }
    }

    /// Decides whether a stream can be read while memory is short. If not, its peer waits in line.
    #[inline(never)]
    fn ask(&mut self, key: &InboxKey, readers: &mut impl Readers<S>) -> bool {
        let Some(peer) = self.peers.get_mut(&key.peer) else { return false };
        peer.recount(&mut self.account, readers);

        let mut wants_input = peer.entry(key).is_some_and(|entry| entry.wants_input());
        if !self.account.has_room(&peer.share)
            && let Next::BlockedBy(blocking) = peer.next(readers)
            && blocking.number != key.number
        {
            // An overdraft is for the stream that frees memory. Its reader may have slept while it began to block.
            blocking.wake(readers);
            wants_input = false;
        }

        let was_waiting = peer.share.is_waiting();
        let has_room = wants_input && self.account.ask(key.peer, &mut peer.share);
        if has_room && was_waiting {
            // The peer may have been in line for another of its streams.
            peer.wake_readers(readers);
        }
        self.resume(readers);
        has_room
    }

    /// Wakes the readers of the peer whose turn it is, if there is room.
    #[inline]
    fn resume(&mut self, readers: &mut impl Readers<S>) {
        while let Some(id) = self.account.next_turn() {
            let Some(peer) = self.peers.get_mut(&id) else { return };
            if let Next::BlockedBy(blocking) = peer.next(readers)
                && blocking.wants_input()
            {
                return blocking.wake(readers);
            }
            if peer.wake_readers(readers) {
                return;
            }
            self.account.leave(&mut peer.share);
        }
    }

    #[inline(never)]
    fn wake_all(&mut self, readers: &mut impl Readers<S>) {
        for entry in self.peers.values_mut().flat_map(|peer| &mut peer.entries) {
            entry.wake(readers);
        }
    }
}
