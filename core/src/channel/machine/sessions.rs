//! The receiver's memory of how many messages each sender has delivered. It outlives streams and connections.

use alloc::{boxed::Box, vec::Vec};

use super::{
    frames::{Receipt, Rejection, UNDECLARED},
    rejections::{self, Rejections},
};
use crate::{
    PeerId,
    channel::inboxes::{InboxKey, Inboxes},
    collections::OrdMap,
    stream_id::StreamId,
};

/// Maximum number of sessions of one peer that have no stream. Beyond it, the oldest is forgotten. Stops a peer that
/// opens one stream after another from displacing the sessions of others.
const MAX_IDLE_SESSIONS_PER_PEER: usize = 16;
/// Maximum number of sessions of all peers that have no stream. Stops throwaway identities from filling memory.
pub(super) const MAX_IDLE_SESSIONS: usize = 16_384;

pub(super) type SessionKey = (PeerId, u64);

#[derive(Default)]
pub(super) struct Sessions {
    table: OrdMap<SessionKey, Session>,
    /// The sessions without a stream, in the order in which they lost it.
    idle: OrdMap<u64, SessionKey>,
    last_rank: u64,
    /// Replaces [`MAX_IDLE_SESSIONS`] on a host with a bounded heap.
    pub(super) max_idle: Option<usize>,
}

struct Session {
    link: Link,
    /// The inbox that still receives messages.
    open: Option<InboxKey>,
    /// Earlier inboxes, while they hold messages.
    sealed: Vec<InboxKey>,
    /// The number of messages that all earlier inboxes have received.
    sealed_messages: u64,
    /// The code of the format that the sender has named.
    format: u8,
    /// Whether the sender is Septa, and so understands the rejection of single messages.
    is_septa: bool,
    /// Boxed, because there are usually none.
    rejections: Option<Box<Rejections>>,
}

impl Session {
    fn owns(&self, inbox: &InboxKey) -> bool {
        self.open == Some(*inbox) || self.sealed.contains(inbox)
    }
}

#[derive(Clone, Copy)]
enum Link {
    Stream(StreamId),
    /// Holds the key in [`Sessions::idle`].
    Idle(u64),
}

impl Sessions {
    pub(super) fn contains(&self, key: &SessionKey) -> bool {
        self.table.contains_key(key)
    }

    pub(super) fn stream(&self, key: &SessionKey) -> Option<StreamId> {
        if let Link::Stream(stream) = self.table.get(key)?.link { Some(stream) } else { None }
    }

    pub(super) fn streams_of(&self, peer: PeerId) -> impl Iterator<Item = StreamId> {
        self.of_peer(peer).filter_map(|(key, _)| self.stream(key))
    }

    /// Begins a session on a stream, or continues one that has no stream.
    pub(super) fn attach(&mut self, key: SessionKey, stream: StreamId, inbox: InboxKey) {
        let link = Link::Stream(stream);
        let open = Some(inbox);
        let session = match self.remove(&key) {
            Some(earlier) => Session { link, open, ..earlier },
            None => Session {
                link,
                open,
                sealed: Vec::new(),
                sealed_messages: 0,
                format: UNDECLARED,
                is_septa: false,
                rejections: None,
            },
        };
        self.table.insert(key, session);
    }

    /// Notes what is known of the sender once it has greeted.
    pub(super) fn describe(&mut self, key: &SessionKey, format: u8, is_septa: bool) {
        if let Some(session) = self.table.get_mut(key) {
            session.format = format;
            session.is_septa |= is_septa;
        }
    }

    #[cfg(feature = "typed")]
    pub(super) fn format(&self, inbox: &InboxKey) -> u8 {
        self.owner(inbox).map_or(UNDECLARED, |(_, session)| session.format)
    }

    /// Rejects the message that was taken last. Returns false if its sender would not understand that.
    #[cfg(feature = "typed")]
    pub(super) fn reject_last(&mut self, key: &SessionKey, inboxes: &Inboxes<StreamId>) -> bool {
        let Some(Receipt { taken, .. }) = self.receipt(key, inboxes) else { return false };
        let Some(session) = self.table.get_mut(key).filter(|session| session.is_septa) else { return false };
        let max_runs = match session.link {
            _ if self.max_idle.is_some() => rejections::MAX_BOUNDED_RUNS,
            Link::Stream(_) => rejections::MAX_RUNS,
            Link::Idle(_) => rejections::MAX_IDLE_RUNS,
        };
        session.rejections.get_or_insert_default().push(taken.saturating_sub(1), max_runs);
        true
    }

    pub(super) fn next_rejection(&self, key: &SessionKey, told_until: u64) -> Option<Rejection> {
        self.table.get(key)?.rejections.as_ref()?.next(key.1, told_until)
    }

    /// Takes no more messages from the session's current stream.
    pub(super) fn seal(&mut self, key: &SessionKey, inboxes: &mut Inboxes<StreamId>) {
        if let Some(session) = self.table.get_mut(key)
            && let Some(inbox) = session.open.take()
        {
            session.sealed_messages = session.sealed_messages.saturating_add(inboxes.seal(&inbox));
            session.sealed.push(inbox);
        }
    }

    /// Notes that a sealed session has lost its stream.
    pub(super) fn detach(&mut self, key: SessionKey) {
        let Some(session) = self.table.get_mut(&key) else { return };
        self.last_rank = self.last_rank.saturating_add(1);
        session.link = Link::Idle(self.last_rank);
        self.idle.insert(self.last_rank, key);
        if let Some(rejections) = &mut session.rejections {
            rejections.shrink_to(rejections::MAX_IDLE_RUNS);
        }

        let oldest = if self.idle_ranks(key.0).count() > MAX_IDLE_SESSIONS_PER_PEER {
            self.idle_ranks(key.0).min().and_then(|rank| self.idle.get(&rank))
        } else {
            self.idle.values().next().filter(|_| self.idle.len() > self.max_idle.unwrap_or(MAX_IDLE_SESSIONS))
        };
        if let Some(oldest) = oldest.copied() {
            self.forget(&oldest);
        }
    }

    pub(super) fn forget(&mut self, key: &SessionKey) {
        self.remove(key);
    }

    /// Returns the session that an inbox belongs to.
    pub(super) fn find(&self, inbox: &InboxKey) -> Option<SessionKey> {
        self.owner(inbox).map(|(key, _)| *key)
    }

    fn owner(&self, inbox: &InboxKey) -> Option<(&SessionKey, &Session)> {
        self.of_peer(inbox.peer()).find(|(_, session)| session.owns(inbox))
    }

    /// Returns the current counts of a session. `None` if it was forgotten.
    pub(super) fn receipt(&mut self, key: &SessionKey, inboxes: &Inboxes<StreamId>) -> Option<Receipt> {
        let session = self.table.get_mut(key)?;
        let lent = inboxes.lent(&key.0).filter(|inbox| session.owns(inbox));
        session.sealed.retain(|inbox| lent == Some(*inbox) || inboxes.stream_stats(inbox).is_some());

        let open = session.open.and_then(|inbox| inboxes.stream_stats(&inbox)).unwrap_or_default();
        let sealed = session.sealed.iter().filter_map(|inbox| inboxes.stream_stats(inbox));
        let queued = sealed.map(|stats| stats.messages).fold(open.messages, usize::saturating_add);
        let waiting = queued.saturating_add(usize::from(lent.is_some()));
        let received = session.sealed_messages.saturating_add(open.received_messages);
        Some(Receipt { session: key.1, taken: received.saturating_sub(waiting as u64), received })
    }

    fn remove(&mut self, key: &SessionKey) -> Option<Session> {
        let session = self.table.remove(key)?;
        if let Link::Idle(rank) = session.link {
            self.idle.remove(&rank);
        }
        Some(session)
    }

    fn of_peer(&self, peer: PeerId) -> impl Iterator<Item = (&SessionKey, &Session)> {
        self.table.range((peer, 0)..=(peer, u64::MAX))
    }

    fn idle_ranks(&self, peer: PeerId) -> impl Iterator<Item = u64> {
        self.of_peer(peer)
            .filter_map(|(_, session)| if let Link::Idle(rank) = session.link { Some(rank) } else { None })
    }
}
