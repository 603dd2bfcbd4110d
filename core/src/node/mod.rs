//! Manages many peers: which to dial and when, which to admit, and which connection to keep.
//!
//! A [`Node`] does no I/O. It receives the results of dials and the messages of connections, and answers with
//! [`Action`]s. Each connection runs elsewhere, created from the [`Link`](crate::Link) that the node hands out, and
//! exchanges messages with the node through a [`Mailbox`](crate::link::Mailbox) in each direction.

mod action;
mod admission;
pub mod book;
#[cfg(feature = "json")]
pub mod book_file;
mod commands;
mod config;
mod connections;
mod dial;
mod ids;
mod logging;
mod paths;
mod peers;
mod polling;
mod report;
mod reputation;
mod shutdown;
mod standing;
mod store;
#[cfg(test)]
mod tests;

use alloc::{boxed::Box, collections::VecDeque};

pub use action::{Action, Event};
pub use admission::{
    prefix::{InvalidPrefix, Prefix, leading_ip},
    prefix_count::PrefixFull,
    rate_limit::{Limited, RateLimits},
    scope::Scope,
    token_bucket::{MAX_FILL_TIME, Rate},
};
pub use book::{Book, BookError, BookLimits, Restored};
pub use commands::{KeepError, SetBackoffError};
pub use config::Config;
pub use connections::endpoints::Endpoints;
pub use connections::entry::MessageCounts;
pub(crate) use dial::capabilities::LoopSockets;
pub use dial::{
    backoff::Backoff,
    by_address::MAX_ADDR_DIALS,
    order::alternate_families,
    outcome::{DialError, DialFailure, Dialed, FailedAttempt},
};
pub use ids::{AttemptId, DialId};
pub use paths::{
    circuits::{MAX_PENDING_CIRCUITS, Route},
    path::{Circuit, CircuitLimit, Path},
    punching::MAX_PUNCH_ADDRS,
    relaying::Punch,
};
pub use peers::{intent::Intent, state::PeerState};
pub(crate) use report::unreturned::Unreturned;
pub use report::{
    component::Component,
    event_kind::EventKind,
    inspection::{BanInfo, ConnectionInfo, ConnectionPhase, DebugSnapshot, PeerInfo},
    limit_name::{LimitName, LimitNear},
    losses::{LossSummary, Losses},
    merged::{MAX_MERGED_PEERS, MergedLosses},
    reports::MAX_EVENTS,
    stats::{Counters, NodeStats, Refusals},
    traffic::PeerTotals,
    undelivered::{Undelivered, UndeliveredCause},
};
pub use reputation::{
    ban_record::{Ban, BanPhase, BanReason, BanRecord, BanSubject},
    bans::{BanConfig, BansFull},
    score::{MAX_SCORE, Misbehaviour, ScoreConfig, Threshold},
};
pub use shutdown::{Shutdown, Stage};
pub use standing::Standing;
pub use store::{
    changes::Changes,
    snapshot::{KnownAddr, KnownPeer, Provenance, Snapshot},
    wall::WallTime,
};

use crate::{Instant, InvalidConfig, PeerId, ProtocolSet, Seed, SeedStream, heap::Scale, sync::Arc};
use admission::{census::Census, evicted::Evicted, gate::Gate, idle_search::IdleSearch, listeners::WebSockets};
use connections::table::Connections;
use dial::{capabilities::Capabilities, dialer::Dialer, sources::Sources};
use paths::{local_ips::Interfaces, relaying::Relaying};
use peers::table::Peers;
use report::reports::Reports;
use reputation::{bans::Bans, expelled::Expelled, scores::Scores};
use store::ban_age::BanAge;

/// The state machine that manages a node's peers, dials and connections.
///
/// # Driving it
///
/// * **Inputs**: [`handle_resolved`](Self::handle_resolved), [`handle_dialed`](Self::handle_dialed),
///   [`handle_dial_failed`](Self::handle_dial_failed), [`handle_incoming`](Self::handle_incoming),
///   [`handle_connection`](Self::handle_connection), [`handle_connection_lost`](Self::handle_connection_lost),
///   [`handle_interfaces`](Self::handle_interfaces), [`handle_wake`](Self::handle_wake),
///   [`handle_timeout`](Self::handle_timeout).
/// * **Commands**: [`add_peer`](Self::add_peer), [`connect`](Self::connect), [`dial_addr`](Self::dial_addr),
///   [`cancel_reconnect`](Self::cancel_reconnect), [`disconnect`](Self::disconnect),
///   [`remove_peer`](Self::remove_peer), [`shutdown`](Self::shutdown).
/// * **Outputs**: after any of these, check [`poll_action`](Self::poll_action), [`poll_event`](Self::poll_event) and
///   [`poll_timeout`](Self::poll_timeout).
///
/// Late or repeated inputs, and inputs for an attempt or connection that has ended, are ignored.
///
/// # Peer state
///
/// A peer's state has three parts: the application's [`Intent`], the dial state, and the connections. [`PeerState`] is
/// derived from them. One function decides the effect of each input, and a test checks every cell of its table.
///
#[doc = include_str!("peers/transition.md")]
///
/// # Two connections to one peer
///
/// Both ends can dial at the same time. The end with the larger peer id decides which connection to keep. The other end
/// closes the duplicate only if no decision arrives within [`Config::settle_timeout`]. A duplicate is always drained,
/// never aborted. If the preferred connection is silent, the other one takes over until it answers or has closed.
///
/// If a peer dials again later, it has usually lost the old connection. Whichever end decides, this node probes that
/// connection, and closes it after 3 s of silence without waiting for its streams.
///
/// Of several connections that this node dials at once, only the first opens. The others end before the last message of
/// their handshake, so the peer never has to choose among them.
///
/// A direct connection replaces a relayed one without a decision: each end retires the circuit once the direct
/// connection is ready and has answered a ping.
///
/// # A path that dies
///
/// If a connection in use is silent for 3 s, the node dials every address of its peer beside it. If the peer answers
/// there but not on the old connection, the new one opens and the old one fails. Otherwise the old one stays. The node
/// of a host does this only in a loop that [serves several sockets](crate::Host::set_several_sockets).
#[derive(Debug)]
#[doc(alias("ConnManager", "connection manager"))]
pub struct Node {
    local: PeerId,
    config: Arc<Config>,
    /// The latest `now` seen.
    now: Instant,
    random: SeedStream,
    seeds: Seed,
    last_id: u64,

    book: Book,
    peers: Peers,
    connections: Connections,
    dialer: Dialer,
    capabilities: Capabilities,
    gate: Gate,
    /// When to [trim](Self::trim) again, if there are still too many connections.
    trim_at: Option<Instant>,
    /// Set while that waits for the reports of connections.
    census: Option<Box<Census>>,
    /// Set for a while after a newcomer has found no place.
    idle_search: Option<Box<IdleSearch>>,
    evicted: Evicted,
    bans: Bans,
    ban_age: BanAge,
    expelled: Expelled,
    departed: standing::Departed,
    scores: Scores,
    /// Boxed, because most nodes use no relay.
    relaying: Option<Box<Relaying>>,
    /// Boxed, because most nodes have neither relays nor a DHT.
    sources: Option<Box<Sources>>,
    /// Set once the driver has listed the addresses of the machine.
    interfaces: Option<Box<Interfaces>>,
    websockets: Option<Box<WebSockets>>,

    actions: VecDeque<Action>,
    reports: Reports,
    /// Lowers the limits on scores and on the totals of peers that have left, for a bounded heap.
    max_remembered: usize,
    /// Protocols that inbound streams can negotiate, once the application has set them.
    served: Option<ProtocolSet>,
    stage: Stage,
    /// Until when a shutdown waits for outstanding data.
    drain_deadline: Option<Instant>,
    /// When connections next have their peers confirm the data, ahead of that deadline.
    confirm_at: Option<Instant>,
    /// When peers are next told of the shutdown.
    shutdown_notices_at: Option<Instant>,
    /// Whether that has happened on all connections.
    is_shutdown_announced: bool,
}

impl Node {
    /// Creates a node with the id `local` and no peers.
    ///
    /// # Errors
    /// Returns the invalid values of `config`.
    pub fn new(config: Config, local: PeerId, now: Instant, mut seed: Seed) -> Result<Self, InvalidConfig> {
        config.validate()?;
        Ok(Self {
            local,
            now,
            random: seed.child("node delays").public_stream(),
            seeds: seed.child("connections"),
            last_id: 0,
            book: Book::new(config.book),
            peers: Peers::default(),
            connections: Connections::default(),
            dialer: Dialer::default(),
            capabilities: Capabilities::default(),
            gate: Gate::new(&config),
            trim_at: None,
            census: None,
            idle_search: None,
            evicted: Evicted::default(),
            bans: Bans::new(config.bans),
            ban_age: BanAge::new(now),
            expelled: Expelled::default(),
            departed: standing::Departed::default(),
            scores: Scores::default(),
            relaying: None,
            sources: None,
            interfaces: None,
            websockets: None,
            actions: VecDeque::new(),
            reports: Reports::default(),
            max_remembered: usize::MAX,
            served: None,
            stage: Stage::Running,
            drain_deadline: None,
            confirm_at: None,
            shutdown_notices_at: None,
            is_shutdown_announced: false,
            config: Arc::new(config),
        })
    }

    /// The known peers, with their addresses and the application's metadata.
    pub fn book(&self) -> &Book {
        &self.book
    }

    /// Shortens the tables that strangers can fill, for a bounded heap. The smallest node tells no networks apart.
    pub(crate) fn limit_tables(&mut self, scale: Scale) {
        let networks = scale.times(1).saturating_sub(1);
        let config = Arc::make_mut(&mut self.config);
        for max in
            [&mut config.max_prefixes, &mut config.connect_rates.max_prefixes, &mut config.handshake_rates.max_prefixes]
        {
            *max = networks.min(*max);
        }
        self.gate = Gate::new(config);
        self.max_remembered = scale.times(4);
    }

    fn advance(&mut self, now: Instant) {
        self.now = self.now.max(now);
        self.rearm_limits();
    }

    fn new_id(&mut self) -> u64 {
        self.last_id = self.last_id.saturating_add(1);
        self.last_id
    }
}
