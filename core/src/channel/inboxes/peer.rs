//! The inbound streams of one peer, and the order of their messages.

use alloc::collections::VecDeque;
use core::mem;

use super::{InboxKey, Opener, Readers};
use crate::{
    ConnectionId, PeerId,
    channel::{
        Inbox, InboxStats,
        capacity::{self, STREAM_PARTS, StreamCapacity},
    },
    shares::{Share, Shares},
};

#[derive(Debug)]
pub(super) struct Peer<S> {
    /// The streams, oldest first.
    pub(super) entries: VecDeque<Entry<S>>,
    /// The peer is queued for its turn.
    pub(super) is_queued: bool,
    pub(super) watch: Watch,
    pub(super) share: Share,
}

/// Which of a peer's messages is noted when the application takes it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Watch {
    None,
    /// The last one that a stream holds.
    Last,
    Next,
}

impl Watch {
    #[inline]
    pub(super) fn is_met(self, has_more: bool) -> bool {
        match self {
            Self::None => false,
            Self::Last => !has_more,
            Self::Next => true,
        }
    }
}

/// A stream that is open or holds untaken messages.
#[derive(Debug)]
pub(super) struct Entry<S> {
    pub(super) number: u64,
    pub(super) connection: ConnectionId,
    pub(super) opener: Opener,
    pub(super) inbox: Inbox,
    /// `None` once the stream has ended.
    pub(super) stream: Option<S>,
    /// The reader has polled since it was last woken.
    pub(super) has_polled: bool,
    /// The channel's limit stopped the reader at its last poll.
    pub(super) is_waiting: bool,
    /// This end has sent a whole message on the stream.
    pub(super) has_sent: bool,
    /// This end sends no more on the stream.
    pub(super) is_retired: bool,
    /// The application rejected a message: no more are taken from this stream.
    pub(super) is_rejected: bool,
    /// That message was rejected for its length. The inbox counts those that it refuses itself.
    pub(super) is_too_long: bool,
}

/// Where the next message of a peer is.
pub(super) enum Next<'a, S> {
    /// On this stream.
    Ready(&'a mut Entry<S>),
    /// On a later stream than this one, which is empty but must be read to its end first.
    BlockedBy(&'a mut Entry<S>),
    Empty,
}

impl<S> Peer<S> {
    pub(super) fn new() -> Self {
        Self { entries: VecDeque::new(), is_queued: false, watch: Watch::None, share: Share::default() }
    }

    /// Counts the streams for [`MAX_STREAMS_PER_PEER`](capacity::MAX_STREAMS_PER_PEER).
    pub(super) fn streams_used(&self, capacity: &StreamCapacity) -> usize {
        let parts = |entry: &Entry<S>| {
            let (messages, bytes) = entry.inbox.level();
            if entry.stream.is_some() { STREAM_PARTS } else { capacity.parts_used(messages, bytes) }
        };
        self.entries.iter().map(parts).sum::<usize>().div_ceil(STREAM_PARTS)
    }

    /// Finds the oldest stream that has a message.
    ///
    /// A stream that the peer has finished is read to its end first, so that messages sent on consecutive streams stay
    /// in order.
    #[inline]
    pub(super) fn next(&mut self, readers: &impl Readers<S>) -> Next<'_, S> {
        // The usual case needs no search.
        if self.entries.front().is_some_and(Entry::has_messages) {
            return self.entries.front_mut().map_or(Next::Empty, Next::Ready);
        }
        let mut finished = None;
        for entry in &mut self.entries {
            if entry.has_messages() {
                return finished.map_or(Next::Ready(entry), Next::BlockedBy);
            }
            if finished.is_none() && entry.stream.as_ref().is_some_and(|stream| !readers.is_receiving(stream)) {
                finished = Some(entry);
            }
        }
        Next::Empty
    }

    /// Charges the account with all that the peer's streams hold.
    pub(super) fn recount(&mut self, account: &mut Shares<PeerId>, readers: &impl Readers<S>) {
        let mut held = 0_usize;
        let mut unfinished = 0_usize;
        for entry in &self.entries {
            held = held.saturating_add(entry.cost()).saturating_add(entry.inbox.unfinished());
            if entry.stream.is_some() {
                unfinished = unfinished.saturating_add(entry.inbox.unfinished());
            }
        }

        // Blocked messages, too, cannot be taken until more is read.
        if self.entries.len() > 1 && matches!(self.next(readers), Next::BlockedBy(_)) {
            unfinished = held;
        }
        account.set(&mut self.share, held, unfinished);
    }

    /// Records that taking messages has changed the cost of one stream.
    #[inline]
    pub(super) fn update(&mut self, account: &mut Shares<PeerId>, before: usize, after: usize) {
        let held = self.share.held().saturating_add(after).saturating_sub(before);
        let unfinished = self.share.unfinished();
        account.set(&mut self.share, held, unfinished);
    }

    /// Wakes the readers that only the channel's limit stops. False if there are none.
    ///
    /// Quiet streams must sleep on. They would line up again, and two peers would wake each other for ever.
    pub(super) fn wake_readers(&mut self, readers: &mut impl Readers<S>) -> bool {
        let mut has_any = false;
        for entry in self.entries.iter_mut().filter(|entry| entry.is_waiting && entry.wants_input()) {
            entry.wake(readers);
            has_any = true;
        }
        has_any
    }

    pub(super) fn entry(&mut self, key: &InboxKey) -> Option<&mut Entry<S>> {
        self.entries.iter_mut().find(|entry| entry.number == key.number)
    }
}

impl<S> Entry<S> {
    pub(super) fn new(number: u64, connection: ConnectionId, opener: Opener, inbox: Inbox, stream: S) -> Self {
        Self {
            number,
            connection,
            opener,
            inbox,
            stream: Some(stream),
            has_polled: false,
            is_waiting: false,
            has_sent: false,
            is_retired: false,
            is_rejected: false,
            is_too_long: false,
        }
    }

    #[inline]
    pub(super) fn has_messages(&self) -> bool {
        self.inbox.level().0 > 0
    }

    pub(super) fn wants_input(&self) -> bool {
        self.stream.is_some() && !self.is_rejected && self.inbox.wants_input()
    }

    /// Whether the stream has ended and all its messages were taken.
    #[inline]
    pub(super) fn is_drained(&self) -> bool {
        self.stream.is_none() && !self.has_messages()
    }

    #[inline]
    pub(super) fn cost(&self) -> usize {
        let (messages, bytes) = self.inbox.level();
        capacity::cost(messages, bytes)
    }

    pub(super) fn stats(&self) -> InboxStats {
        self.inbox.stats().plus(InboxStats { too_long_messages: u64::from(self.is_too_long), ..InboxStats::default() })
    }

    pub(super) fn wake(&mut self, readers: &mut impl Readers<S>) {
        if mem::take(&mut self.has_polled)
            && let Some(stream) = &mut self.stream
        {
            readers.wake_reader(stream);
        }
    }
}
