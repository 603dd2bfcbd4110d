//! The queue of a topic.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::{cmp::Reverse, mem};

use septa_core::{PeerId, metrics::Metrics, node::Node};

use super::{Message, RecvError, banned::BannedAuthors};
use crate::gossip::metrics::{DROPPED, QUEUED, QUEUED_BYTES};

/// A bounded queue that drops old items, so that a slow reader delays nothing else. Public for `septa-driver`.
///
/// The author that takes the most room loses its oldest item. So a flood displaces nothing of a quiet author.
#[derive(Debug)]
pub struct Queue<T> {
    max_items: usize,
    max_bytes: usize,
    /// By the number of their arrival.
    items: BTreeMap<u64, Item<T>>,
    arrivals: u64,
    /// Only those that have an item.
    authors: BTreeMap<Option<PeerId>, Author>,
    /// One for each author. The last is the next to lose an item.
    ranks: BTreeSet<Rank>,
    bytes: usize,
    dropped: u64,
    /// The part of `dropped` that no reader was told of.
    unreported: u64,
    is_closed: bool,
}

#[derive(Debug)]
struct Item<T> {
    value: T,
    len: usize,
    author: Option<PeerId>,
}

#[derive(Default, Debug)]
struct Author {
    /// The numbers of its items, oldest first.
    numbers: VecDeque<u64>,
    weight: u64,
}

/// The weight of an author's items, and the number of its oldest.
type Rank = (u64, Reverse<u64>);

impl Author {
    fn rank(&self) -> Option<Rank> {
        Some((self.weight, Reverse(*self.numbers.front()?)))
    }
}

impl Queue<Message> {
    /// Adds a message, unless the queue is closed.
    pub fn push_message(&mut self, message: Message) {
        self.insert(Item { len: message.data.len(), author: Some(message.from), value: message });
    }

    /// Drops the messages that banned peers have written or forwarded. That is no gap for the reader.
    pub fn drop_banned(&mut self, node: &Node) {
        if self.is_empty() {
            return;
        }

        let banned = BannedAuthors::of(node);
        self.authors.clear();
        self.ranks.clear();
        self.bytes = 0;
        for item in mem::take(&mut self.items).into_values() {
            if !banned.has_sent(node, &item.value) {
                self.append(item);
            }
        }
    }
}

impl<T> Queue<T> {
    /// Creates a queue. One item always fits.
    pub fn new(max_items: usize, max_bytes: usize) -> Self {
        Self {
            max_items,
            max_bytes,
            items: BTreeMap::new(),
            arrivals: 0,
            authors: BTreeMap::new(),
            ranks: BTreeSet::new(),
            bytes: 0,
            dropped: 0,
            unreported: 0,
            is_closed: false,
        }
    }

    /// Adds an item of `len` bytes that has no author, unless the queue is closed.
    pub fn push(&mut self, value: T, len: usize) {
        self.insert(Item { value, len, author: None });
    }

    /// Returns the oldest item.
    ///
    /// # Errors
    /// Items were dropped before it, or the queue is closed and empty.
    pub fn try_next(&mut self) -> Result<Option<T>, RecvError> {
        match self.take_unreported() {
            0 if self.is_closed && self.items.is_empty() => Err(RecvError::Closed),
            0 => Ok(self.pop()),
            count => Err(RecvError::Lagged(count)),
        }
    }

    /// Returns how many items were dropped since a reader was last told.
    pub(super) fn take_unreported(&mut self) -> u64 {
        mem::take(&mut self.unreported)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Ends the queue after the items that it holds.
    pub fn close(&mut self) {
        self.is_closed = true;
    }

    /// The number of items that were ever dropped.
    pub fn dropped(&self) -> u64 {
        self.dropped
    }

    /// Adds the numbers of a queue that holds a topic's messages.
    pub fn collect_metrics(&self, topic: &str, metrics: &mut Metrics) {
        let topic = ("topic", topic);
        let direction = ("direction", "in");
        metrics.add("septa_topic_dropped_total", DROPPED, &[topic, ("reason", "slow_reader")], self.dropped);
        metrics.add("septa_topic_queued_messages", QUEUED, &[topic, direction], self.items.len());
        metrics.add("septa_topic_queued_bytes", QUEUED_BYTES, &[topic, direction], self.bytes);
    }

    fn insert(&mut self, item: Item<T>) {
        if self.is_closed {
            return;
        }
        while (self.items.len() >= self.max_items || self.bytes.saturating_add(item.len) > self.max_bytes)
            && let Some(&(_, Reverse(number))) = self.ranks.last()
            && self.remove(number).is_some()
        {
            self.dropped = self.dropped.saturating_add(1);
            self.unreported = self.unreported.saturating_add(1);
        }
        self.append(item);
    }

    fn append(&mut self, item: Item<T>) {
        self.arrivals = self.arrivals.saturating_add(1);
        let number = self.arrivals;
        let weight = self.weight(item.len);
        self.change_author(item.author, |author| {
            author.numbers.push_back(number);
            author.weight = author.weight.saturating_add(weight);
        });

        self.bytes = self.bytes.saturating_add(item.len);
        self.items.insert(number, item);
    }

    fn pop(&mut self) -> Option<T> {
        let oldest = *self.items.first_key_value()?.0;
        self.remove(oldest)
    }

    /// Removes an item, which must be the oldest of its author.
    fn remove(&mut self, number: u64) -> Option<T> {
        let item = self.items.remove(&number)?;
        self.bytes = self.bytes.saturating_sub(item.len);

        let weight = self.weight(item.len);
        self.change_author(item.author, |author| {
            author.numbers.pop_front();
            author.weight = author.weight.saturating_sub(weight);
        });
        Some(item.value)
    }

    fn change_author(&mut self, id: Option<PeerId>, change: impl FnOnce(&mut Author)) {
        let author = self.authors.entry(id).or_default();
        if let Some(rank) = author.rank() {
            self.ranks.remove(&rank);
        }
        change(author);

        match author.rank() {
            Some(rank) => _ = self.ranks.insert(rank),
            None => _ = self.authors.remove(&id),
        }
    }

    /// Returns the room that an item takes. A short one counts with the bytes that the queue has for each place.
    fn weight(&self, len: usize) -> u64 {
        let place = self.max_bytes.checked_div(self.max_items).unwrap_or(0);
        len.max(place).max(1) as u64
    }
}
