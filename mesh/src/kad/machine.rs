//! The machine's state, its commands, and its side of the contract for protocols.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::{slice, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, PeerId, ProtocolId, Role, Seed, SeedStream,
    connection::Tracking,
    machine::{Arrival, Exchange, Failure, InboundLimits, Inquiry, Limits, Protocol, Question, Reply, Violation, Wish},
    metrics::{Histogram, Metrics, Tally},
    multiaddr::Transports,
    node::{self, Dialed, Rate, Scope},
    protocol::identify::RemoteInfo,
};

use super::{
    Config, Contact, Error, Event, K, Key, Mode, NotStored, QueryError, QueryId, Record, Target, Values,
    announcement::Delivery,
    handover_queue::HandoverQueue,
    neighbour::Neighbour,
    own_keys::OwnKeys,
    pending::{HARD_DEADLINE, Pending, Purpose},
    providers::{LOSSES, Providers},
    published::Published,
    query::{Goal, Origin, Query},
    refresh::Refresh,
    storing::Storing,
    table::Table,
    wire::{self, MAX_PROVIDERS, Message},
};

/// Time after which an unused stream of a peer is reset, as in go-libp2p.
const IDLE_STREAM: Duration = Duration::from_secs(60);

/// The burst lets a stock peer announce 10,000 keys at once. A peer that waits for its responses, with fewer than 50
/// requests in flight, is never refused; rust-libp2p has at most 32.
const PEER_RATE: Rate = Rate { burst: 20_000, interval: Duration::from_millis(2) };
const TOTAL_RATE: Rate = Rate { burst: 100_000, interval: Duration::from_micros(100) };

/// The state machine of Kademlia, as a client or a server.
///
/// A shutdown of the node waits for the queries that were not [cancelled](Self::cancel). Those that its deadline cuts off
/// end with [`QueryError::Closed`]. A server finishes the requests that it has taken, and refuses further ones.
#[derive(Debug)]
#[doc(alias = "dht")]
pub struct Kademlia {
    pub(super) config: Config,
    pub(super) local: Contact,
    /// The local address at which a public peer has last dialed this node through its NAT, while the node has it.
    pub(super) open_port: Option<Multiaddr>,
    pub(super) transports: Transports,
    pub(super) rng: SeedStream,
    pub(super) neighbours: BTreeMap<PeerId, Neighbour>,
    /// Neighbours that the table may want, once they have answered.
    pub(super) unprobed: BTreeSet<PeerId>,
    pub(super) table: Table,
    pub(super) refresh: Refresh,
    pub(super) providers: Providers,
    pub(super) own_keys: OwnKeys,
    pub(super) values: Values,
    pub(super) storing: Storing,
    pub(super) published: Published,
    pub(super) handovers: HandoverQueue,
    /// Results that the application has not taken. They count against `max_queries`.
    pub(super) finished_gets: BTreeMap<QueryId, Result<Option<Record>, QueryError>>,
    pub(super) finished_puts: BTreeMap<QueryId, Result<usize, QueryError>>,
    pub(super) queries: BTreeMap<QueryId, Query>,
    /// Peers that wait for a [lookup for the node](super::calls).
    pub(super) wanted: VecDeque<PeerId>,
    pub(super) last_query: u64,
    pub(super) pending: Pending,
    /// Each with its id in `pending`.
    pub(super) name_dials: Vec<(Multiaddr, u64)>,
    /// Whether the latest request of a peer was refused.
    pub(super) has_refused: bool,
    /// Whether the node is shutting down, so that the server refuses requests.
    pub(super) is_draining: bool,
    /// The first id of the queries that began after the shutdown had stopped waiting. `None` before that.
    first_refused: Option<QueryId>,
    /// The queries that the deadline of the shutdown has ended. At most `max_queries`.
    cut_off: BTreeSet<QueryId>,
    pub(super) commands: VecDeque<Wish>,
    pub(super) events: VecDeque<Event>,
    inbound_limits: InboundLimits,
    /// The outcomes and times of the application's queries.
    pub(super) lookups: Tally,
    pub(super) lookup_times: Histogram,
    requests_served: u64,
}

impl Kademlia {
    /// Creates the machine of the node `local`.
    pub fn new(config: Config, local: PeerId, mut seed: Seed) -> Self {
        let is_public = config.protocol.as_str() == "/ipfs/kad/1.0.0";
        Self {
            config,
            local: Contact { id: local, addrs: Vec::new() },
            open_port: None,
            transports: Transports::default(),
            rng: seed.public_stream(),
            neighbours: BTreeMap::new(),
            unprobed: BTreeSet::new(),
            table: Table::new(&local, is_public),
            refresh: Refresh::default(),
            providers: Providers::default(),
            own_keys: OwnKeys::default(),
            values: Values::default(),
            storing: Storing::default(),
            published: Published::default(),
            handovers: HandoverQueue::default(),
            finished_gets: BTreeMap::new(),
            finished_puts: BTreeMap::new(),
            queries: BTreeMap::new(),
            wanted: VecDeque::new(),
            last_query: 0,
            pending: Pending::default(),
            name_dials: Vec::new(),
            has_refused: false,
            is_draining: false,
            first_refused: None,
            cut_off: BTreeSet::new(),
            commands: VecDeque::new(),
            events: VecDeque::new(),
            inbound_limits: InboundLimits::default().per_peer(PEER_RATE).total(TOTAL_RATE).waits(true),
            lookups: Tally::default(),
            lookup_times: Histogram::default(),
            requests_served: 0,
        }
    }

    /// Sets the validators and other settings for values.
    #[must_use]
    pub fn with_values(mut self, values: Values) -> Self {
        self.values = values;
        self
    }

    /// Sets the transports that the node can dial. Peers with only other addresses are not asked, and end no search.
    #[doc(hidden)]
    pub fn set_transports(&mut self, transports: Transports) {
        self.transports = transports;
    }

    /// Limits how fast peers can ask this server.
    ///
    /// Default: 500 requests a second for each peer after a burst of 20,000, and 10,000 for all after one of 100,000.
    /// Over QUIC, further ones [wait](InboundLimits::waits).
    pub fn set_inbound_limits(&mut self, limits: InboundLimits) {
        self.inbound_limits = limits;
    }

    /// Sets the addresses that this node announces with its keys. go-libp2p ignores a provider without any.
    ///
    /// If one of them is new, all keys are announced again.
    pub fn set_addrs(&mut self, now: Instant, addrs: &[Multiaddr]) {
        let local = Contact::new(self.local.id, addrs.to_vec(), Scope::Machine);
        if local.addrs.iter().any(|addr| !self.local.addrs.contains(addr)) {
            self.own_keys.make_all_due(now);
        }
        self.open_port.take_if(|addr| self.local.addrs.contains(addr) && !local.addrs.contains(addr));
        self.local = local;
    }

    /// Sets whether a public IPv4 /16 or IPv6 /32 gets only 3 places in the table, a response and a key's providers.
    ///
    /// That hinders an attacker with many ids but few networks. It also cripples a network whose nodes share a hosting
    /// provider, so by default it is on only for `ipfs`. Stored entries stay, so call it before the node connects.
    #[doc(alias = "RoutingTablePeerDiversityFilter")]
    pub fn limit_ip_groups(&mut self, is_limited: bool) {
        self.table.limits_groups = is_limited;
    }

    /// Starts a search for at most `enough` results; 0 counts as 1.
    ///
    /// It ends within 30 s. While the node knows no server, it waits 5 s for one.
    ///
    /// # Errors
    /// [`Error::TooManyQueries`].
    #[doc(alias("get_providers", "get_closest_peers", "find_peer"))]
    pub fn find(&mut self, now: Instant, target: Target, enough: usize) -> Result<QueryId, Error> {
        self.can_query().then_some(()).ok_or(Error::TooManyQueries)?;
        let (goal, key, max) = match target {
            Target::Peer(peer) => (Goal::Peer(peer), peer.into(), 1),
            Target::Providers(key) => (Goal::Providers, key, MAX_PROVIDERS),
            Target::Closest(key) => (Goal::Closest, key, K),
        };
        let query = self.start(now, Origin::Application, goal, key, enough.clamp(1, max));
        self.advance(now);
        Ok(query)
    }

    /// Tells the 20 closest servers that this node holds `key`.
    ///
    /// Whatever the outcome, the announcement is repeated until the key is [withdrawn](Self::withdraw).
    ///
    /// # Errors
    /// A limit is reached. Nothing changes.
    #[doc(alias = "start_providing")]
    pub fn provide(&mut self, now: Instant, key: Key) -> Result<QueryId, Error> {
        self.can_query().then_some(()).ok_or(Error::TooManyQueries)?;
        self.announce(now, &key)?;
        self.own_keys.set(&key, None);
        Ok(self.start(now, Origin::Application, Goal::Provide, key, K))
    }

    /// Works like [`provide`](Self::provide) in the background: one key at a time, and without events.
    ///
    /// # Errors
    /// [`Error::TooManyKeys`].
    #[doc(alias = "start_providing")]
    pub fn announce(&mut self, now: Instant, key: &Key) -> Result<(), Error> {
        if !self.own_keys.contains(key) {
            (self.own_keys.len() < self.config.max_own_keys).then_some(()).ok_or(Error::TooManyKeys)?;
            self.own_keys.set(key, Some(now));
        }
        Ok(())
    }

    /// Returns the reason if the latest announcement of `key` has reached servers, but none has stored it.
    pub fn not_stored(&self, key: &Key) -> Option<NotStored> {
        self.own_keys.failure(key)
    }

    /// Stops announcing `key`. The protocol cannot delete a record, so servers name this node for up to 48 more hours.
    #[doc(alias = "stop_providing")]
    pub fn withdraw(&mut self, key: &Key) {
        self.own_keys.remove(key);
        self.queries.retain(|id, query| {
            let ends = query.goal == Goal::Provide && query.key == *key;
            if ends && query.origin == Origin::Application {
                self.events.push_back(Event::Finished { query: *id, complete: false });
            }
            !ends
        });
    }

    /// Ends a query without further events. A provided key is still announced, in the background.
    ///
    /// The value of an unfinished put may have reached servers, and is not republished.
    pub fn cancel(&mut self, query: QueryId) {
        self.finished_gets.remove(&query);
        self.finished_puts.remove(&query);
        if let Some(Query { goal: Goal::Provide, key, .. }) = self.remove_query(query) {
            self.own_keys.set(&key, Some(Instant::EPOCH));
        }
    }

    /// Whether fewer than [`max_queries`](Config::max_queries) are running, or have a result that was not taken.
    pub fn can_query(&self) -> bool {
        let finished = self.finished_gets.len().saturating_add(self.finished_puts.len());
        self.running(Origin::Application).saturating_add(finished) < self.config.max_queries.max(1)
    }

    /// The routing table: servers that have answered, the closest first.
    pub fn peers(&self) -> impl ExactSizeIterator<Item = &Contact> {
        self.table.contacts()
    }

    /// Number of pairs of a key and a provider that this node stores for others.
    pub fn records(&self) -> usize {
        self.providers.len()
    }

    pub(super) fn running(&self, origin: Origin) -> usize {
        self.queries.values().filter(|query| query.origin == origin).count()
    }

    pub(super) fn scope_of(&self, peer: &PeerId) -> Scope {
        self.neighbours.get(peer).map_or(Scope::Global, |neighbour| neighbour.scope)
    }

    pub(super) fn decode<'a>(&self, from: &PeerId, message: &'a [u8]) -> Result<Message<'a>, Violation> {
        wire::decode_up_to(message, self.scope_of(from), self.values.max_message_len())
    }

    /// The error of a lookup that has ended incomplete and without a result.
    pub(super) fn lookup_failure(&self) -> QueryError {
        if self.table.len() == 0 { QueryError::NoServers } else { QueryError::Incomplete }
    }

    /// Whether the node's shutdown has ended a query.
    pub(super) fn is_closed(&self, query: QueryId) -> bool {
        self.cut_off.contains(&query) || self.first_refused.is_some_and(|first| query >= first)
    }

    fn own_queries(&self) -> impl Iterator<Item = QueryId> {
        self.queries.values().filter(|query| query.origin == Origin::Application).map(|query| query.id)
    }

    /// Ends the application's queries, if the node's shutdown no longer waits for them.
    ///
    /// The other queries go on, because a channel can still need the lookup of a peer to deliver its messages.
    pub(super) fn close_queries(&mut self) {
        if self.first_refused.is_none() {
            return;
        }
        for id in Vec::from_iter(self.own_queries()) {
            let Some(mut query) = self.remove_query(id) else { continue };
            match query.goal {
                Goal::Put => _ = self.finished_puts.insert(id, Err(QueryError::Closed)),
                Goal::Get => _ = self.finished_gets.insert(id, Err(QueryError::Closed)),
                Goal::Peer(_) | Goal::Providers | Goal::Closest | Goal::Provide => {}
            }
            query.span.end(Err("closed"));
            self.events.push_back(Event::Finished { query: id, complete: false });
        }
    }

    fn update_neighbour(&mut self, now: Instant, peer: PeerId, info: Option<&RemoteInfo>) {
        let Some(neighbour) = self.neighbours.get_mut(&peer) else { return };
        if let Some(info) = info {
            neighbour.update(info, &self.config.protocol);
        }
        self.table.update(neighbour);
        self.unprobed.insert(peer);
        if self.table.len() == 0 && neighbour.may_serve {
            // The probe can fail, and nothing else would ask this peer again.
            self.refresh = Refresh::joining(now.saturating_add(HARD_DEADLINE));
        }

        for query in self.queries.values_mut() {
            if query.goal == Goal::Peer(peer) {
                query.report(&neighbour.contact, &mut self.events);
            } else if self.table.len() < K && neighbour.may_serve {
                query.lookup.add(&neighbour.contact, None);
            }
        }
        self.advance(now);
    }
}

impl Protocol for Kademlia {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        slice::from_ref(&self.config.protocol)
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Untracked
    }

    fn served(&self) -> &[ProtocolId] {
        if self.config.mode == Mode::Server { self.protocols() } else { &[] }
    }

    fn limits(&self) -> Limits {
        Limits {
            max_message_len: self.values.max_message_len(),
            max_answer_len: self.values.max_message_len(),
            max_outbound: self.config.max_questions.max(1),
            inbound_timeout: IDLE_STREAM,
            reuse_inbound: true,
            ..Limits::default()
        }
    }

    fn inbound_limits(&self) -> InboundLimits {
        self.inbound_limits
    }

    fn collect_metrics(&self, _: Instant, metrics: &mut Metrics) {
        let protocol = ("protocol", self.config.protocol.as_str());
        metrics.add("septa_dht_peers", "Servers in the routing table.", &[protocol], self.table.len());
        metrics.add("septa_dht_records", "Provider records that this node stores.", &[protocol], self.records());
        let values = ("values_full", self.storing.memory.dropped);
        for (reason, count) in self.providers.dropped.with(LOSSES).chain([values]) {
            let help = "Provider records and values that a limit has refused or displaced.";
            metrics.add("septa_dht_records_dropped_total", help, &[protocol, ("reason", reason)], count);
        }
        metrics.add("septa_dht_own_keys", "Keys that this node announces.", &[protocol], self.own_keys.len());
        let help = "Requests of peers that this server has handled.";
        metrics.add("septa_dht_requests_served_total", help, &[protocol], self.requests_served);
        let help = "Running queries, including those of the background.";
        metrics.add("septa_dht_lookups_running", help, &[protocol], self.queries.len());
        for (outcome, count) in self.lookups.with(&["ok", "incomplete"]) {
            let help = "Queries of the application that have finished.";
            metrics.add("septa_dht_lookups_total", help, &[protocol, ("outcome", outcome)], count);
        }
        metrics.add("septa_dht_lookup_seconds", "Time of those queries.", &[protocol], &self.lookup_times);
        self.collect_store_metrics(metrics);
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        let neighbour = Neighbour::new(connection_info);
        if neighbour.crosses_nat && connection_info.role == Role::Listener {
            self.open_port.clone_from(&connection_info.local);
        }
        self.neighbours.insert(connection_info.id, neighbour);
        self.update_neighbour(now, connection_info.id, connection_info.info.as_ref());
        self.start_handover(now, connection_info.id);
    }

    fn handle_identified(&mut self, now: Instant, peer: &PeerId, info: &RemoteInfo) {
        self.update_neighbour(now, *peer, Some(info));
    }

    fn handle_disconnected(&mut self, _: Instant, peer: &PeerId) {
        self.neighbours.remove(peer);
        self.unprobed.remove(peer);
        self.handovers.remove(peer);
    }

    fn note_node_event(&mut self, event: &node::Event) {
        match event {
            node::Event::Searching { peer } => self.want(*peer),
            // A relay has been faster.
            node::Event::Opened { peer, .. } => self.wanted.retain(|wanted| wanted != peer),
            _ => {}
        }
    }

    fn handle_dialed(&mut self, now: Instant, outcome: &Dialed) {
        self.handle_name_dialed(now, outcome);
        self.advance(now);
    }

    fn handle_draining(&mut self, _: Instant) {
        self.is_draining = true;
    }

    fn handle_shutdown(&mut self, _: Instant) {
        self.cut_off = self.own_queries().collect();
        self.first_refused = Some(QueryId(self.last_query.wrapping_add(1)));
        self.close_queries();
    }

    fn pending_calls(&self) -> usize {
        self.running(Origin::Application)
    }

    fn pending_work(&self) -> usize {
        self.storing.pending()
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.commands.pop_front()
    }

    fn poll_event(&mut self) -> Option<Event> {
        // The application may dial a provider as soon as it hears of it, so its address has to be in the book.
        if self.commands.is_empty() { self.events.pop_front() } else { None }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let refresh = self.refresh.due.filter(|_| self.running(Origin::Refresh) == 0);
        let renewal = self.own_keys.next_due().filter(|_| self.can_renew());
        let calls = self.can_look_up_wanted().then_some(Instant::EPOCH);
        let own = [refresh, renewal, calls, self.pending.next_deadline(), self.providers.next_expiry()];
        let republishing = self.published.schedule.next_due().filter(|_| self.can_republish());
        let handover = self.handovers.next_due(self.config.max_questions).map(|(due, _)| due);
        let values = [republishing, handover, self.storing.next_deadline()];
        self.queries.values().map(Query::deadline).chain(own).chain(values).flatten().min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.providers.expire(now, &self.config);
        self.expire_values(now);
        while let Some(open) = self.pending.pop_overdue(now) {
            // A server need neither answer an announcement nor close its stream.
            if let Purpose::Announce(query) = open.purpose {
                let delivery = if self.neighbours.contains_key(&open.peer) { Delivery::Sent } else { Delivery::Lost };
                self.handle_announced(query, open.peer, delivery);
            }
        }
        self.advance(now);
    }
}

impl Exchange for Kademlia {
    fn truncates_up_to(&self) -> usize {
        // Older Go servers name all providers of a key, however many. The rest is never read, so it costs nothing.
        usize::MAX
    }

    fn poll_question(&mut self, now: Instant) -> Option<Question> {
        self.close_queries();
        self.next_request(now)
    }

    fn handle_answer(&mut self, now: Instant, id: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        let Some(open) = self.pending.remove(now, id, response.is_ok()) else { return Ok(()) };
        let verdict = self.handle_outcome(now, open, response.as_deref().map_err(|failure| *failure));
        self.advance(now);
        verdict
    }

    fn handle_question(
        &mut self,
        now: Instant,
        from: &PeerId,
        id: Inquiry,
        request: Bytes,
    ) -> Result<Reply, Violation> {
        self.requests_served = self.requests_served.saturating_add(1);
        self.answer(now, *from, id, &request)
    }

    fn poll_reply(&mut self) -> Option<(Inquiry, Reply)> {
        let (id, reply) = self.storing.replies.pop_front()?;
        Some((id, self.reply_or_refuse(Some(reply))))
    }

    fn is_refused(&self, _: Inquiry) -> bool {
        self.has_refused
    }
}
