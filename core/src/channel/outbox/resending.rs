//! Keeps the sent messages of an outbox until they are acknowledged, and puts them back into its queue after a break.
//!
//! The messages of a *session* are numbered from 0, in the order in which they are sent. A message that is put back
//! gives up its number.

use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use core::{mem, ops::Range};

use bytes::Bytes;

use super::{Outbox, as_u64};
use crate::{
    buf::{SendQueue, SpareBlocks},
    channel::{
        DropReason, Epoch, Payload,
        encoded_queue::{Amount, EncodedQueue},
        message,
    },
};

/// Maximum number of drained blocks that are kept for reuse while more messages are about to be sent.
const MAX_SPARE_BLOCKS: usize = 64;

/// A copy of the bytes that the streams of a session have taken. It starts at the start of a message.
#[derive(Debug)]
pub(super) struct Unacknowledged {
    bytes: SendQueue,
    /// The messages that each write has completed. They are freed together, so that none needs to be parsed.
    writes: VecDeque<Amount>,
    spares: SpareBlocks,
    /// The number of the first message in `bytes`.
    first: u64,
    /// The number of the first message that is not acknowledged.
    taken: u64,
    /// The number of the first message that is not completely sent.
    end: u64,
}

impl Unacknowledged {
    fn starting_at(first: u64, is_small: bool) -> Self {
        Self {
            bytes: SendQueue::default(),
            writes: VecDeque::new(),
            spares: SpareBlocks::new(MAX_SPARE_BLOCKS).small_if(is_small),
            first,
            taken: first,
            end: first,
        }
    }

    /// Moves up to `len` contiguous bytes from the front of `queue`. Returns the messages that are complete now.
    pub(super) fn take_from(&mut self, queue: &mut EncodedQueue, len: usize) -> Amount {
        let quota = self.bytes.len().saturating_add(len);
        let len = match queue.peek_shared() {
            Some(mut chunk) => self.bytes.write_chunk(&mut chunk, quota, &mut self.spares),
            None => self.bytes.write(queue.peek(), quota, &mut self.spares),
        };

        let whole = queue.transmitted(len);
        if whole.messages > 0 {
            self.writes.push_back(whole);
            self.end = self.end.saturating_add(as_u64(whole.messages));
        }
        whole
    }

    fn take_all(&mut self, queue: &mut EncodedQueue) {
        while !queue.is_empty() {
            self.take_from(queue, usize::MAX);
        }
    }

    fn acknowledge(&mut self, taken: u64) {
        self.taken = taken;
        while let Some(write) = self.writes.front().copied()
            && let next = self.first.saturating_add(as_u64(write.messages))
            && next <= taken
        {
            self.bytes.consume(write.bytes, &mut self.spares);
            self.writes.pop_front();
            self.first = next;
        }
    }

    /// Removes the first message, which must be completely sent.
    fn pop_first(&mut self) -> Option<Bytes> {
        let write = self.writes.front_mut()?;
        let mut reader = message::MessageReader::new(usize::MAX);
        let message = loop {
            let mut chunk = self.bytes.take_chunk(reader.wanted(), &mut self.spares)?;
            write.bytes = write.bytes.saturating_sub(chunk.len());
            if let Some(message) = reader.handle_chunk(&mut chunk).ok()? {
                break message;
            }
        };

        write.messages = write.messages.saturating_sub(1);
        if write.messages == 0 {
            self.writes.pop_front();
        }
        self.first = self.first.saturating_add(1);
        Some(message)
    }

    /// Returns the unacknowledged messages, followed by those of `queue`, which is left empty.
    fn into_messages(mut self, queue: &mut EncodedQueue) -> Vec<Bytes> {
        self.take_all(queue);

        let mut reader = message::MessageReader::new(usize::MAX);
        let mut messages = Vec::new();
        while let Some(mut chunk) = self.bytes.take_chunk(usize::MAX, &mut self.spares) {
            while let Ok(Some(message)) = reader.handle_chunk(&mut chunk) {
                messages.push(message);
            }
        }
        split_off(&mut messages, self.taken.saturating_sub(self.first))
    }
}

/// Methods for a peer that acknowledges messages. Within a session, they replace `stream_opened` and `stream_lost`.
impl Outbox {
    /// Begins a session on a stream of the connection `epoch`. An earlier session must have ended.
    pub(in crate::channel) fn begin_session(&mut self, epoch: Epoch) {
        self.stream = Some(epoch);
        self.kept = Some(Box::new(Unacknowledged::starting_at(0, self.queue.is_small())));
    }

    /// The number of messages that were completely sent in this session.
    pub(in crate::channel) fn sent_in_session(&self) -> u64 {
        self.kept.as_ref().map_or(0, |kept| kept.end)
    }

    pub(in crate::channel) fn unacknowledged(&self) -> u64 {
        self.kept.as_ref().map_or(0, |kept| kept.end.saturating_sub(kept.taken))
    }

    pub(in crate::channel) fn kept_bytes(&self) -> usize {
        self.kept.as_ref().map_or(0, |kept| kept.bytes.len())
    }

    /// The queued messages, and the sent ones that are still kept.
    #[cold]
    pub(super) fn level_with_kept(&self) -> Amount {
        let kept = self.kept.as_ref().map_or(0, |kept| kept.end.saturating_sub(kept.first));
        Amount {
            messages: self.queue.level().messages.saturating_add(usize::try_from(kept).unwrap_or(usize::MAX)),
            bytes: self.queue.unsent_bytes().saturating_add(self.kept_bytes()),
        }
    }

    /// Frees the messages before number `taken`, which must not decrease or exceed the number of sent messages.
    pub(in crate::channel) fn acknowledge(&mut self, taken: u64) {
        let Some(kept) = &mut self.kept else { return };
        self.counts.acknowledged = self.counts.acknowledged.saturating_add(taken.saturating_sub(kept.taken));
        kept.acknowledge(taken);
        if kept.bytes.is_empty() && self.queue.is_empty() && self.waiting.len() == 0 {
            **kept = Unacknowledged::starting_at(taken, self.queue.is_small());
        }
        if self.queue.is_small() {
            self.update_gate();
        }
    }

    /// Returns the unacknowledged messages with these numbers, and frees them with all earlier ones.
    pub(in crate::channel) fn take_rejected(&mut self, numbers: Range<u64>) -> Vec<Bytes> {
        self.acknowledge(numbers.start);
        let Some(kept) = &mut self.kept else { return Vec::new() };
        let mut rejected = Vec::new();
        for number in kept.first..numbers.end {
            rejected.extend(kept.pop_first().filter(|_| numbers.contains(&number)));
        }

        // First, so that they do not count as acknowledged.
        kept.taken = numbers.end;
        self.acknowledge(numbers.end);
        self.count_in_doubt(as_u64(rejected.len()));
        rejected
    }

    /// Puts the unacknowledged messages from number `from` on back into the queue, and the one that was begun.
    pub(in crate::channel) fn rewind(&mut self, from: u64) {
        let Some(kept) = self.kept.as_deref_mut().filter(|kept| from < kept.end || self.queue.is_begun()) else {
            return;
        };
        let old = mem::replace(kept, Unacknowledged::starting_at(kept.taken, self.queue.is_small()));
        let before = self.queue.level();
        let mut staying = old.into_messages(&mut self.queue);
        let requeued = split_off(&mut staying, from.saturating_sub(kept.taken));
        kept.take_all(&mut queue_of(&staying, self.queue.is_small()));
        self.queue = queue_of(&requeued, self.queue.is_small());

        let messages = as_u64(self.queue.level().messages.saturating_sub(before.messages));
        let bytes = as_u64(self.queue.level().bytes.saturating_sub(before.bytes));
        self.counts.sent_messages = self.counts.sent_messages.saturating_sub(messages);
        self.counts.sent_bytes = self.counts.sent_bytes.saturating_sub(bytes);
        self.counts.requeued_messages = self.counts.requeued_messages.saturating_add(messages);
        self.counts.requeued_bytes = self.counts.requeued_bytes.saturating_add(bytes);
        self.update_gate();
    }

    /// Ends the session, if there is one, and returns the messages that were sent and not acknowledged.
    pub(in crate::channel) fn end_session(&mut self) -> Vec<Bytes> {
        self.rewind(self.sent_in_session());
        let Some(kept) = self.kept.take() else { return Vec::new() };
        self.stream = None;
        let in_doubt = kept.into_messages(&mut EncodedQueue::new());
        self.count_in_doubt(as_u64(in_doubt.len()));
        self.update_gate();
        in_doubt
    }

    pub(in crate::channel) fn count_in_doubt(&mut self, messages: u64) {
        self.counts.in_doubt = self.counts.in_doubt.saturating_add(messages);
    }

    /// Removes and returns the first `count` queued messages, outside a session. One that was begun is only counted.
    pub(in crate::channel) fn take_queued(&mut self, count: u64, reason: DropReason) -> Vec<Bytes> {
        let was_begun = self.queue.drop_begun();
        let mut taken = Unacknowledged::starting_at(0, self.queue.is_small()).into_messages(&mut self.queue);
        self.queue = queue_of(&split_off(&mut taken, count), self.queue.is_small());

        self.counts.dropped.add(reason, as_u64(taken.len()).saturating_add(u64::from(was_begun)));
        self.update_gate();
        taken
    }
}

fn queue_of(messages: &[Bytes], is_small: bool) -> EncodedQueue {
    let mut queue = EncodedQueue::small_if(is_small);
    for message in messages {
        queue.push(&[], Payload::Shared(message));
    }
    queue
}

/// Works like [`Vec::split_off`], for any index.
fn split_off(messages: &mut Vec<Bytes>, at: u64) -> Vec<Bytes> {
    messages.split_off(usize::try_from(at).unwrap_or(usize::MAX).min(messages.len()))
}
