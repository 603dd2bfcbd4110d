//! Encoded messages, stored one after the other in blocks.

use alloc::{collections::VecDeque, vec::Vec};
use core::mem;

use bytes::Bytes;

use crate::{
    buf::{MIN_BLOCK_LEN, SendQueue, SpareBlocks},
    heap, varint,
};

/// Shorter messages are copied into shared blocks, because a message stored on its own costs some hundred bytes more.
const MIN_SHARED_LEN: usize = 4096;

/// A message to send, borrowed until it is queued.
///
/// [`Bytes`] of 4 KiB and more are shared, not copied: the buffer that they are a part of stays in memory until they
/// have been sent.
#[derive(Clone, Copy, Debug)]
pub enum Payload<'m> {
    /// The bytes are copied.
    Copied(&'m [u8]),
    /// The bytes are shared if there are many, and copied otherwise.
    Shared(&'m Bytes),
}

impl Payload<'_> {
    /// Returns the bytes.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Copied(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }

    pub(crate) fn to_bytes(self) -> Bytes {
        match self {
            Self::Copied(bytes) => Bytes::copy_from_slice(bytes),
            Self::Shared(bytes) => bytes.clone(),
        }
    }
}

impl<'m> From<&'m [u8]> for Payload<'m> {
    fn from(bytes: &'m [u8]) -> Self {
        Self::Copied(bytes)
    }
}

impl<'m, const N: usize> From<&'m [u8; N]> for Payload<'m> {
    fn from(bytes: &'m [u8; N]) -> Self {
        Self::Copied(bytes)
    }
}

impl<'m> From<&'m Vec<u8>> for Payload<'m> {
    fn from(bytes: &'m Vec<u8>) -> Self {
        Self::Copied(bytes)
    }
}

impl<'m> From<&'m Bytes> for Payload<'m> {
    fn from(bytes: &'m Bytes) -> Self {
        Self::Shared(bytes)
    }
}

/// Capacity of the table of lengths that is kept while the queue is empty.
const SPARE_LENGTHS: usize = 64;
/// Size of the buffer that gathers short messages, in bytes. Only a queue that holds more than this has one.
const GATHER_LEN: usize = 2048;
/// Longest message that is gathered, in bytes. For a longer one, the second copy costs more than it saves.
const MAX_GATHERED_LEN: usize = 256;
/// Maximum number of drained blocks that are [kept](EncodedQueue::keep_spares).
const MAX_SPARE_BLOCKS: usize = 8;

/// Encoded messages in order, each a length and its bytes, and the number of bytes of the first that were handed out.
///
/// All messages are stored in blocks, small ones side by side, so that one write takes many of them and none needs an
/// allocation of its own. Every message has at least the byte of its length. An untouched message can therefore be
/// told from one that was begun.
#[derive(Debug)]
pub(crate) struct EncodedQueue {
    /// The rest of the first message, if messages after it were dropped. Comes before `blocks`.
    begun: SendQueue,
    blocks: SendQueue,
    /// Short messages that are appended to `blocks` together. Comes after `blocks`, and is empty whenever that is.
    gathered: Vec<u8>,
    /// Lengths of the encoded messages that were not completely handed out.
    lengths: VecDeque<usize>,
    /// Bytes of the first message that were handed out.
    front_sent: usize,
    /// The sum of `lengths`.
    bytes: usize,
    spares: SpareBlocks,
    keeps_spares: bool,
}

/// A number of messages, and their total length when encoded.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Amount {
    pub(crate) messages: usize,
    pub(crate) bytes: usize,
}

impl Amount {
    fn add(&mut self, bytes: usize) {
        self.messages = self.messages.saturating_add(1);
        self.bytes = self.bytes.saturating_add(bytes);
    }
}

impl EncodedQueue {
    pub(crate) fn new() -> Self {
        Self {
            begun: SendQueue::default(),
            blocks: SendQueue::default(),
            gathered: Vec::new(),
            lengths: VecDeque::new(),
            front_sent: 0,
            bytes: 0,
            // Keeps no spare blocks: there is a queue for each peer and channel, and most are empty.
            spares: SpareBlocks::new(0),
            keeps_spares: false,
        }
    }

    /// Creates a queue that uses only small blocks if `is_small`.
    pub(crate) fn small_if(is_small: bool) -> Self {
        Self { spares: SpareBlocks::new(0).small_if(is_small), ..Self::new() }
    }

    pub(crate) fn is_small(&self) -> bool {
        self.spares.is_small()
    }

    /// Uses only small blocks from now on.
    pub(crate) fn make_small(&mut self) {
        self.spares = SpareBlocks::new(0).small_if(true);
        self.keeps_spares = false;
    }

    /// The most heap that a small queue of this many bytes and messages takes, with a copy of those that were sent.
    pub(crate) fn small_cost(bytes: usize, messages: usize) -> usize {
        let gathered = if bytes > GATHER_LEN { GATHER_LEN } else { 0 };
        // Half as much again covers the lists of blocks. Each end of each queue can waste a block.
        heap::sum(&[(3, bytes / 2), (4, MIN_BLOCK_LEN), (1, gathered), (messages, size_of::<[usize; 4]>())])
    }

    /// Messages in the queue and their bytes. A message that was begun counts in full.
    #[inline]
    pub(crate) fn level(&self) -> Amount {
        Amount { messages: self.lengths.len(), bytes: self.bytes }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.lengths.is_empty()
    }

    /// Whether a part of the first message was handed out.
    pub(crate) fn is_begun(&self) -> bool {
        self.front_sent > 0
    }

    /// Bytes of the first message that are left, if a part of it was handed out; otherwise 0.
    pub(crate) fn begun_left(&self) -> usize {
        let length = self.lengths.front().copied().unwrap_or(0);
        if self.is_begun() { length.saturating_sub(self.front_sent) } else { 0 }
    }

    pub(crate) fn unsent_bytes(&self) -> usize {
        self.bytes.saturating_sub(self.front_sent)
    }

    /// Appends the message that consists of `head` and `payload`.
    #[inline]
    pub(crate) fn push(&mut self, head: &[u8], payload: Payload<'_>) {
        let len = head.len().saturating_add(payload.as_bytes().len());
        let encoded = if len <= MAX_GATHERED_LEN && self.blocks.len() > GATHER_LEN {
            self.gather(len, head, payload.as_bytes())
        } else {
            self.append(len, head, payload)
        };
        self.lengths.push_back(encoded);
        self.bytes = self.bytes.saturating_add(encoded);
    }

    /// Adds a short message of `len` bytes to `gathered`, and returns its length when encoded.
    #[inline]
    fn gather(&mut self, len: usize, head: &[u8], payload: &[u8]) -> usize {
        if self.gathered.capacity().saturating_sub(self.gathered.len()) < len.saturating_add(varint::MAX_LEN) {
            self.append_gathered();
            self.gathered.reserve_exact(GATHER_LEN);
        }
        let before = self.gathered.len();
        varint::encode_to(u64::try_from(len).unwrap_or(u64::MAX), &mut self.gathered);
        if !head.is_empty() {
            self.gathered.extend_from_slice(head);
        }
        self.gathered.extend_from_slice(payload);
        self.gathered.len().saturating_sub(before)
    }

    fn append_gathered(&mut self) {
        if !self.gathered.is_empty() {
            self.blocks.write(&self.gathered, usize::MAX, &mut self.spares);
            self.gathered.clear();
        }
    }

    /// Adds a message of `len` bytes to `blocks`, and returns its length when encoded.
    #[inline(never)]
    fn append(&mut self, len: usize, head: &[u8], payload: Payload<'_>) -> usize {
        self.append_gathered();
        let mut buffer = [0; varint::MAX_LEN];
        let prefix = varint::encode(u64::try_from(len).unwrap_or(u64::MAX), &mut buffer);
        self.blocks.write(prefix, usize::MAX, &mut self.spares);
        if !head.is_empty() {
            self.blocks.write(head, usize::MAX, &mut self.spares);
        }
        match payload {
            Payload::Shared(bytes) if bytes.len() >= MIN_SHARED_LEN => {
                self.blocks.write_chunk(&mut bytes.clone(), usize::MAX, &mut self.spares);
            }
            Payload::Copied(bytes) => {
                self.blocks.write(bytes, usize::MAX, &mut self.spares);
            }
            Payload::Shared(bytes) => {
                self.blocks.write(bytes, usize::MAX, &mut self.spares);
            }
        }
        prefix.len().saturating_add(len)
    }

    /// Keeps some drained blocks for the next messages, until [`drop_spares`](Self::drop_spares).
    ///
    /// A queue that is filled and drained over and over would make the allocator return its pages each time.
    pub(crate) fn keep_spares(&mut self) {
        if !self.is_small() && !mem::replace(&mut self.keeps_spares, true) {
            self.spares = SpareBlocks::new(MAX_SPARE_BLOCKS);
        }
    }

    /// Frees the drained blocks of full size, and keeps no more.
    pub(crate) fn drop_spares(&mut self) {
        if mem::take(&mut self.keeps_spares) {
            self.spares = SpareBlocks::new(0);
        }
    }

    /// Returns the first contiguous bytes of the queue.
    pub(crate) fn peek(&self) -> &[u8] {
        self.first().front()
    }

    /// Returns the same bytes without copying, if they belong to a shared message.
    pub(crate) fn peek_shared(&self) -> Option<Bytes> {
        self.first().front_shared()
    }

    fn first(&self) -> &SendQueue {
        if self.begun.is_empty() { &self.blocks } else { &self.begun }
    }

    /// Removes the first `len` bytes, which were handed out. Returns the messages that are complete now.
    pub(crate) fn transmitted(&mut self, len: usize) -> Amount {
        let len = len.min(self.unsent_bytes());
        self.consume(len);
        self.front_sent = self.front_sent.saturating_add(len);
        let mut whole = Amount::default();
        while let Some(length) = self.lengths.front().copied()
            && length <= self.front_sent
        {
            self.front_sent = self.front_sent.saturating_sub(length);
            self.lengths.pop_front();
            whole.add(length);
        }
        self.bytes = self.bytes.saturating_sub(whole.bytes);
        self.shrink();
        whole
    }

    /// Drops the rest of the message that was begun. Returns false if there is none.
    pub(crate) fn drop_begun(&mut self) -> bool {
        if !self.is_begun() {
            return false;
        }
        self.consume(self.begun_left());
        let length = self.lengths.pop_front().unwrap_or(0);
        self.bytes = self.bytes.saturating_sub(length);
        self.front_sent = 0;
        self.shrink();
        true
    }

    /// Drops the oldest message that was not begun. Returns false if there is none.
    pub(crate) fn drop_oldest(&mut self) -> bool {
        let is_begun = self.is_begun();
        let Some(length) = self.lengths.remove(usize::from(is_begun)) else { return false };
        self.append_gathered();
        if is_begun && self.begun.is_empty() {
            self.set_begun_aside(self.begun_left());
        }
        self.blocks.consume(length, &mut self.spares);
        self.bytes = self.bytes.saturating_sub(length);
        self.shrink();
        true
    }

    /// Drops everything and returns its amount.
    pub(crate) fn clear(&mut self) -> Amount {
        let dropped = self.level();
        *self = Self::small_if(self.is_small());
        dropped
    }

    /// Bytes of memory in use.
    pub(crate) fn memory_used(&self) -> usize {
        let lengths = self.lengths.capacity().saturating_mul(size_of::<usize>());
        let spares = if self.keeps_spares { self.spares.capacity() } else { 0 };
        let buffers = [self.begun.capacity(), self.blocks.capacity(), self.gathered.capacity(), spares];
        buffers.into_iter().fold(lengths, usize::saturating_add)
    }

    /// Moves the first `len` bytes out of the blocks, so that those after them can be dropped.
    fn set_begun_aside(&mut self, mut len: usize) {
        while let Some(mut chunk) = self.blocks.take_chunk(len, &mut self.spares) {
            len = len.saturating_sub(chunk.len());
            self.begun.write_chunk(&mut chunk, usize::MAX, &mut self.spares);
        }
    }

    fn consume(&mut self, len: usize) {
        self.append_gathered();
        let begun = self.begun.len().min(len);
        self.begun.consume(begun, &mut self.spares);
        self.blocks.consume(len.saturating_sub(begun), &mut self.spares);
    }

    fn shrink(&mut self) {
        if self.lengths.is_empty() {
            self.lengths.shrink_to(SPARE_LENGTHS);
            self.gathered = Vec::new();
        }
    }
}
