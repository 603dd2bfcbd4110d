//! The messages that found no room in a peer's queue.
//!
//! All peers share one list, so a burst for 500 subscribers takes as much memory as a burst for one. Each peer has a
//! position in the list.

use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::time::Duration;

use septa_core::Instant;

use super::{
    keys::IdKey,
    peer_set::{PeerSet, Slot},
    queue::{Load, PROMISE, Purpose, Queued},
};
use crate::gossip::Config;

/// Counted for each message besides its bytes, so that tiny messages cannot exceed the limit many times over.
const OVERHEAD: usize = 384;
/// A peer that takes no message for this time is stalled, if no other peer takes one from the backlog either.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout while other peers do. This node's own line may be the bottleneck, and then each peer's turn is rare.
const BUSY_STALL_TIMEOUT: Duration = Duration::from_secs(40);

struct Entry {
    message: Queued,
    waiting: PeerSet,
}

/// A peer for which at least one message waits.
struct Reader {
    /// No message before this position waits for the peer.
    next: u64,
    load: Load,
    /// The number of this node's own messages.
    own: usize,
    /// When the peer last took a message from its queue or from the backlog, or else when it began to wait.
    progress_at: Instant,
    has_progressed: bool,
}

#[derive(Default)]
pub(crate) struct Backlog {
    entries: VecDeque<Entry>,
    /// The position of the first entry.
    first: u64,
    positions: BTreeMap<IdKey, u64>,
    size: usize,
    readers: BTreeMap<Slot, Reader>,
    /// No message is kept for these peers until they read again.
    stalled: PeerSet,
    /// When any peer last took a message from the backlog.
    taken_at: Option<Instant>,
}

impl Backlog {
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// Counts the messages that wait for a peer.
    pub(crate) fn len(&self, slot: Slot) -> usize {
        self.readers.get(&slot).map_or(0, |reader| reader.load.messages)
    }

    /// Counts this node's own messages that wait for a peer.
    pub(crate) fn own(&self, slot: Slot) -> usize {
        self.readers.get(&slot).map_or(0, |reader| reader.own)
    }

    /// Returns each message with the number of peers for which it waits.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Queued, usize)> {
        self.entries.iter().map(|entry| (&entry.message, entry.waiting.len()))
    }

    pub(crate) fn readers(&self) -> PeerSet {
        self.readers.keys().copied().collect()
    }

    /// Whether messages of `len` bytes are kept for the peer.
    pub(crate) fn admits(&self, config: &Config, slot: Slot, len: usize) -> bool {
        !self.stalled.contains(slot) && len.saturating_add(OVERHEAD) <= config.max_backlog_bytes
    }

    /// Whether so much waits that any peer can be [far behind](Self::is_far_behind).
    pub(crate) fn is_crowded(&self, config: &Config) -> bool {
        self.size > config.max_backlog_bytes / 4
    }

    /// Whether a quarter of the limit waits for a peer that is reading.
    pub(crate) fn is_far_behind(&self, now: Instant, config: &Config, slot: Slot) -> bool {
        self.readers.get(&slot).is_some_and(|reader| {
            let is_reading = reader.has_progressed || now < reader.progress_at.saturating_add(PROMISE);
            is_reading && reader.load.bytes > config.max_backlog_bytes / 4
        })
    }

    /// Keeps a message for a peer. Call [`evict`](Self::evict) afterwards.
    pub(crate) fn push(&mut self, now: Instant, slot: Slot, message: &Queued) {
        let end = self.first.saturating_add(self.entries.len() as u64);
        let position = *self.positions.entry(message.envelope.key).or_insert(end);
        if position == end {
            self.size = self.size.saturating_add(size(message));
            self.entries.push_back(Entry { message: message.clone(), waiting: PeerSet::default() });
        }

        let Some(entry) = index(self.first, position).and_then(|index| self.entries.get_mut(index)) else { return };
        if !entry.waiting.insert(slot) {
            return;
        }
        let new = Reader { next: position, load: Load::default(), own: 0, progress_at: now, has_progressed: false };
        let reader = self.readers.entry(slot).or_insert(new);
        reader.next = reader.next.min(position);
        reader.load.add(size(&entry.message));
        reader.own = reader.own.saturating_add((entry.message.purpose == Purpose::Publish).into());
    }

    /// Drops the oldest message if the backlog is over its limit. Returns the message and the peers that miss it.
    pub(crate) fn evict(&mut self, config: &Config) -> Option<(Queued, PeerSet)> {
        let oldest = self.entries.front().filter(|_| self.size > config.max_backlog_bytes)?;
        let evicted = (oldest.message.clone(), oldest.waiting.clone());
        let position = self.first;
        for slot in evicted.1.iter() {
            self.take(position, slot);
        }
        Some(evicted)
    }

    /// Returns the position and the message that the peer gets next.
    fn find(&self, slot: Slot) -> Option<(u64, &Queued)> {
        let start = self.readers.get(&slot)?.next.max(self.first);
        let rest = self.entries.range(index(self.first, start)?.min(self.entries.len())..);
        let (position, entry) = (start..).zip(rest).find(|(_, entry)| entry.waiting.contains(slot))?;
        Some((position, &entry.message))
    }

    pub(crate) fn peek(&self, slot: Slot) -> Option<&Queued> {
        self.find(slot).map(|(_, message)| message)
    }

    /// Removes the peer's next message.
    pub(crate) fn remove_next(&mut self, slot: Slot) -> Option<Queued> {
        let (position, _) = self.find(slot)?;
        self.readers.get_mut(&slot)?.next = position.saturating_add(1);
        self.take(position, slot)
    }

    /// Takes the peer's next message to send it, unless it is longer than `max_len`.
    pub(crate) fn pop(&mut self, now: Instant, slot: Slot, max_len: usize) -> Option<Queued> {
        self.peek(slot).filter(|message| message.len() <= max_len)?;
        self.taken_at = Some(now);
        self.remove_next(slot)
    }

    /// Removes a message that the peer no longer needs.
    pub(crate) fn cancel(&mut self, slot: Slot, key: IdKey) -> Option<Queued> {
        self.take(*self.positions.get(&key)?, slot)
    }

    fn take(&mut self, position: u64, slot: Slot) -> Option<Queued> {
        let entry = self.entries.get_mut(index(self.first, position)?)?;
        let reader = self.readers.get_mut(&slot)?;
        if !entry.waiting.remove(slot) {
            return None;
        }
        let message = entry.message.clone();
        reader.load.remove(size(&message));
        reader.own = reader.own.saturating_sub((message.purpose == Purpose::Publish).into());
        if reader.load.messages == 0 {
            self.readers.remove(&slot);
        }

        while let Some(done) = self.entries.pop_front_if(|entry| entry.waiting.is_empty()) {
            self.first = self.first.saturating_add(1);
            self.size = self.size.saturating_sub(size(&done.message));
            self.positions.remove(&done.message.envelope.key);
        }
        if self.entries.is_empty() {
            // An empty list keeps its memory.
            self.entries = VecDeque::new();
        }
        Some(message)
    }

    /// Notes that the peer has taken a message, or is gone.
    pub(crate) fn handle_progress(&mut self, now: Instant, slot: Slot) {
        self.stalled.remove(slot);
        if let Some(reader) = self.readers.get_mut(&slot) {
            reader.progress_at = now;
            reader.has_progressed = true;
        }
    }

    /// Returns the peers that have stopped reading. The caller must remove their messages.
    pub(crate) fn find_stalled(&mut self, now: Instant) -> Vec<Slot> {
        let is_busy = self.taken_at.is_some_and(|at| now < at.saturating_add(STALL_TIMEOUT));
        let timeout = if is_busy { BUSY_STALL_TIMEOUT } else { STALL_TIMEOUT };
        let silent = self.readers.iter().filter(|(_, reader)| reader.progress_at.saturating_add(timeout) <= now);
        let stalled: Vec<Slot> = silent.map(|(slot, _)| *slot).collect();
        for slot in &stalled {
            self.stalled.insert(*slot);
        }
        stalled
    }
}

fn size(message: &Queued) -> usize {
    message.len().saturating_add(OVERHEAD)
}

fn index(first: u64, position: u64) -> Option<usize> {
    usize::try_from(position.checked_sub(first)?).ok()
}
