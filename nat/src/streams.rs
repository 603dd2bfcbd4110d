//! The dialogues of all parts, each with the steps that its part has queued.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::time::Duration;

use septa_core::{
    PeerId,
    machine::{DialogueId, Failure, Opening, Step},
};

/// Identifies a stream from the moment at which a part asks for it. Never reused.
pub(crate) type Key = u64;

/// The part that a stream belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    Reserve,
    Connect,
    Accept,
    ServeHop,
    ServeStop,
    Punch,
    Test,
    DialedBack,
    ServeTest,
    ServeTestV1,
}

/// How a stream has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum End {
    /// By a step of its part.
    Closed,
    HandedOver(DialogueId),
    Failed(Failure),
}

impl End {
    /// The cause for a part that has expected more.
    pub(crate) fn failure(self) -> Failure {
        if let Self::Failed(failure) = self { failure } else { Failure::Closed }
    }
}

#[derive(Debug)]
struct Stream {
    peer: PeerId,
    kind: Kind,
    /// `None` until the carrier has taken it.
    id: Option<DialogueId>,
    /// A `Receive` stays first until its message has arrived.
    steps: VecDeque<Step>,
    is_handed_over: bool,
}

/// Bounded by the carrier's limits, and by those of the parts that open streams.
#[derive(Default, Debug)]
pub(crate) struct Streams {
    streams: BTreeMap<Key, Stream>,
    keys: BTreeMap<DialogueId, Key>,
    /// The timeouts of the streams that the carrier has not taken.
    unopened: BTreeMap<Key, Duration>,
    ready: BTreeSet<DialogueId>,
    last_key: Key,
}

impl Streams {
    /// Opens a stream to a connected peer, sends a message and reads the answer.
    pub(crate) fn ask(&mut self, peer: PeerId, kind: Kind, timeout: Duration, message: bytes::Bytes) -> Key {
        let key = self.insert(peer, kind, None, [Step::Send(message), Step::Receive].into());
        self.unopened.insert(key, timeout);
        key
    }

    /// Adds a stream that a peer has opened, and reads its first message.
    pub(crate) fn accept(&mut self, peer: PeerId, kind: Kind, id: DialogueId) -> Key {
        let key = self.insert(peer, kind, Some(id), [Step::Receive].into());
        self.keys.insert(id, key);
        key
    }

    fn insert(&mut self, peer: PeerId, kind: Kind, id: Option<DialogueId>, steps: VecDeque<Step>) -> Key {
        self.last_key = self.last_key.saturating_add(1);
        self.streams.insert(self.last_key, Stream { peer, kind, id, steps, is_handed_over: false });
        self.last_key
    }

    /// Replaces the steps that a stream has not taken yet.
    pub(crate) fn then(&mut self, key: Key, steps: impl IntoIterator<Item = Step>) {
        if let Some(stream) = self.streams.get_mut(&key) {
            stream.steps = steps.into_iter().collect();
            self.ready.extend(stream.id);
        }
    }

    /// Sends a last message.
    pub(crate) fn answer(&mut self, key: Key, message: bytes::Bytes) {
        self.then(key, [Step::Send(message), Step::Close]);
    }

    /// Gives a stream up. Its part must forget the key, because no end may follow.
    pub(crate) fn reset(&mut self, key: Key) {
        match self.unopened.remove(&key) {
            Some(_) => _ = self.streams.remove(&key),
            None => self.then(key, [Step::Reset]),
        }
    }

    pub(crate) fn poll_open(&mut self, id: DialogueId) -> Option<Opening> {
        let (key, timeout) = self.unopened.pop_first()?;
        let stream = self.streams.get_mut(&key)?;
        stream.id = Some(id);
        self.keys.insert(id, key);
        Some(Opening { to: stream.peer, timeout })
    }

    pub(crate) fn poll_ready(&mut self) -> Option<DialogueId> {
        self.ready.pop_first()
    }

    pub(crate) fn poll_step(&mut self, id: DialogueId) -> Step {
        let Some(stream) = self.keys.get(&id).and_then(|key| self.streams.get_mut(key)) else { return Step::Reset };
        let step = match stream.steps.front() {
            Some(Step::Receive) => Step::Receive,
            _ => stream.steps.pop_front().unwrap_or(Step::Wait),
        };
        stream.is_handed_over |= step == Step::HandOver;
        step
    }

    pub(crate) fn kind(&self, id: DialogueId) -> Option<Kind> {
        Some(self.streams.get(self.keys.get(&id)?)?.kind)
    }

    /// Completes a `Receive`. `None` if the part no longer waits for a message.
    pub(crate) fn received(&mut self, id: DialogueId) -> Option<(Key, Kind, PeerId)> {
        let key = *self.keys.get(&id)?;
        let stream = self.streams.get_mut(&key).filter(|stream| stream.steps.front() == Some(&Step::Receive))?;
        stream.steps.pop_front();
        Some((key, stream.kind, stream.peer))
    }

    pub(crate) fn end(&mut self, id: DialogueId, outcome: Result<(), Failure>) -> Option<(Key, Kind, PeerId, End)> {
        let key = self.keys.remove(&id)?;
        let stream = self.streams.remove(&key)?;
        self.ready.remove(&id);
        let end = match outcome {
            Ok(()) if stream.is_handed_over => End::HandedOver(id),
            Ok(()) => End::Closed,
            Err(failure) => End::Failed(failure),
        };
        Some((key, stream.kind, stream.peer, end))
    }

    /// Removes a stream to `peer` that the carrier has not taken. It would dial the peer for it.
    pub(crate) fn take_unopened(&mut self, peer: &PeerId) -> Option<(Key, Kind)> {
        let key = *self.unopened.keys().find(|key| self.streams.get(key).is_some_and(|stream| stream.peer == *peer))?;
        self.unopened.remove(&key);
        Some((key, self.streams.remove(&key)?.kind))
    }
}
