//! Fits requests into a host with a bounded heap.

use super::{RequestOptions, Requests, server::Server};
use crate::{
    buf::MIN_BLOCK_LEN,
    heap::{self, Scale, replace_default},
};

/// The tables of both sides with one peer, in bytes.
const TABLES_COST: usize = heap::by_target(16 * 1024, 2048);
/// The state of one stream or request, without its messages, in bytes.
const STATE_COST: usize = 1024;

/// Requests of one peer that are answered at once, and to one peer that await their response.
const CONCURRENT: usize = 2;
/// Inbound streams for each peer that requests can be sent to. A peer that reconnects needs two.
const STREAMS_PER_PEER: usize = 2;

impl Requests {
    /// Lowers the limits of requests that have no streams yet. Returns the most heap that they can then use, in bytes.
    pub(super) fn lower_limits(&mut self, scale: Scale) -> usize {
        self.setup.sharing = None;
        let default = RequestOptions::default();
        let options = &mut self.setup.options;
        let config = &mut options.config;
        if self.setup.max_response_len >= default.config.max_message_len {
            self.setup.max_response_len = scale.message_len();
        }
        replace_default(&mut config.max_message_len, default.config.max_message_len, scale.message_len());
        replace_default(&mut config.max_answering, default.config.max_answering, CONCURRENT);
        replace_default(&mut options.max_peers, default.max_peers, scale.times(1));
        config.watermarks.replace_defaults(scale.times(MIN_BLOCK_LEN));
        config.max_pending = config.max_pending.min(config.max_answering);
        // Further requests wait in their stream, where the connection accounts for them.
        config.max_held = 1;

        let streams = options.max_peers.saturating_mul(STREAMS_PER_PEER);
        options.max_answering_in_all = options.max_answering_in_all.min(streams.saturating_mul(config.max_answering));
        self.setup.max_inbound_streams = streams;
        if !self.is_closed() {
            self.server = Server::new(&self.setup);
            self.set_inbound_limits(self.inbound_limits);
        }

        let options = &self.setup.options;
        let config = &options.config;
        let message = config.max_message_len.max(self.setup.max_response_len).max(MIN_BLOCK_LEN);
        let queued = heap::sum(&[(1, config.watermarks.high_bytes), (config.max_answering, message)]);
        // Beside its queue, a stream has a held request, a part of the next, and the block that comes after that.
        let stream = heap::sum(&[
            (1, config.queue_cost(queued)),
            (config.max_answering, STATE_COST),
            (2, message),
            (1, MIN_BLOCK_LEN),
        ]);
        heap::sum(&[(1, TABLES_COST), (streams, stream), (options.max_peers, stream)])
    }
}
