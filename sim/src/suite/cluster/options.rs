//! The settings of a cluster, and the time limits that follow from them.

use std::{sync::Arc, time::Duration};

use septa_core::{
    connection::{self, HandshakeMode},
    node::Event,
};
use septa_driver::node::{Backoff, Config, InboundStream};

use super::member::Member;

/// Maximum number of concurrent exchanges that one node starts.
pub(super) const MAX_EXCHANGES: u64 = 4;
/// The bandwidth of the slowest link, in bytes per second.
const LEAST_BANDWIDTH: u64 = 100_000;
/// The minimum average size of the chunks that a slow receiver reads.
const PIECE: u64 = 4096;
/// An allowance for smaller chunks, such as the head of an exchange.
const SMALL_PIECES: u64 = 16;
/// Enough time to dial, upgrade and settle over the slowest link without faults.
const UNHINDERED: Duration = Duration::from_secs(5);

/// The configuration and the workload of the nodes of a cluster.
#[derive(Clone)]
pub(in crate::suite) struct Options {
    /// Pairs of places. The first node keeps a connection to the second while both are up.
    pub(in crate::suite) edges: Vec<(usize, usize)>,
    pub(in crate::suite) config: Config,
    pub(in crate::suite) connection: connection::Config,
    /// Whether the seed can choose TLS.
    pub(in crate::suite) may_dial_tls: bool,
    /// The interval at which each node starts an exchange with a partner.
    pub(in crate::suite) exchange_every: Duration,
    /// The maximum length of an exchange.
    pub(in crate::suite) exchange_bytes: u64,
    /// How long a receiver pauses after each chunk.
    pub(in crate::suite) pause: Duration,
    /// Starts additional work in each life of a node.
    pub(in crate::suite) on_start: OnStart,
    /// Called for each inbound exchange stream.
    pub(in crate::suite) on_stream: OnStream,
    /// Called for each event of each node.
    pub(in crate::suite) on_event: OnEvent,
    /// The number of streams per peer that stay open in an idle cluster.
    pub(in crate::suite) lasting_streams: usize,
    /// The number of connections that each node keeps to peers outside the cluster.
    pub(in crate::suite) extra_connections: usize,
    /// Whether nodes want more peers than they have partners, so that they never stop dialing those that have departed.
    pub(in crate::suite) seeks_peers: bool,
}

pub(in crate::suite) type OnStart = Arc<dyn Fn(Member) + Send + Sync>;

pub(in crate::suite) type OnEvent = Arc<dyn Fn(&Member, &Event) + Send + Sync>;

pub(in crate::suite) type OnStream = Arc<dyn Fn(&Member, &InboundStream) + Send + Sync>;

impl Options {
    /// Creates options for two exchanges per second of up to 50 kB, and a backoff of at most 4 s.
    pub(in crate::suite) fn new(edges: Vec<(usize, usize)>) -> Self {
        let backoff = Backoff { max: Duration::from_secs(4), ..Backoff::default() };
        Self {
            edges,
            config: Config { backoff, ..Config::default() },
            connection: connection::Config::default(),
            may_dial_tls: true,
            exchange_every: Duration::from_millis(500),
            exchange_bytes: 50_000,
            pause: Duration::ZERO,
            on_start: Arc::new(|_| {}),
            on_stream: Arc::new(|_, _| {}),
            on_event: Arc::new(|_, _| {}),
            lasting_streams: 0,
            extra_connections: 0,
            seeks_peers: false,
        }
    }

    /// The time limit of an exchange without faults, while other exchanges run.
    pub(super) fn longest_exchange(&self, length: u64) -> Duration {
        let in_flight = Duration::from_secs(8);
        let pieces = u32::try_from(length / PIECE + SMALL_PIECES).unwrap_or(u32::MAX);
        in_flight
            + self.pause.saturating_mul(pieces)
            + Duration::from_secs(2 * MAX_EXCHANGES * length / LEAST_BANDWIDTH)
    }

    /// The time after which a silent peer is disconnected.
    pub(super) fn silence_timeout(&self) -> Duration {
        let keep_alive = self.connection.yamux.keep_alive.unwrap_or_default();
        keep_alive.interval + keep_alive.timeout
    }

    /// Whether keep-alive timeouts are short enough to expire during the faults.
    pub(super) fn has_short_timeouts(&self) -> bool {
        self.connection.yamux.keep_alive != connection::Config::default().yamux.keep_alive
    }

    /// The time limit for partners to reconnect after the last fault.
    ///
    /// It covers one failed dial, the longest backoff and one successful dial. With `hangs`, each dial can take its
    /// full timeouts. With `hides_ends`, the old connection must time out first.
    pub(in crate::suite) fn reconnect_bound(&self, hides_ends: bool, hangs: bool) -> Duration {
        let effort = match hangs {
            true => self.config.dial_timeout + self.connection.upgrade_timeout,
            false => UNHINDERED,
        };
        let silent = match hides_ends {
            true if self.has_short_timeouts() => self.silence_timeout().max(self.connection.write_stall_timeout),
            true => self.connection.write_stall_timeout,
            false => Duration::ZERO,
        };
        let handshake = match self.connection.handshake {
            HandshakeMode::Application { timeout } => timeout + self.config.cooldown,
            HandshakeMode::Automatic => Duration::ZERO,
        };
        silent + 2 * (effort + handshake) + self.config.backoff.max + self.config.settle_timeout
    }
}
