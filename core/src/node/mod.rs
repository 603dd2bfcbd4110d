//! Manages many peers: which to dial and when, which to admit, and which connection to keep.
//!
//! A [`Node`] does no I/O. It receives the results of dials and the messages of connections, and answers with
//! [`Action`]s. Each connection runs elsewhere, created from the [`Link`](crate::Link) that the node hands out, and
//! exchanges messages with the node through a [`Mailbox`](crate::link::Mailbox) in each direction.

mod action;
mod addr_dials;
mod admission;
mod backoff;
mod ban_record;
mod banning;
mod bans;
pub mod book;
#[cfg(feature = "json")]
pub mod book_file;
mod changed;
mod changes;
mod circuits;
mod closes;
mod commands;
mod component;
mod config;
mod connections;
mod dial;
mod dialable;
mod dialing;
mod duplicates;
mod event_kind;
mod event_text;
mod eviction;
mod failover;
mod families;
mod inspection;
mod intent;
mod interfaces;
mod invalid_value;
mod learning;
mod limits;
mod logging;
mod loop_sockets;
mod loss;
mod metrics;
mod migration;
mod pace;
mod path;
mod peer;
mod peer_state;
mod polling;
mod prefix;
mod prefix_count;
mod punching;
mod rate_limit;
mod retry;
mod scope;
mod score;
mod shutdown;
mod silence;
mod snapshot;
mod stats;
mod stepping;
mod storing;
mod successor;
#[cfg(test)]
mod tests;
#[cfg(feature = "serde")]
mod text;
mod token_bucket;
mod traffic;
mod transition;
mod trimming;
mod undelivered;
mod wall;
mod websocket;

use alloc::{boxed::Box, collections::VecDeque};

pub use action::{Action, DialError, DialFailure, Event, FailedAttempt};
pub use addr_dials::{Dialed, MAX_ADDR_DIALS};
pub use backoff::Backoff;
pub use ban_record::{Ban, BanPhase, BanReason, BanRecord, BanSubject};
pub use bans::{BanConfig, BansFull};
pub use book::{Book, BookError, BookLimits, Restored};
pub use changes::Changes;
pub use circuits::{MAX_PENDING_CIRCUITS, Route};
pub use commands::{KeepError, SetBackoffError};
pub use component::Component;
pub use config::Config;
#[doc(hidden)]
pub use connections::MessageCounts;
#[doc(hidden)]
pub use dial::Race;
pub use event_kind::EventKind;
pub use families::alternate_families;
pub use inspection::{BanInfo, ConnectionInfo, ConnectionPhase, DebugSnapshot, PeerInfo};
pub use intent::Intent;
pub use invalid_value::{InvalidValue, InvalidValues};
pub use limits::{LimitName, LimitNear};
pub(crate) use loop_sockets::LoopSockets;
pub use path::{Circuit, CircuitLimit, Path};
pub use peer_state::PeerState;
pub use polling::MAX_EVENTS;
pub use prefix::{InvalidPrefix, Prefix, leading_ip};
pub use prefix_count::PrefixFull;
pub use punching::{MAX_PUNCH_ADDRS, Punch};
pub use rate_limit::{Limited, RateLimits};
pub use scope::Scope;
pub use score::{MAX_SCORE, Misbehaviour, ScoreConfig, Threshold};
#[doc(hidden)]
pub use shutdown::{Shutdown, Stage};
pub use snapshot::{KnownAddr, KnownPeer, Provenance, Snapshot};
pub use stats::{Counters, NodeStats, Refusals};
pub use token_bucket::{MAX_FILL_TIME, Rate};
pub use traffic::PeerTotals;
pub use undelivered::{Undelivered, UndeliveredCause};
pub use wall::WallTime;

use crate::{
    ConnectionId, Instant, Multiaddr, PeerId, ProtocolSet, Seed, SeedStream,
    collections::{OrdMap, OrdSet},
    heap::Scale,
    metrics::{Histogram, Tally},
    sync::Arc,
};
use addr_dials::AddrDials;
use banning::Scores;
use bans::Bans;
use changes::BanAge;
use circuits::Relaying;
use connections::Entry;
use dial::Target;
use interfaces::Interfaces;
use peer::Peer;
use prefix_count::PrefixCounts;
use rate_limit::RateLimiter;
use traffic::Traffic;

/// Identifies a dial of a peer or an address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DialId(u64);

/// Identifies an attempt to connect to one address. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct AttemptId(u64);

/// The addresses of a connection's two ends.
///
/// If the remote address has no IP, bans and limits by network do not apply to it. A peer whose [`Scope`] is unknown
/// counts as public, so the node drops the private addresses that it announces.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias = "ConnectedPoint")]
pub struct Endpoints {
    /// The address of this end.
    pub local: Multiaddr,
    /// The address of the other end.
    pub remote: Multiaddr,
}

/// The state machine that manages a node's peers, dials and connections.
///
/// # Driving it
///
/// * **Inputs**: [`handle_resolved`](Self::handle_resolved), [`handle_dialed`](Self::handle_dialed),
///   [`handle_dial_failed`](Self::handle_dial_failed), [`handle_incoming`](Self::handle_incoming),
///   [`handle_connection`](Self::handle_connection), [`handle_connection_lost`](Self::handle_connection_lost),
///   [`handle_interfaces`](Self::handle_interfaces), [`handle_timeout`](Self::handle_timeout).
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
#[doc = include_str!("transition.md")]
///
/// # Two connections to one peer
///
/// Both ends can dial at the same time. The end with the larger peer id decides which connection to keep. The other end
/// closes the duplicate only if no decision arrives within [`Config::settle_timeout`]. A duplicate is always drained,
/// never aborted.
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
    peers: OrdMap<PeerId, Peer>,
    /// Peers with a deadline.
    timers: OrdSet<(Instant, PeerId)>,
    /// Peers that are tracked only for their cooldown, at most [`Config::max_cooling`].
    cooling: OrdSet<(Instant, PeerId)>,
    /// Boxed, because usually there are none.
    addr_dials: Option<Box<AddrDials>>,
    /// Boxed, because most nodes use no relay.
    relaying: Option<Box<Relaying>>,
    /// Set once the driver has listed the addresses of the machine.
    interfaces: Option<Box<Interfaces>>,
    attempts: OrdMap<AttemptId, Target>,
    /// Dials waiting for a slot ([`Config::max_dials`]) or held back by pacing, in order of arrival.
    dial_queue: OrdMap<u64, Target>,
    /// When the last address was dialed.
    last_attempt: Option<Instant>,
    connections: OrdMap<ConnectionId, Box<Entry>>,
    inbound: usize,
    /// Inbound connections that are neither open nor being closed, at most [`Config::max_pending_inbound`].
    pending: OrdSet<ConnectionId>,
    /// Connections that are open, including those that another one has replaced, and not being drained.
    open: usize,
    /// When to [trim](Self::trim) again, if there are still too many connections.
    trim_at: Option<Instant>,
    /// Number of inbound connections by network.
    prefixes: PrefixCounts,
    bans: Bans,
    ban_age: BanAge,
    scores: Scores,
    /// Lowers the limits on scores and on the totals of peers that have left, for a bounded heap.
    max_remembered: usize,
    connects: RateLimiter,
    handshakes: RateLimiter,
    actions: VecDeque<Action>,
    /// Connections with queued messages.
    pending_outboxes: OrdSet<ConnectionId>,
    events: VecDeque<Event>,
    /// Peers whose state has changed since it was last reported to the application.
    changed: OrdSet<PeerId>,
    counters: Counters,
    dial_times: Histogram,
    handshake_times: Histogram,
    offences: Tally,
    /// Set once a connection has closed, or metrics were collected.
    traffic: Option<Box<Traffic>>,
    limits_reached: OrdSet<LimitName>,
    /// Protocols that inbound streams can negotiate, once the application has set them.
    served: Option<ProtocolSet>,
    /// Whether the driver can dial an address.
    is_dialable: fn(&Multiaddr) -> bool,
    transports: crate::multiaddr::Transports,
    websockets: Option<Box<websocket::WebSockets>>,
    /// The head start of a given address over its [fallback](Self::set_transport_fallback).
    fallback_delay: Option<core::time::Duration>,
    loop_sockets: LoopSockets,
    dials_circuits: bool,
    reports_handshakes: bool,
    shutting_down: bool,
    /// Until when a shutdown waits for outstanding data.
    drain_deadline: Option<Instant>,
    /// Whether the first phase of a shutdown has begun, in which only machines can dial.
    is_leaving: bool,
    /// Whether a shutdown has begun, so that inbound connections are refused.
    is_draining: bool,
}

impl Node {
    /// Creates a node with the id `local` and no peers.
    ///
    /// # Errors
    /// Returns the invalid values of `config`.
    pub fn new(config: Config, local: PeerId, now: Instant, mut seed: Seed) -> Result<Self, InvalidValues> {
        config.validate()?;
        Ok(Self {
            local,
            now,
            random: seed.child("node delays").public_stream(),
            seeds: seed.child("connections"),
            last_id: 0,
            book: Book::new(config.book),
            connects: RateLimiter::new(config.connect_rates),
            handshakes: RateLimiter::new(config.handshake_rates),
            bans: Bans::new(config.bans),
            ban_age: BanAge::new(now),
            scores: Scores::default(),
            max_remembered: usize::MAX,
            prefixes: PrefixCounts::default(),
            config: Arc::new(config),
            peers: OrdMap::new(),
            timers: OrdSet::new(),
            cooling: OrdSet::new(),
            addr_dials: None,
            relaying: None,
            interfaces: None,
            attempts: OrdMap::new(),
            dial_queue: OrdMap::new(),
            last_attempt: None,
            connections: OrdMap::new(),
            inbound: 0,
            pending: OrdSet::new(),
            open: 0,
            trim_at: None,
            actions: VecDeque::new(),
            pending_outboxes: OrdSet::new(),
            events: VecDeque::new(),
            changed: OrdSet::new(),
            counters: Counters::default(),
            dial_times: Histogram::default(),
            handshake_times: Histogram::default(),
            offences: Tally::default(),
            traffic: None,
            limits_reached: OrdSet::new(),
            served: None,
            is_dialable: |_| true,
            transports: Default::default(),
            fallback_delay: None,
            websockets: None,
            loop_sockets: LoopSockets::Several,
            dials_circuits: false,
            reports_handshakes: false,
            shutting_down: false,
            drain_deadline: None,
            is_leaving: false,
            is_draining: false,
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
        self.connects = RateLimiter::new(config.connect_rates);
        self.handshakes = RateLimiter::new(config.handshake_rates);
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

    fn connection(&self, id: &ConnectionId) -> Option<&Entry> {
        self.connections.get(id).map(|entry| &**entry)
    }
}
