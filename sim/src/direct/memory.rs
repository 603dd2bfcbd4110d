//! The memory bound of a connection.

use septa_core::{
    channel,
    connection::{Config, HandshakeMode, MAX_RECV},
    yamux::INITIAL_WINDOW,
};

const BLOCK: usize = 16 * 1024;
/// Memory of a stream that holds no data, in bytes.
const STREAM: usize = 2 * 1024;

/// The maximum memory of a connection with given limits, as a function of its current number of streams.
///
/// The memory that all finished streams leave allocated must fit into the spare blocks.
pub(super) struct MemoryBound {
    /// Fixed cost: spare blocks, unparsed input and the messages of the application handshake.
    base: usize,
    /// Cost of each stream: its initial window and a send quota, in blocks that may be nearly empty at both ends.
    of_stream: usize,
    /// Maximum growth of one stream's window.
    growth: usize,
    /// Maximum growth of all windows together.
    all_growth: usize,
}

impl MemoryBound {
    pub(super) fn new(config: &Config) -> Self {
        let (yamux, window) = (&config.yamux, INITIAL_WINDOW as usize);
        let handshake = match config.handshake {
            HandshakeMode::Automatic => 0,
            // In each direction, the queued messages and one in flight.
            _ => 2 * (channel::handshake::MAX_WAITING + 1) * channel::handshake::MAX_MESSAGE_LEN,
        };
        Self {
            base: yamux.spare_blocks.saturating_mul(BLOCK).saturating_add(3 * MAX_RECV + handshake),
            of_stream: yamux.send_quota.saturating_add(window + 4 * BLOCK + STREAM),
            growth: (yamux.max_window as usize).saturating_sub(window),
            all_growth: yamux.memory_budget.saturating_sub(yamux.max_streams.saturating_mul(window)),
        }
    }

    /// Returns the bound for this number of streams.
    pub(super) fn of(&self, streams: usize) -> usize {
        let growth = streams.saturating_mul(self.growth).min(self.all_growth);
        streams.saturating_mul(self.of_stream).saturating_add(growth).saturating_add(self.base)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn what_a_connection_may_hold_depends_on_the_streams_that_it_has() {
        let bound = MemoryBound::new(&Config::default());
        assert!(bound.of(0) < 2 * 1024 * 1024, "{}", bound.of(0));
        let window = Config::default().yamux.max_window as usize;
        assert!(bound.of(1) > window && bound.of(1) < window + 3 * 1024 * 1024, "{}", bound.of(1));
        assert!(bound.of(256) < 256 * 1024 * 1024, "{}", bound.of(256));
        assert_eq!(bound.of(usize::MAX), usize::MAX);
    }

    #[test]
    fn windows_that_may_not_grow_make_no_room() {
        let mut config = Config::default();
        Arc::make_mut(&mut config.yamux).max_window = INITIAL_WINDOW;
        let bound = MemoryBound::new(&config);
        assert!(bound.of(1) < bound.of(0) + 1024 * 1024, "{}", bound.of(1));
    }
}
