//! The size of the crowd, and the server's limits that it has to reach.

use std::{sync::Arc, time::Duration};

use septa_core::{
    channel::ChannelOptions,
    connection, node,
    requests::RequestOptions,
    yamux::{MemoryLimits, MemoryPool},
};

pub(crate) const KIB: usize = 1024;
pub(crate) const MIB: usize = 1024 * KIB;

#[derive(Clone, Copy)]
pub(crate) struct Scale {
    has_default_limits: bool,
    /// The least number of clients with each habit. The seed adds up to half as many.
    pub(crate) clients: usize,
    /// The same for the clients that flood the channel, who must fill its inbox.
    pub(crate) senders: usize,
    /// The number of clients behind one address.
    pub(crate) neighbours: usize,
    /// The number of transfers that a client has at once.
    pub(crate) parallel: usize,
    pub(crate) message_len: usize,
    /// The time that the server's application takes for a message.
    pub(crate) read_pause: Duration,
    /// The number of clients that call through a restart.
    pub(crate) callers: usize,
    /// The number of handlers that an overloaded server states.
    pub(crate) max_handlers: usize,
}

impl Scale {
    pub(crate) const SHORT: Self = Self {
        has_default_limits: false,
        clients: 2,
        senders: 4,
        neighbours: 6,
        parallel: 24,
        message_len: 16 * KIB,
        read_pause: Duration::from_millis(50),
        callers: 28,
        max_handlers: 1,
    };

    pub(crate) const FULL: Self = Self {
        has_default_limits: true,
        clients: 5,
        senders: 70,
        neighbours: 40,
        parallel: 224,
        message_len: 256 * KIB,
        read_pause: Duration::from_millis(20),
        callers: 700,
        max_handlers: 8,
    };

    pub(crate) fn node(self) -> node::Config {
        if self.has_default_limits {
            return node::Config::default();
        }
        node::Config { max_inbound: 32, max_pending_inbound: 3, max_pending_per_prefix: 2, ..node::Config::default() }
    }

    pub(crate) fn connection(self) -> connection::Config {
        let mut config = connection::Config::default();
        Arc::make_mut(&mut config.yamux).memory = MemoryPool::new(self.memory());
        config
    }

    pub(crate) fn channel(self) -> ChannelOptions {
        if self.has_default_limits {
            return ChannelOptions::default();
        }
        let mut options = ChannelOptions { max_received_bytes: 256 * KIB, ..ChannelOptions::default() };
        options.config.max_message_len = 128 * KIB;
        options
    }

    pub(crate) fn requests(self) -> RequestOptions {
        if self.has_default_limits {
            return RequestOptions::default();
        }
        RequestOptions { max_received_bytes_in_all: 2 * MIB, ..RequestOptions::default() }
    }

    /// The most memory that peers can make the server hold, by the table in `docs/reference/limits.md`.
    ///
    /// It leaves out the address book and the queues of datagrams, whose limits the short form does not lower.
    pub(crate) fn documented_memory(self) -> usize {
        let memory = self.memory();
        let streams = memory.hard_cap * 9 / 4 + memory.window_loans;
        let connections = self.node().max_inbound * 2 * MIB;
        let inboxes = 3 * (self.channel().max_received_bytes + self.requests().max_received_bytes_in_all);
        streams + connections + inboxes
    }

    fn memory(self) -> MemoryLimits {
        if self.has_default_limits {
            return MemoryLimits::default();
        }
        MemoryLimits { window_loans: 4 * MIB, hard_cap: 16 * MIB }
    }
}
