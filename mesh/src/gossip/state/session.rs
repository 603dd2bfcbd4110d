//! What outlasts a connection: the count of the messages between two Septa nodes, or the topics of another peer.

use alloc::{boxed::Box, collections::VecDeque, sync::Arc, vec::Vec};
use core::time::Duration;

use septa_core::{Instant, PeerId};

use super::{
    keys::TopicKey,
    queue::{Load, Queued},
};
use crate::gossip::Config;

/// For how long sent messages and suspended sessions are kept. By default, a dead connection ends well before.
pub(crate) const RESUME_TIME: Duration = Duration::from_secs(60);
/// Maximum number of suspended sessions. Stops changing identities from filling memory.
pub(crate) const MAX_SUSPENDED: usize = 64;

#[derive(Default)]
pub(crate) struct Session {
    pub(crate) received: u64,
    sent: u64,
    /// The topics of a go or js peer on its previous connection, until it is heard on this one.
    pub(crate) former_topics: Box<[TopicKey]>,
    /// The topics of the messages that were stuck in the queue when the connection ended, until they are sent again.
    pub(crate) stuck_topics: Box<[Arc<str>]>,
    /// `None` while the peer is idle.
    history: Option<Box<History>>,
}

/// The latest messages for a peer: at most as many as its queue holds.
#[derive(Default)]
struct History {
    messages: VecDeque<Queued>,
    load: Load,
    /// For at most `max_topics` topics, the number of the last message that is no longer kept. They count from 1.
    forgotten: Vec<(Arc<str>, u64)>,
}

impl History {
    fn forget_oldest(&mut self, config: &Config, sent: u64) {
        let Some(oldest) = self.messages.pop_front() else { return };
        self.load.remove(oldest.len());

        let number = sent.saturating_sub(self.messages.len() as u64);
        if let Some((_, last)) = self.forgotten.iter_mut().find(|(topic, _)| *topic == oldest.envelope.name) {
            *last = number;
        } else {
            self.forgotten.insert(0, (oldest.envelope.name.clone(), number));
            self.forgotten.truncate(config.max_topics);
        }
    }
}

/// The messages that a peer has not received.
#[derive(Default)]
pub(crate) struct Missed {
    pub(crate) messages: VecDeque<Queued>,
    /// The topics of those that are no longer kept.
    pub(crate) lost_topics: Vec<Arc<str>>,
}

impl Session {
    /// Counts a message as sent, and keeps it.
    pub(crate) fn record(&mut self, config: &Config, message: Queued) {
        let history = self.history.get_or_insert_default();
        while !history.load.admits(config, message.len()) {
            history.forget_oldest(config, self.sent);
        }

        history.load.add(message.len());
        history.messages.push_back(message);
        self.sent = self.sent.saturating_add(1);
    }

    /// Continues at the peer's count, and returns the messages after it.
    pub(crate) fn rewind(&mut self, received: u64) -> Missed {
        let missing = usize::try_from(self.sent.saturating_sub(received)).unwrap_or(usize::MAX);
        self.sent = received;
        let Some(history) = self.history.take() else { return Missed::default() };

        let History { mut messages, forgotten, .. } = *history;
        messages.drain(..messages.len().saturating_sub(missing));
        let lost = forgotten.into_iter().filter(|(_, last)| *last > received);
        Missed { messages, lost_topics: lost.map(|(topic, _)| topic).collect() }
    }

    pub(crate) fn expire(&mut self, now: Instant, config: &Config) {
        let Some(history) = &mut self.history else { return };
        // An older message could count as a replay.
        let max_age = RESUME_TIME.min(config.seen_time.checked_div(2).unwrap_or_default());
        while history.messages.front().is_some_and(|oldest| oldest.since.saturating_add(max_age) <= now) {
            history.forget_oldest(config, self.sent);
        }
    }

    /// Frees the memory of an idle peer. Its connection has outlasted the messages, so they have arrived.
    pub(crate) fn shrink(&mut self) {
        self.history.take_if(|history| history.messages.is_empty());
    }
}

/// The sessions of disconnected peers, each with its expiry. The newest comes first.
#[derive(Default)]
pub(crate) struct Suspended(VecDeque<(PeerId, Instant, Session)>);

impl Suspended {
    /// Returns the oldest session if it has to make room.
    pub(crate) fn keep(&mut self, expiry: Instant, peer: PeerId, session: Session) -> Option<(PeerId, Session)> {
        let oldest = if self.0.len() >= MAX_SUSPENDED { self.0.pop_back() } else { None };
        self.0.push_front((peer, expiry, session));
        oldest.map(|(peer, _, session)| (peer, session))
    }

    pub(crate) fn take(&mut self, peer: &PeerId) -> Option<Session> {
        let index = self.0.iter().position(|(id, ..)| id == peer)?;
        self.0.remove(index).map(|(.., session)| session)
    }

    /// Returns the sessions that have expired.
    pub(crate) fn expire(&mut self, now: Instant, config: &Config) -> Vec<(PeerId, Session)> {
        for (.., session) in &mut self.0 {
            session.expire(now, config);
        }
        let (expired, kept) = self.0.drain(..).partition(|(_, expiry, _)| *expiry <= now);
        self.0 = kept;
        expired.into_iter().map(|(peer, _, session)| (peer, session)).collect()
    }
}
