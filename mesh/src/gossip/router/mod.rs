//! The gossipsub router: its state, and its side of the contract for protocols.

mod audit;
mod dependents;
mod ending;
mod explicit;
mod losses;
mod membership;
mod mesh;
pub(crate) mod metrics;
mod overflow;
mod parts;
mod penalties;
mod prune_exchange;
mod publish;
mod queries;
mod rates;
mod receive;
mod repair;
mod resumption;
mod scoring;
mod send;
mod unannounced;
mod verdict;

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    vec::Vec,
};
use core::{fmt, mem, time::Duration};

use bytes::Bytes;
use septa_core::{
    Identity, Instant, InvalidConfig, PeerId, ProtocolId, Seed, SeedStream,
    connection::Tracking,
    crypto::Provider,
    machine::{Arrival, Limits, Machine, Out, Peer, Protocol, Violation, Wish},
    metrics::Metrics,
    protocol::identify::RemoteInfo,
};

use self::{explicit::ExplicitPeers, losses::Losses, prune_exchange::PruneExchange};
use super::{
    Config, Event, FLOODSUB, HISTORY_GOSSIP, HISTORY_LENGTH, IdFunction, Signing, Stats,
    score::{Conduct, Scorer},
    state::{
        backlog::Backlog,
        backoff::Backoffs,
        cache::Cache,
        held::Held,
        implementation::Implementation,
        keys::{IdKey, Keys, TopicKey},
        peer::{PeerState, Peers, listens},
        peer_set::{PeerSet, Slot},
        penalty::Departed,
        pending::Pending,
        recent::Recent,
        replay::Replays,
        seen::Seen,
        session::Suspended,
        topic::Topic,
    },
    wire::{KeyCache, Rpc, Splitter},
};
use crate::gossip::error::invalid;

/// Maximum number of requested ids of an unknown form that are remembered. Stops floods of IHAVE from filling memory.
const MAX_FOREIGN_IDS: usize = 8192;
/// rust-libp2p switches gossip off for good on a connection that has seen a fifth stream.
const MAX_REOPENS: u32 = 3;

/// A gossipsub node; see the [module](super).
///
/// To stop it, drop it without leaving its topics. Leaving sets backoffs, which would outlast a quick restart.
#[doc(alias("gossipsub", "pubsub"))]
pub struct Gossip {
    config: Config,
    identity: Arc<Identity>,
    provider: Arc<dyn Provider>,
    keys: Keys,
    rng: SeedStream,
    next_seqno: u64,
    /// The time of the latest input.
    now: Instant,
    next_heartbeat: Instant,
    /// Counts heartbeats from a random start.
    heartbeat_count: u64,

    /// The number of connected peers, whether or not they speak gossipsub.
    connected: usize,
    peers: Peers,
    topics: BTreeMap<TopicKey, Topic>,
    /// The last `max_topics` topics that were left and not joined again. A reset stream can lose that news.
    left: VecDeque<(TopicKey, Arc<str>)>,
    backoffs: Backoffs,
    departed: Departed,
    suspended: Suspended,
    explicit: ExplicitPeers,
    /// The peers that speak only floodsub. No control is exchanged with them.
    floodsub: PeerSet,
    scorer: Option<Box<dyn Scorer>>,
    prune_exchange: Option<Box<PruneExchange>>,

    author_keys: KeyCache,
    seen: Seen,
    replays: Replays,
    pending: Pending,
    /// The senders of messages that were dropped without a verdict. `None` until the mesh begins to end.
    unjudged_senders: Option<BTreeSet<PeerId>>,
    /// Whether the mesh is closed, or its node has begun to shut down.
    is_ending: bool,
    /// The numbers of messages that were dropped for each peer since then, until the node is told.
    undelivered: BTreeMap<PeerId, u64>,
    /// By the name of the topic, at most one for each cause.
    losses: BTreeMap<Arc<str>, Vec<Losses>>,
    cache: Cache,
    history_length: u64,
    history_gossip: u64,
    held: Held,
    backlog: Backlog,
    foreign_ids: Recent<IdKey, ()>,

    /// Peers whose control waits for its rate limit, and when the first can go on.
    throttled: PeerSet,
    throttled_until: Instant,
    /// The first time at which a topic whose own rate is used up has a token again.
    publishable_at: Instant,
    /// Peers that are not read until the queues that they have filled have had a turn.
    yielding: PeerSet,
    /// Peers that are not read until the validator has caught up.
    paused: PeerSet,
    /// Peers that are not read until the recipients of this topic have caught up.
    held_up: BTreeMap<Slot, TopicKey>,
    /// The overlong RPCs that are arriving.
    splitters: BTreeMap<Slot, Splitter>,
    /// Holds the RPC in which small messages are gathered.
    batch: Vec<u8>,
    events: VecDeque<Event>,
    commands: VecDeque<Wish>,
    stats: Stats,
}

impl Gossip {
    /// Creates a node that has joined no topic. `identity` signs its messages, and must be that of its connections.
    ///
    /// `unix_nanos` is the wall clock, and becomes the first sequence number. If a restarted node repeats a number,
    /// peers drop the message.
    ///
    /// # Errors
    /// See [`Config::validate`].
    pub fn new(
        mut config: Config,
        identity: Arc<Identity>,
        provider: Arc<dyn Provider>,
        mut seed: Seed,
        now: Instant,
        unix_nanos: u64,
    ) -> Result<Self, InvalidConfig> {
        config.validate()?;
        if config.signing == Signing::Unsigned {
            config.message_id.get_or_insert_with(IdFunction::origin_or_sha256);
        }
        let mut rng = seed.public_stream();
        // Nodes that start together must not heartbeat together.
        let period = u64::try_from(config.heartbeat.as_nanos()).unwrap_or(u64::MAX);
        let phase = Duration::from_nanos(rng.next_u64().checked_rem(period).unwrap_or(0));
        Ok(Self {
            identity,
            provider,
            keys: Keys::new(seed.secret_stream()),
            // The greeting uses 0.
            next_seqno: unix_nanos.max(1),
            now,
            next_heartbeat: now.saturating_add(phase),
            heartbeat_count: rng.next_u64() >> 48,
            rng,
            connected: 0,
            peers: Peers::default(),
            topics: BTreeMap::new(),
            left: VecDeque::new(),
            backoffs: Backoffs::new(&config),
            departed: Departed::default(),
            suspended: Suspended::default(),
            explicit: ExplicitPeers::default(),
            floodsub: PeerSet::default(),
            scorer: None,
            prune_exchange: None,
            author_keys: KeyCache::default(),
            seen: Seen::default(),
            replays: Replays::new(&config),
            pending: Pending::default(),
            unjudged_senders: None,
            is_ending: false,
            undelivered: BTreeMap::new(),
            losses: BTreeMap::new(),
            cache: Cache::default(),
            history_length: HISTORY_LENGTH as u64,
            history_gossip: HISTORY_GOSSIP as u64,
            held: Held::default(),
            backlog: Backlog::default(),
            foreign_ids: Recent::new(MAX_FOREIGN_IDS),
            throttled: PeerSet::default(),
            throttled_until: Instant::NEVER,
            publishable_at: Instant::NEVER,
            yielding: PeerSet::default(),
            paused: PeerSet::default(),
            held_up: BTreeMap::new(),
            splitters: BTreeMap::new(),
            batch: Vec::new(),
            events: VecDeque::new(),
            commands: VecDeque::new(),
            stats: Stats::default(),
            config,
        })
    }

    /// Sets for how many heartbeats a message is kept to answer IWANT, and in how many it is offered: by default 5 and 3.
    ///
    /// # Errors
    /// `length` is 0 or below `gossip`, or the history would outlast [`Config::seen_time`].
    #[doc(alias("mcache_len", "mcache_gossip"))]
    pub fn with_history(mut self, length: usize, gossip: usize) -> Result<Self, InvalidConfig> {
        if length == 0 || length < gossip {
            return Err(invalid("`history_length` must be at least 1, and at least `history_gossip`"));
        }
        // A request is looked up among the seen ids. The default length must stay valid with any `Config`.
        let time = self.config.heartbeats(u32::try_from(length).unwrap_or(u32::MAX));
        if length > HISTORY_LENGTH && time > self.config.seen_time {
            return Err(invalid("`history_length` heartbeats must not exceed `seen_time`"));
        }

        self.history_length = length as u64;
        self.history_gossip = gossip as u64;
        Ok(self)
    }

    fn advance(&mut self, now: Instant) {
        self.now = self.now.max(now);
    }

    fn after(&self, duration: Duration) -> Instant {
        self.now.saturating_add(duration)
    }

    fn heartbeat(&mut self) {
        let now = self.now;
        self.heartbeat_count = self.heartbeat_count.wrapping_add(1);
        self.settle_promises();
        self.seen.expire(now);
        self.backoffs.expire(now);
        self.departed.expire(now);
        self.expire_sessions();
        self.held.expire(now, &self.config);
        if self.heartbeat_count.is_multiple_of(self.history_length.max(HISTORY_LENGTH as u64)) {
            self.foreign_ids.age();
        }
        self.age_dependents();
        self.expire_backlog();
        self.end_losses();
        for topic in self.topics.keys().copied().collect::<Vec<_>>() {
            let was_sound = self.end_audit(topic);
            self.maintain_mesh(topic);
            self.graft_opportunistically(topic);
            self.begin_audit(topic, was_sound);
        }
        self.emit_gossip();
        self.probe_unannounced();
        self.relearn_explicit_addrs();
        self.cache.shift(now, self.history_length, self.history_gossip);
    }

    /// Picks at most `count` of `slots` at random.
    fn choose(&mut self, mut slots: Vec<Slot>, count: usize) -> Vec<Slot> {
        (0..count).map_while(|_| wrap(self.rng.next_u64(), slots.len()).map(|index| slots.swap_remove(index))).collect()
    }
}

/// Reduces `number` to an index below `len`.
fn wrap(number: u64, len: usize) -> Option<usize> {
    usize::try_from(number.checked_rem(len as u64)?).ok()
}

fn count(counter: &mut u64, amount: usize) {
    *counter = counter.saturating_add(amount as u64);
}

impl Protocol for Gossip {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        &self.config.protocols
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Gossip
    }

    fn limits(&self) -> Limits {
        let max_message_len = self.config.max_rpc_len();
        Limits { max_message_len, max_reopens_per_connection: Some(MAX_REOPENS), ..Limits::default() }
    }

    fn collect_metrics(&self, _: Instant, metrics: &mut Metrics) {
        self.add_metrics(metrics);
    }

    fn handle_connected(&mut self, _: Instant, _: &Arrival) {
        self.connected = self.connected.saturating_add(1);
    }

    fn handle_identified(&mut self, _: Instant, id: &PeerId, info: &RemoteInfo) {
        if let Some((_, peer)) = self.peers.iter_mut().find(|(_, peer)| peer.id == *id) {
            peer.implementation = Implementation::of(Some(info));
            peer.listens = Some(listens(info));
        }
        if let Some(exchange) = &mut self.prune_exchange {
            exchange.set_record(id, info.peer_record());
        }
    }

    fn handle_disconnected(&mut self, _: Instant, _: &PeerId) {
        self.connected = self.connected.saturating_sub(1);
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.next_undelivered().or_else(|| self.commands.pop_front())
    }

    fn handle_draining(&mut self, now: Instant) {
        self.advance(now);
        self.begin_ending();
    }

    fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let verdict = self.pending.first().map_or(Instant::NEVER, |(_, deadline)| deadline);
        let decay = self.scorer.as_ref().map_or(Instant::NEVER, |scorer| scorer.next_decay());
        Some(self.next_heartbeat.min(self.throttled_until).min(self.publishable_at).min(verdict).min(decay))
            .filter(|next| *next < Instant::NEVER)
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.advance(now);
        self.expire_tickets();
        self.end_own_pauses();
        if self.throttled_until <= now {
            self.throttled_until = Instant::NEVER;
            for slot in mem::take(&mut self.throttled).iter() {
                self.peers.wake(slot);
            }
        }

        if let Some(scorer) = &mut self.scorer
            && scorer.next_decay() <= now
        {
            scorer.decay(self.now);
        }
        if self.next_heartbeat <= now {
            let on_schedule = self.next_heartbeat.saturating_add(self.config.heartbeat);
            self.next_heartbeat = if now < on_schedule { on_schedule } else { self.after(self.config.heartbeat) };
            self.heartbeat();
        }
    }
}

impl Machine for Gossip {
    fn handle_peer(&mut self, now: Instant, peer: Peer, protocol: &ProtocolId, connection_info: &Arrival) {
        self.advance(now);
        self.peers.insert(PeerState::new(
            self.now,
            peer,
            protocol,
            connection_info,
            &self.config,
            self.departed.take(&connection_info.id),
        ));

        let slot = peer.index();
        if protocol.as_str().ends_with(FLOODSUB.as_str()) {
            self.floodsub.insert(slot);
        }
        if self.explicit.ids.contains(&connection_info.id) {
            self.explicit.slots.insert(slot);
        }
        if let Some(exchange) = &mut self.prune_exchange {
            exchange.add(slot, connection_info);
        }
        self.observe(slot, Conduct::Connected(connection_info));

        self.restore_session(slot);
        self.greet(slot);
    }

    fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        self.advance(now);
        self.start_over(peer.index());
    }

    fn handle_foreign_stream(&mut self, now: Instant, peer: Peer) {
        self.advance(now);
        self.repeat_subscriptions(peer.index());
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.advance(now);
        self.remove_peer(peer.index());
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        self.advance(now);
        let rpc = Rpc::decode(&message).map_err(|_| Violation)?;
        self.handle_rpc(peer.index(), &rpc);
        Ok(())
    }

    fn handle_part(
        &mut self,
        now: Instant,
        peer: Peer,
        offset: usize,
        len: usize,
        part: Bytes,
    ) -> Result<(), Violation> {
        self.advance(now);
        self.receive_part(peer.index(), offset, len, &part)
    }

    fn backlog(&self, peer: Option<Peer>) -> usize {
        peer.map_or_else(|| self.held.unreleased(), |peer| self.owed_to(peer.index()))
    }

    fn is_relied_on(&self, peer: Peer) -> bool {
        self.owes_written(peer.index())
    }

    fn has_room(&self, peer: Peer) -> bool {
        let slot = peer.index();
        !self.yielding.contains(slot) && !self.paused.contains(slot) && !self.held_up.contains_key(&slot)
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        let peer = self.peers.next_ready()?;
        self.yielding.remove(peer.index());
        Some(peer)
    }

    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        self.advance(now);
        match self.next_control(peer.index()) {
            Some(rpc) => out.write(&rpc),
            None => self.write_messages(peer.index(), out),
        }
    }
}

impl fmt::Debug for Gossip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topics = self.topics.len();
        let peers = self.peers.slots().len();
        f.debug_struct("Gossip").field("topics", &topics).field("peers", &peers).finish_non_exhaustive()
    }
}
