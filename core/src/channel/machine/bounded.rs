//! Fits a channel into a host with a bounded heap.

use bytes::Bytes;

use super::{Channel, ChannelOptions, Codec, Returned};
use crate::{
    buf::MIN_BLOCK_LEN,
    channel::{capacity::MAX_BOUNDED_STREAMS_PER_PEER, encoded_queue::EncodedQueue},
    heap::{self, SCRATCH, Scale, replace_default},
};

/// The tables of a channel with one peer, in bytes.
const TABLES_COST: usize = heap::by_target(16 * 1024, 2048);
/// The state for one peer, with its sessions and without its messages, in bytes.
const PEER_COST: usize = heap::by_target(3072, 2048);

impl Channel {
    /// Lowers the limits of a channel that has no streams yet. Returns the most heap that it can then use, in bytes.
    pub(super) fn lower_limits(&mut self, scale: Scale) -> usize {
        let default = ChannelOptions::default();
        let ChannelOptions { config, max_peers, .. } = &mut self.setup.options;
        replace_default(max_peers, default.max_peers, scale.times(1));
        replace_default(&mut config.max_message_len, default.config.max_message_len, scale.message_len());
        config.watermarks.replace_defaults(scale.message_len());
        // Further messages wait in their stream, where the connection accounts for them.
        config.max_received_messages = 1;

        self.setup.is_bounded = true;
        self.codec = Codec::new(&self.setup.options);
        self.setup.wire = self.codec.wire_config(&self.setup.options.config);
        self.streams.bound(&self.setup);
        self.senders.bound(&self.setup);

        let peers = self.setup.options.max_peers;
        let message = self.setup.wire.max_message_len;
        let marks = self.setup.wire.watermarks;
        let queued = marks.high_bytes.saturating_add(message);
        let returned =
            heap::sum(&[(1, queued), (marks.high_messages, size_of::<(Returned, crate::node::Unreturned)>())]);
        self.reports.max_returned_bytes = Some(returned);
        self.reports.max_losses = Some(peers);

        // Each stream has one message, whole or in part, and the block that comes after it.
        let inbox = heap::sum(&[(1, message.max(MIN_BLOCK_LEN)), (1, MIN_BLOCK_LEN)]);
        let outbox = EncodedQueue::small_cost(queued, marks.high_messages);
        let peer = heap::sum(&[(1, PEER_COST), (MAX_BOUNDED_STREAMS_PER_PEER, inbox), (1, outbox)]);
        // After a break, a queue is taken apart into messages, which can hold both their blocks and a copy.
        let apart = heap::sum(&[(2, queued), (2, MIN_BLOCK_LEN), (marks.high_messages, size_of::<[Bytes; 2]>())]);
        let scratch = apart.max(returned).saturating_sub(SCRATCH);
        heap::sum(&[(1, TABLES_COST), (peers, peer), (1, returned), (1, scratch)])
    }
}
