//! Received messages, left in the chunks in which they arrived.

use alloc::collections::VecDeque;
use core::mem;

use bytes::Bytes;

use super::{
    capacity::StreamCapacity,
    message::{self, MessageReader},
};

/// Capacity of the queue of entries that is kept while it is empty.
const SPARE_ENTRIES: usize = 16;

/// The untaken messages of one stream, followed by the input that was not parsed yet.
///
/// A message that lies within one chunk is only checked and counted when it arrives, and cut out when it is taken. It
/// needs no entry of its own, and the chunk's reference count does not move between the reader's and the receiver's
/// cores.
#[derive(Debug, Default)]
pub(super) struct ReceivedQueue {
    entries: VecDeque<Entry>,
    /// The rest of the last chunk. It comes after `entries`.
    input: Bytes,
    /// Bytes at the front of `input` that are whole messages, and were counted.
    parsed: usize,
    len: usize,
    bytes: usize,
}

#[derive(Debug)]
enum Entry {
    /// One or more whole messages, each with its length prefix.
    Framed(Bytes),
    /// A message that was assembled from several chunks.
    Assembled(Bytes),
}

impl ReceivedQueue {
    /// Number of messages.
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Bytes of the messages, without their length prefixes.
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether some input was not parsed yet.
    #[inline]
    pub(super) fn has_input(&self) -> bool {
        self.parsed < self.input.len()
    }

    /// Adds a chunk, once all earlier input is parsed.
    pub(super) fn set_input(&mut self, chunk: Bytes) {
        crate::invariant::invariant!(self.input.is_empty(), "input would be lost");
        self.input = chunk;
    }

    /// Parses input while `capacity` has room. `reader` keeps a message that continues in the next chunk.
    ///
    /// # Errors
    /// The input is invalid, and was dropped. The messages before it stay queued.
    pub(super) fn parse(
        &mut self,
        reader: &mut MessageReader,
        capacity: &StreamCapacity,
    ) -> Result<(), message::Error> {
        while self.has_input() {
            if !capacity.has_room(self.len, self.bytes) {
                return Ok(());
            }
            match reader.whole_message(self.input.get(self.parsed..).unwrap_or_default()) {
                Some(body) => {
                    self.parsed = self.parsed.saturating_add(body.end);
                    self.count(body.len());
                }
                None => self.assemble(reader)?,
            }
        }
        self.queue_parsed();
        // An empty slice would keep its chunk in memory.
        self.input = Bytes::new();
        Ok(())
    }

    /// Drops the input that was not parsed yet.
    pub(super) fn drop_input(&mut self) {
        self.queue_parsed();
        self.input = Bytes::new();
    }

    /// Returns the length of the oldest message.
    pub(super) fn next_len(&self) -> Option<usize> {
        let framed = match self.entries.front() {
            Some(Entry::Framed(messages)) => messages,
            Some(Entry::Assembled(message)) => return Some(message.len()),
            None => self.input.get(..self.parsed)?,
        };
        Some(message::find_body(framed, usize::MAX)?.len())
    }

    /// Takes the oldest message.
    #[inline]
    pub(super) fn pop(&mut self) -> Option<Bytes> {
        let framed = match self.entries.front_mut() {
            Some(Entry::Framed(messages)) => messages,
            Some(Entry::Assembled(_)) => return self.pop_assembled(),
            None if self.parsed == 0 => return None,
            None => &mut self.input,
        };
        let body = message::find_body(framed, usize::MAX)?;
        let is_last = body.end == framed.len();
        let message = message::split_body(framed, &body);
        if self.entries.is_empty() {
            self.parsed = self.parsed.saturating_sub(body.end);
        } else if is_last {
            self.pop_entry();
        }
        self.discount(body.len());
        Some(message)
    }

    /// Bytes of memory in use, where each message counts with its length.
    pub(super) fn memory_used(&self) -> usize {
        let entries = self.entries.capacity().saturating_mul(size_of::<Entry>());
        self.bytes.saturating_add(self.input.len().saturating_sub(self.parsed)).saturating_add(entries)
    }

    #[inline]
    fn count(&mut self, len: usize) {
        self.len = self.len.saturating_add(1);
        self.bytes = self.bytes.saturating_add(len);
    }

    #[inline]
    fn discount(&mut self, len: usize) {
        self.len = self.len.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(len);
    }

    #[inline(never)]
    fn pop_assembled(&mut self) -> Option<Bytes> {
        let Entry::Assembled(message) = self.pop_entry()? else { return None };
        self.discount(message.len());
        Some(message)
    }

    /// Passes input that is not a whole, valid message to `reader`.
    #[inline(never)]
    fn assemble(&mut self, reader: &mut MessageReader) -> Result<(), message::Error> {
        self.queue_parsed();
        let read = reader.handle_chunk(&mut self.input);
        if read.is_err() {
            self.input = Bytes::new();
        }
        if let Some(message) = read? {
            self.count(message.len());
            self.entries.push_back(Entry::Assembled(message));
        }
        Ok(())
    }

    /// Moves the parsed messages from the input to an entry.
    fn queue_parsed(&mut self) {
        let messages = match mem::take(&mut self.parsed) {
            0 => return,
            // Splitting would allocate a reference count.
            parsed if parsed == self.input.len() => mem::take(&mut self.input),
            parsed => self.input.split_to(parsed),
        };
        self.entries.push_back(Entry::Framed(messages));
    }

    #[inline(never)]
    fn pop_entry(&mut self) -> Option<Entry> {
        let entry = self.entries.pop_front();
        if self.entries.is_empty() {
            self.entries.shrink_to(SPARE_ENTRIES);
        }
        entry
    }
}
