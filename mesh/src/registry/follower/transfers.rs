//! The indexes that one neighbour was asked for. It sends them in order, so only one is in memory.

use alloc::{collections::VecDeque, sync::Arc, vec::Vec};
use core::{mem, time::Duration};

use bytes::Bytes;
use septa_core::Instant;

use crate::registry::{
    Head,
    wire::{PART_LEN, Want},
};

/// Maximum number of indexes that one follower asks of another at a time. Stops a flood of wants from filling memory.
pub const MAX_DOWNLOADS: usize = 64;
/// Time without a part after which all requests to a neighbour count as lost.
const SILENCE: Duration = Duration::from_secs(30);

#[derive(Default, Debug)]
pub(super) struct Transfers {
    queue: VecDeque<Transfer>,
    /// The parts of the first in `queue`.
    received: Vec<u8>,
    last_request: u32,
    deadline: Option<Instant>,
}

#[derive(Debug)]
struct Transfer {
    request: u32,
    is_sent: bool,
    head: Arc<Head>,
    /// The bytes with which the index presumably begins.
    start: Bytes,
    due: Instant,
}

impl Transfers {
    /// Whether the neighbour has room for a request, and is not late with an earlier one.
    pub(super) fn is_ready(&self, now: Instant) -> bool {
        self.queue.len() < MAX_DOWNLOADS && self.queue.front().is_none_or(|first| now < first.due)
    }

    pub(super) fn heads(&self) -> impl Iterator<Item = &Head> {
        self.queue.iter().map(|transfer| &*transfer.head)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Asks for the bytes after `start`, which must be shorter than the index.
    pub(super) fn request(&mut self, now: Instant, head: Arc<Head>, start: Bytes, due: Instant) {
        self.last_request = self.last_request.wrapping_add(1);
        self.queue.push_back(Transfer { request: self.last_request, is_sent: false, head, start, due });
        self.deadline.get_or_insert(now.saturating_add(SILENCE));
    }

    pub(super) fn abandon(&mut self) {
        *self = Self { last_request: self.last_request, ..Self::default() };
    }

    pub(super) fn poll_want(&mut self) -> Option<Want> {
        let Transfer { request, is_sent, head, start, .. } = self.queue.iter_mut().find(|next| !next.is_sent)?;
        *is_sent = true;
        Some(Want { request: *request, range: start.len()..head.size, id: head.id, key: head.key })
    }

    /// Returns the head of a transfer that has ended, with its index if the right bytes came.
    ///
    /// Wrong bytes are no violation, because the neighbour's index may have changed in between.
    pub(super) fn handle_part(
        &mut self,
        now: Instant,
        request: u32,
        part: &[u8],
    ) -> Option<(Arc<Head>, Option<Bytes>)> {
        let first = self.queue.front().filter(|first| first.request == request)?;
        let missing = first.head.size.saturating_sub(first.start.len()).saturating_sub(self.received.len());
        self.deadline = Some(now.saturating_add(SILENCE));
        self.received.extend_from_slice(part);
        if part.len() == PART_LEN && missing > PART_LEN {
            return None;
        }
        let Transfer { head, start, due, .. } = self.queue.pop_front()?;
        self.deadline.take_if(|_| self.queue.is_empty());
        let index = [&start[..], &mem::take(&mut self.received)].concat();
        let is_right = head.names(&index);
        if !is_right && !start.is_empty() && index.len() == head.size {
            // The publisher has dropped old records, or has two histories.
            self.request(now, head, Bytes::new(), due);
            return None;
        }
        Some((head, is_right.then(|| index.into())))
    }
}
