//! The length of a run, and the limits that it can reach in that time.

use std::time::Duration;

use septa_core::{channel::ChannelOptions, node};
use septa_mesh::{gossip, kad};

/// How long a full node watches a connection before it closes it as idle.
pub(super) const TRIM_GRACE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
pub(super) struct Scale {
    /// A multiple of three. The tables fill early, and the last two thirds are compared.
    pub(super) days: u16,
    /// The idle time after `backlog_time`. Together they outlast a refresh of the DHT, which drops departed servers.
    pub(super) night: Duration,
    /// How long a channel keeps the messages for a departed peer. It outlasts the visits and the jobs of a day.
    pub(super) backlog_time: Duration,
    /// The size of the tables in which each visitor leaves an entry.
    pub(super) entries: usize,
    /// Further clients on each day of the first third. They fill the tables whose limits are fixed, up to 16,384 entries.
    pub(super) crowd: usize,
    /// At least ten, because a full node frees a tenth of its places.
    pub(super) max_inbound: usize,
    /// Less than `days`, so that a peer which moves each day exceeds it.
    max_addrs: usize,
    /// The interval of keep-alive pings and gossip heartbeats. With the defaults, they would take most of the CPU time.
    pub(super) heartbeat: Duration,
}

impl Scale {
    pub(super) const SHORT: Self = Self {
        days: 3,
        night: Duration::from_secs(400),
        backlog_time: Duration::from_secs(300),
        entries: 4,
        crowd: 0,
        max_inbound: 10,
        max_addrs: 2,
        heartbeat: Duration::from_secs(60),
    };

    pub(super) const WEEKS: Self = Self {
        days: 21,
        night: Duration::from_secs(24 * 3600),
        backlog_time: Duration::from_secs(900),
        entries: 24,
        crowd: 2400,
        max_inbound: 40,
        max_addrs: 16,
        heartbeat: Duration::from_secs(120),
    };

    /// The number of visitors in a day.
    pub(super) fn visitors(self) -> usize {
        self.entries + self.entries / 4
    }

    pub(super) fn node(self) -> node::Config {
        let mut config = node::Config {
            max_inbound: self.max_inbound,
            max_dials: self.entries.max(8),
            trim_grace: TRIM_GRACE,
            ..node::Config::default()
        };
        config.book.max_peers = 3 * self.entries;
        config.book.max_addrs = self.max_addrs;
        config
    }

    pub(super) fn channel(self) -> ChannelOptions {
        ChannelOptions { max_peers: self.entries, keep: self.backlog_time, ..ChannelOptions::default() }
    }

    pub(super) fn gossip(self) -> gossip::Config {
        gossip::Config { heartbeat: self.heartbeat, max_authors: self.entries, ..gossip::Config::default() }
    }

    pub(super) fn dht(self, config: kad::Config) -> kad::Config {
        kad::Config { max_records: 2 * self.entries, max_records_per_key: self.entries, ..config }
    }

    /// The size of the store of values, in which each counts for a little more than 1 KiB.
    pub(super) fn value_bytes(self) -> usize {
        self.entries * 1024
    }
}
