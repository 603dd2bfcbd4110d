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
mod commands;
mod component;
mod config;
mod connections;
mod dial;
mod dialable;
mod dialing;
mod duplicates;
mod event_kind;
mod eviction;
mod families;
mod inspection;
mod intent;
mod interfaces;
mod invalid_value;
mod learning;
mod limits;
mod logging;
mod loss;
mod pace;
mod path;
mod peer;
mod prefix;
mod prefix_count;
mod punching;
mod rate_limit;
mod retry;
mod scope;
mod score;
mod silence;
mod snapshot;
mod stats;
#[cfg(test)]
mod tests;
#[cfg(feature = "serde")]
mod text;
mod token_bucket;
mod transition;
mod trimming;
mod wall;

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    vec::Vec,
};

pub use action::{Action, DialError, DialFailure, Event, FailedAttempt};
pub use addr_dials::{Dialed, MAX_ADDR_DIALS};
pub use backoff::Backoff;
pub use ban_record::{Ban, BanPhase, BanReason, BanRecord, BanSubject};
pub use bans::{BanConfig, BansFull};
pub use book::{Book, BookError, BookLimits, Restored};
pub use changes::Changes;
pub use circuits::{MAX_PENDING_CIRCUITS, Route};
pub use commands::SetBackoffError;
pub use component::Component;
pub use config::Config;
#[doc(hidden)]
pub use dial::Race;
pub use event_kind::EventKind;
pub use families::alternate_families;
pub use inspection::{BanInfo, ConnectionInfo, ConnectionPhase, DebugSnapshot, PeerInfo};
pub use intent::Intent;
pub use invalid_value::{InvalidValue, InvalidValues};
pub use limits::{LimitName, LimitNear};
pub use path::{Circuit, CircuitLimit, Path};
pub use prefix::{InvalidPrefix, Prefix, leading_ip};
pub use prefix_count::PrefixFull;
pub use punching::{MAX_PUNCH_ADDRS, Punch};
pub use rate_limit::{Limited, RateLimits};
pub use scope::Scope;
pub use score::{MAX_SCORE, Misbehaviour, ScoreConfig, Threshold};
pub use snapshot::{KnownAddr, KnownPeer, Provenance, Snapshot};
pub use stats::{Counters, NodeStats, Refusals};
pub use token_bucket::{MAX_FILL_TIME, Rate};
pub use wall::WallTime;

use crate::{ConnectionId, Instant, Multiaddr, PeerId, ProtocolSet, Seed, SeedStream, room::GiveBack};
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
use transition::{Cell, DialState, Effect, Input, Presence, Refusal, State};

/// Maximum number of events queued for the application.
///
/// At the limit, the oldest event is dropped and [counted](Node::lost_events). The latest state of each peer is kept
/// separately and is never lost.
pub const MAX_EVENTS: usize = 4096;

/// Identifies a dial of a peer or an address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DialId(u64);

/// Identifies an attempt to connect to one address. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct AttemptId(u64);

/// The addresses of a connection's two ends.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias = "ConnectedPoint")]
pub struct Endpoints {
    /// The address of this end.
    pub local: Multiaddr,
    /// The address of the other end.
    pub remote: Multiaddr,
}

/// The state of a peer, derived from its connections and its dial state; see [`Node`].
///
/// If several states apply, the order of precedence is established, connected, connecting, draining, then the rest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum PeerState {
    /// There is no connection, and none is being made.
    Disconnected,
    /// A connection is being made, by either end.
    Connecting,
    /// A connection is open, but the application's handshake is not done, or it is a [restricted](Circuit) circuit.
    Connected,
    /// A connection is open and ready for streams.
    Established,
    /// The node is waiting before it dials again.
    Backoff,
    /// The application handshake has failed, and no connection is made until the cooldown ends.
    Cooldown,
    /// The connections are being closed.
    Draining,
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
    peers: BTreeMap<PeerId, Peer>,
    /// Peers with a deadline.
    timers: BTreeSet<(Instant, PeerId)>,
    /// Peers that are tracked only for their cooldown, at most [`Config::max_cooling`].
    cooling: BTreeSet<(Instant, PeerId)>,
    /// Boxed, because usually there are none.
    addr_dials: Option<Box<AddrDials>>,
    /// Boxed, because most nodes use no relay.
    relaying: Option<Box<Relaying>>,
    /// Set once the driver has listed the addresses of the machine.
    interfaces: Option<Box<Interfaces>>,
    attempts: BTreeMap<AttemptId, Target>,
    /// Dials waiting for a slot ([`Config::max_dials`]) or held back by pacing, in order of arrival.
    dial_queue: BTreeMap<u64, Target>,
    /// When the last address was dialed.
    last_attempt: Option<Instant>,
    connections: BTreeMap<ConnectionId, Box<Entry>>,
    inbound: usize,
    /// Inbound connections that are neither open nor being closed, at most [`Config::max_pending_inbound`].
    pending: BTreeSet<ConnectionId>,
    /// Connections that are open, including those that another one has replaced, and not being drained.
    open: usize,
    /// When to [trim](Self::trim) again, if there are still too many connections.
    trim_at: Option<Instant>,
    /// Number of inbound connections by network.
    prefixes: PrefixCounts,
    bans: Bans,
    ban_age: BanAge,
    scores: Scores,
    connects: RateLimiter,
    handshakes: RateLimiter,
    actions: VecDeque<Action>,
    /// Connections with queued messages.
    pending_outboxes: BTreeSet<ConnectionId>,
    events: VecDeque<Event>,
    /// Peers whose state has changed since it was last reported to the application.
    changed: BTreeSet<PeerId>,
    counters: Counters,
    limits_reached: BTreeSet<LimitName>,
    /// Protocols that inbound streams can negotiate, once the application has set them.
    served: Option<ProtocolSet>,
    /// Whether the driver can dial an address.
    is_dialable: fn(&Multiaddr) -> bool,
    dials_circuits: bool,
    reports_handshakes: bool,
    shutting_down: bool,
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
            prefixes: PrefixCounts::default(),
            config: Arc::new(config),
            peers: BTreeMap::new(),
            timers: BTreeSet::new(),
            cooling: BTreeSet::new(),
            addr_dials: None,
            relaying: None,
            interfaces: None,
            attempts: BTreeMap::new(),
            dial_queue: BTreeMap::new(),
            last_attempt: None,
            connections: BTreeMap::new(),
            inbound: 0,
            pending: BTreeSet::new(),
            open: 0,
            trim_at: None,
            actions: VecDeque::new(),
            pending_outboxes: BTreeSet::new(),
            events: VecDeque::new(),
            changed: BTreeSet::new(),
            counters: Counters::default(),
            limits_reached: BTreeSet::new(),
            served: None,
            is_dialable: |_| true,
            dials_circuits: false,
            reports_handshakes: false,
            shutting_down: false,
        })
    }

    /// Creates a node from a [`snapshot`](Self::snapshot), and reports how much of it could be used. `wall` is the
    /// current time.
    ///
    /// Persistent peers are dialed at once, or spread over [`Config::dial_spread`].
    ///
    /// # Errors
    /// Returns the invalid values of `config`.
    pub fn restored(
        config: Config,
        local: PeerId,
        now: Instant,
        seed: Seed,
        snapshot: Snapshot,
        wall: WallTime,
    ) -> Result<(Self, Restored), InvalidValues> {
        let mut node = Self::new(config, local, now, seed)?;
        node.ban_age = BanAge::restored(&snapshot, now, wall);
        let (book, restored) = Book::restore(node.config.book, snapshot.peers, now, wall);
        node.book = book;
        for record in &snapshot.bans {
            // If there is no room, the earlier bans stay.
            let _ = node.bans.restore(now, wall, record);
        }
        let persistent: Vec<PeerId> =
            node.book.peers().filter(|peer| node.book.intent(peer) == Some(Intent::Persistent)).copied().collect();
        persistent.into_iter().for_each(|peer| node.resume(peer));
        // Everything so far is in the snapshot.
        node.book.changed.begin();
        node.bans.changed.begin();
        Ok((node, restored))
    }

    /// Returns the state to store: the book and the bans. `wall` is the current time.
    pub fn snapshot(&self, now: Instant, wall: WallTime) -> Snapshot {
        let now = now.max(self.now);
        Snapshot { peers: self.book.snapshot(now, wall), bans: self.bans.to_records(now, wall).collect() }
    }

    /// A counter that increases when the content of [`snapshot`](Self::snapshot) may have changed, apart from the
    /// passing of time.
    ///
    /// Store a new snapshot when the value has changed since the last one. It never decreases, and values from
    /// different nodes cannot be compared.
    pub fn revision(&self) -> u64 {
        self.book.revision().saturating_add(self.bans.revision())
    }

    /// The known peers, with their addresses and the application's metadata.
    pub fn book(&self) -> &Book {
        &self.book
    }

    /// Returns the next action for the driver.
    #[must_use]
    pub fn poll_action(&mut self) -> Option<Action> {
        if let Some(action) = self.actions.pop_front() {
            return Some(action);
        }
        while let Some(to) = self.pending_outboxes.first().copied() {
            if let Some(message) = self.connections.get_mut(&to).and_then(|entry| entry.outbox.take()) {
                return Some(Action::Send { to, message });
            }
            self.pending_outboxes.pop_first();
        }
        self.release_memory();
        None
    }

    /// Emits [`Event::HandshakeFailed`] from now on. Async nodes and hosts that are not bare call this.
    pub fn report_failed_handshakes(&mut self) {
        self.reports_handshakes = true;
    }

    /// Returns the next event for the application.
    ///
    /// State changes come after all other events and are coalesced: each peer gets one event with its current state.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front().or_else(|| {
            let Some(peer) = self.changed.pop_first() else {
                self.events.give_back_if_empty();
                self.changed.give_back_if_empty();
                return None;
            };
            Some(Event::State { peer, state: self.state(&peer) })
        })
    }

    /// Frees unused memory once no action is left. The queues of the application are freed in
    /// [`poll_event`](Self::poll_event).
    fn release_memory(&mut self) {
        self.actions.give_back_if_empty();
        self.pending_outboxes.give_back_if_empty();
        self.pending.give_back_if_empty();
        self.attempts.give_back_if_empty();
        self.dial_queue.give_back_if_empty();
        self.timers.give_back_if_empty();
        self.cooling.give_back_if_empty();
    }

    /// Number of events that were dropped because [`MAX_EVENTS`] were queued.
    pub fn lost_events(&self) -> u64 {
        self.counters.lost_events
    }

    /// The earliest instant at which [`handle_timeout`](Self::handle_timeout) has something to do.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let peers = self.timers.first().map(|(deadline, _)| *deadline);
        let addrs = self.next_addr_deadline().map(|(deadline, _)| deadline);
        peers
            .into_iter()
            .chain(addrs)
            .chain(self.bans.next_expiry())
            .chain(self.next_trim())
            .chain(self.next_turn())
            .chain(self.next_punch_deadline())
            .min()
    }

    /// Processes everything that is due at `now`. Early, late and repeated calls are harmless.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.advance(now);
        self.start_queued_dials();
        self.expire_bans();
        self.expire_punches();
        self.forget_rates();
        while let Some((_, peer)) = self.timers.first().copied().filter(|(deadline, _)| *deadline <= self.now) {
            self.expire(peer);
            // Everything due is done, so this removes the deadline.
            self.settle_peer(peer);
        }
        while let Some((_, id)) = self.next_addr_deadline().filter(|(deadline, _)| *deadline <= self.now) {
            self.expire_dial(Target::Addr(id));
        }
        self.trim();
    }

    /// Drops rate-limit buckets that have refilled, if the node has no connections.
    fn forget_rates(&mut self) {
        if self.connections.is_empty() {
            self.connects.drop_full(self.now);
            self.handshakes.drop_full(self.now);
        }
    }

    /// Iterates over the tracked peers and their states, in linear time.
    ///
    /// A peer is tracked while it is persistent, connected, being dialed, or in backoff or cooldown.
    pub fn tracked(&self) -> impl Iterator<Item = (PeerId, PeerState)> {
        self.peers.iter().map(|(id, peer)| (*id, self.derive(peer)))
    }

    /// Returns the state of a peer.
    pub fn state(&self, peer: &PeerId) -> PeerState {
        self.peers.get(peer).map_or(PeerState::Disconnected, |entry| self.derive(entry))
    }

    fn advance(&mut self, now: Instant) {
        self.now = self.now.max(now);
        self.rearm_limits();
    }

    fn new_id(&mut self) -> u64 {
        self.last_id = self.last_id.saturating_add(1);
        self.last_id
    }

    /// Processes everything that is due for one peer.
    fn expire(&mut self, id: PeerId) {
        let now = self.now;
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.until.is_some_and(|until| until <= now) {
            (peer.until, peer.waits) = (None, peer.waits.saturating_add(1));
            let _ = self.step(id, Input::TimerExpired);
        }
        self.expire_dial(Target::Peer(id));
        self.expire_settling(id);
        self.expire_suspect(id);
    }

    /// Looks up an input in the transition table and applies the result.
    fn step(&mut self, id: PeerId, input: Input) -> Result<(), Refusal> {
        let presence = self.presence(&id);
        let Some(peer) = self.peers.get_mut(&id) else { return Ok(()) };
        let state = State { dial_state: peer.dial_state, presence, retries: peer.retries(&self.config) };
        match transition::step(state, input) {
            Cell::Ignored => Ok(()),
            Cell::Refused(refusal) => Err(refusal),
            Cell::Next(dial_state, effects) => {
                peer.dial_state = dial_state;
                effects.iter().for_each(|effect| self.apply(id, *effect));
                Ok(())
            }
        }
    }

    fn apply(&mut self, id: PeerId, effect: Effect) {
        match effect {
            Effect::Dial => self.begin_dial(id),
            Effect::AbortAttempts => self.abort_dial(id),
            Effect::EndDial => drop(self.end_dial(id)),
            Effect::ArmBackoff => self.arm_backoff(id),
            Effect::ArmCooldown => {
                self.set_until(id, self.now.saturating_add(self.config.cooldown));
                self.set_retry_cancelled(id, false);
            }
            Effect::CancelRetry => self.set_retry_cancelled(id, true),
            Effect::AllowRetry => self.set_retry_cancelled(id, false),
            Effect::DisarmTimer => {
                if let Some(peer) = self.peers.get_mut(&id) {
                    peer.until = None;
                }
            }
            Effect::Drain => self.drain_peer(id),
        }
    }

    fn set_until(&mut self, id: PeerId, until: Instant) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.until = Some(until);
        }
    }

    fn set_retry_cancelled(&mut self, id: PeerId, is_retry_cancelled: bool) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.is_retry_cancelled = is_retry_cancelled;
        }
    }

    /// Finishes any change to a peer: rearms its timer, queues a state event, and stops tracking it if it is idle.
    fn settle_peer(&mut self, id: PeerId) {
        self.note_path(id);
        let Some(peer) = self.peers.get(&id) else { return };
        let deadline = peer.poll_timeout(self.config.max_dials_per_peer).filter(|deadline| *deadline != Instant::NEVER);
        let (state, cooling) = (self.derive(peer), self.cools_until(&id, peer));
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.armed != deadline {
            peer.armed.map(|armed| self.timers.remove(&(armed, id)));
            peer.armed = deadline;
            deadline.map(|deadline| self.timers.insert((deadline, id)));
        }
        if peer.cooling != cooling {
            peer.cooling.map(|until| self.cooling.remove(&(until, id)));
            peer.cooling = cooling;
            cooling.map(|until| self.cooling.insert((until, id)));
        }
        let changed = core::mem::replace(&mut peer.announced, state) != state;
        if peer.is_forgettable() {
            peer.armed.map(|armed| self.timers.remove(&(armed, id)));
            self.peers.remove(&id);
            self.book.unpin(&id);
        }
        if changed {
            self.changed.insert(id);
        }
        self.forget_cooldowns();
    }

    /// When the cooldown of an unwanted peer ends. A persistent peer does not count, even while it is banned: it is
    /// wanted again after the ban.
    fn cools_until(&self, id: &PeerId, peer: &Peer) -> Option<Instant> {
        peer.cools_until().filter(|_| self.book.intent(id) != Some(Intent::Persistent))
    }

    /// Ends the oldest cooldowns early if there are too many.
    fn forget_cooldowns(&mut self) {
        while self.cooling.len() > self.config.max_cooling
            && let Some((_, id)) = self.cooling.pop_first()
        {
            self.limit_reached(LimitName::Cooling);
            if let Some(peer) = self.peers.get_mut(&id) {
                (peer.cooling, peer.until) = (None, None);
            }
            let _ = self.step(id, Input::TimerExpired);
            self.settle_peer(id);
        }
    }

    pub(crate) fn tell(&mut self, event: Event) {
        self.counters.count(&event);
        logging::log_event(&event);
        if self.events.len() >= MAX_EVENTS {
            self.events.pop_front();
            stats::increase(&mut self.counters.lost_events);
        }
        self.events.push_back(event);
    }

    fn derive(&self, peer: &Peer) -> PeerState {
        let has = |wanted: fn(&Entry) -> bool| peer.connections.iter().filter_map(|id| self.connection(id)).any(wanted);
        match peer.dial_state {
            _ if has(Entry::is_ready) => PeerState::Established,
            _ if has(Entry::is_present) => PeerState::Connected,
            DialState::Dialing => PeerState::Connecting,
            _ if has(Entry::is_arriving) => PeerState::Connecting,
            _ if has(Entry::is_leaving) => PeerState::Draining,
            DialState::Waiting => PeerState::Backoff,
            DialState::Cooldown => PeerState::Cooldown,
            DialState::Idle => PeerState::Disconnected,
        }
    }

    fn connection(&self, id: &ConnectionId) -> Option<&Entry> {
        self.connections.get(id).map(|entry| &**entry)
    }

    fn presence(&self, id: &PeerId) -> Presence {
        let connections = self.peers.get(id).map(|peer| peer.connections.as_slice()).unwrap_or_default();
        let entries = || connections.iter().filter_map(|id| self.connection(id));
        if entries().any(Entry::is_present) {
            Presence::Present
        } else if entries().any(|entry| entry.is_leaving() && entry.since().is_some()) {
            Presence::Leaving
        } else {
            Presence::Absent
        }
    }
}
