//! The queue of a topic.

use alloc::collections::VecDeque;
use core::mem;

use septa_core::metrics::Metrics;

use super::RecvError;
use crate::gossip::metrics::{DROPPED, QUEUED, QUEUED_BYTES};

/// A bounded queue that drops its oldest items, so that a slow reader delays nothing else. Public for `septa-driver`.
#[derive(Debug)]
#[doc(hidden)]
pub struct Queue<T> {
    max_items: usize,
    max_bytes: usize,
    /// Each with its length in bytes.
    items: VecDeque<(T, usize)>,
    bytes: usize,
    dropped: u64,
    /// The part of `dropped` that no reader was told of.
    unreported: u64,
    is_closed: bool,
}

impl<T> Queue<T> {
    /// Creates a queue. One item always fits.
    pub fn new(max_items: usize, max_bytes: usize) -> Self {
        Self { max_items, max_bytes, items: VecDeque::new(), bytes: 0, dropped: 0, unreported: 0, is_closed: false }
    }

    /// Adds an item of `len` bytes, unless the queue is closed.
    pub fn push(&mut self, item: T, len: usize) {
        if self.is_closed {
            return;
        }
        while (self.items.len() >= self.max_items || self.bytes.saturating_add(len) > self.max_bytes)
            && self.pop().is_some()
        {
            self.dropped = self.dropped.saturating_add(1);
            self.unreported = self.unreported.saturating_add(1);
        }
        self.bytes = self.bytes.saturating_add(len);
        self.items.push_back((item, len));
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

    fn pop(&mut self) -> Option<T> {
        let (item, len) = self.items.pop_front()?;
        self.bytes = self.bytes.saturating_sub(len);
        Some(item)
    }
}
