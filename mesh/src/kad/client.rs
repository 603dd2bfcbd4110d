//! The client: starts queries, asks their requests, and learns from the outcomes.

use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, PeerId,
    machine::{Failure, Question, Violation, Wish},
    node::{Prefix, Scope},
};

use super::{
    Contact, Event, K, Kademlia, Key, QueryId,
    announcement::Delivery,
    contact::{has_ip, is_name, reaches},
    key::Point,
    lookup::State,
    pending::{HARD_DEADLINE, Open, Purpose},
    query::{Goal, Origin, Query},
    refresh::Refresh,
    values::transfer_timeout,
    wire::{self, Kind, Message},
};
use crate::ip_group::public_network;

/// Maximum number of open probes. Stops strangers that connect and stay silent from using up all requests.
const MAX_PROBES: usize = 32;
/// Maximum number of peers of one public IP group taken from a response. Stops a liar from aiming dials at a victim.
const MAX_OF_GROUP: usize = 3;

impl Kademlia {
    pub(super) fn start(&mut self, now: Instant, origin: Origin, goal: Goal, key: Key, enough: usize) -> QueryId {
        self.last_query = self.last_query.wrapping_add(1);
        let id = QueryId(self.last_query);
        let point = key.point();
        let mut query = Query::new(now, id, origin, goal, key, enough);
        query.lookup.transports = self.transports;
        query.deferred.transports = self.transports;

        // More than are asked, in case the closest have all left.
        for contact in self.table.closest(point, 2 * K) {
            query.lookup.add(contact, None);
        }
        if self.table.len() < K {
            let servers = self.neighbours.values().filter(|neighbour| neighbour.may_serve);
            for neighbour in servers {
                query.lookup.add(&neighbour.contact, None);
            }
        }

        self.providers.expire(now, &self.config);
        match goal {
            Goal::Peer(peer) if peer == self.local.id => _ = query.report(&self.local, &mut self.events),
            Goal::Peer(peer) => match self.neighbours.get(&peer) {
                Some(neighbour) => _ = query.report(&neighbour.contact, &mut self.events),
                None => {
                    if let Some(provider) = self.providers.contact(&peer) {
                        query.lookup.add(provider, None);
                    }
                }
            },
            Goal::Providers | Goal::Closest | Goal::Provide | Goal::Get | Goal::Put => {}
        }

        self.queries.insert(id, query);
        if goal == Goal::Providers {
            let is_present = |peer: &PeerId| self.neighbours.contains_key(peer);
            let providers = self.providers.likeliest_first(point, None, is_present, &mut self.rng);
            for provider in providers.into_iter().cloned().collect::<Vec<_>>() {
                self.handle_provider(id, &provider, None);
            }
        }
        id
    }

    /// Ends the queries that are done, and starts those of the background that are due.
    pub(super) fn advance(&mut self, now: Instant) {
        self.close_queries();
        while self.advance_calls(now) || self.end_query(now) || self.look_up_provider(now) {}
        if self.running(Origin::Refresh) == 0
            && let Some((key, enough)) = self.refresh.poll(now, self.local.id, &self.table, &mut self.rng)
        {
            self.start(now, Origin::Refresh, Goal::Closest, key, enough);
        }
        if self.can_renew()
            && let Some(key) = self.own_keys.pop_due(now)
        {
            self.start(now, Origin::Renewal, Goal::Provide, key, K);
        }
        self.republish(now);
        self.advance_handovers(now);
    }

    /// Ends one query that is done. False if there is none.
    fn end_query(&mut self, now: Instant) -> bool {
        let poll =
            |(id, query): (&QueryId, &mut Query)| Some((*id, query.poll_end(now, &self.pending, &mut self.events)?));
        let Some((id, complete)) = self.queries.iter_mut().find_map(poll) else { return false };
        let Some(mut query) = self.remove_query(id) else { return false };
        if query.goal == Goal::Provide {
            self.own_keys.handle_announced(now, &query.key, query.announcement.as_ref());
        }
        let complete = match (&query.copies, &query.replication) {
            (Some(copies), _) => self.end_get(now, &query, copies, complete),
            (_, Some(replication)) => self.end_put(now, &query, replication),
            (None, None) => complete,
        };
        if query.origin == Origin::Application {
            self.events.push_back(Event::Finished { query: id, complete });
            self.lookups.count(if complete { "ok" } else { "incomplete" });
            self.lookup_times.observe(now.saturating_duration_since(query.started));
            query.span.end(if complete { Ok("ok") } else { Err("incomplete") });
        }
        if let (Origin::Call, Goal::Peer(peer)) = (query.origin, query.goal) {
            self.commands.push_back(Wish::EndSearch(peer));
        }
        if let (Origin::Search(search), Goal::Peer(peer)) = (query.origin, query.goal)
            && let Some(search) = self.queries.get_mut(&search)
        {
            search.deferred.handle_looked_up(peer);
            let connected = self.neighbours.get(&peer).map(|neighbour| neighbour.contact.clone());
            let contact = connected.or_else(|| Some(query.lookup.get_mut(&peer)?.contact()));
            if let Some(contact) = contact.filter(|_| query.has_found(&peer)) {
                search.report(&contact, &mut self.events);
            }
        }
        true
    }

    /// Removes a query, and the lookups of its providers.
    pub(super) fn remove_query(&mut self, id: QueryId) -> Option<Query> {
        self.queries.retain(|_, query| query.origin != Origin::Search(id));
        let query = self.queries.remove(&id)?;
        if query.goal == Goal::Put {
            self.handle_put_removed(&query.key);
        }
        Some(query)
    }

    /// Starts the lookup of one provider that a search cannot dial. False if none is due.
    fn look_up_provider(&mut self, now: Instant) -> bool {
        let next = self.queries.iter_mut().find_map(|(id, query)| Some((*id, query.deferred.poll_lookup()?)));
        let Some((search, (provider, source))) = next else { return false };
        let id = self.start(now, Origin::Search(search), Goal::Peer(provider.id), provider.id.into(), 1);
        if let Some(query) = self.queries.get_mut(&id).filter(|_| !provider.addrs.is_empty()) {
            query.lookup.add(&provider, source);
        }
        true
    }

    pub(super) fn can_renew(&self) -> bool {
        self.table.len() > 0 && self.running(Origin::Renewal) == 0
    }

    pub(super) fn next_request(&mut self, now: Instant) -> Option<Question> {
        let (to, purpose, body) =
            self.next_of_query().or_else(|| self.next_probe()).or_else(|| self.next_of_handover(now))?;
        let id = self.pending.insert(now, to, purpose, !self.neighbours.contains_key(&to));
        Some(Question { id, to, body, timeout: self.timeout_of(purpose) })
    }

    fn timeout_of(&self, purpose: Purpose) -> Duration {
        match purpose {
            Purpose::Lookup(id) if self.queries.get(&id).is_some_and(Query::reads_values) => {
                transfer_timeout(self.values.max_len)
            }
            Purpose::Replicate(_) | Purpose::HandOverValue => transfer_timeout(self.values.max_len),
            _ => HARD_DEADLINE,
        }
    }

    fn next_of_query(&mut self) -> Option<(PeerId, Purpose, Bytes)> {
        self.queries.iter_mut().find_map(|(id, query)| {
            let key = query.key.as_bytes();
            if let Some(announcement) = &mut query.announcement {
                let scope = |peer: &PeerId| self.neighbours.get(peer).map_or(Scope::Global, |known| known.scope);
                let has_addr = |peer: &PeerId| self.local.addrs.iter().any(|addr| reaches(addr, scope(peer)));
                return Some(match announcement.poll_next(has_addr)? {
                    (to, kind @ Kind::AddProvider) => {
                        (to, Purpose::Announce(*id), wire::encode(kind, key, &[], &[&self.local], scope(&to)))
                    }
                    (to, kind) => (to, Purpose::Check(*id), wire::encode_bare(kind, key)),
                });
            }
            if query.is_replicating() {
                let (to, request) = query.replication.as_mut()?.poll_next()?;
                return Some((to, Purpose::Replicate(*id), request));
            }

            let kind = match query.goal {
                Goal::Providers => Kind::GetProviders,
                _ if query.reads_values() => Kind::GetValue,
                _ => Kind::FindNode,
            };
            let candidate = query.lookup.poll_next(&self.pending)?;
            // Only peers that are dialed enter the book, so that a liar cannot fill it.
            if !self.neighbours.contains_key(&candidate.id) {
                self.commands.extend(candidate.commands(|source| self.neighbours.contains_key(source)));
            }
            Some((candidate.id, Purpose::Lookup(*id), wire::encode_bare(kind, key)))
        })
    }

    fn next_probe(&mut self) -> Option<(PeerId, Purpose, Bytes)> {
        while !self.unprobed.is_empty()
            && self.pending.iter().filter(|open| open.purpose == Purpose::Probe).count() < MAX_PROBES
        {
            let peer = self.unprobed.pop_first()?;
            if self.neighbours.get(&peer).is_some_and(|neighbour| self.table.wants(neighbour))
                && self.pending.iter().all(|open| open.peer != peer)
            {
                return Some((peer, Purpose::Probe, wire::encode_bare(Kind::FindNode, self.local.id.as_bytes())));
            }
        }
        None
    }

    pub(super) fn handle_outcome(
        &mut self,
        now: Instant,
        open: Open,
        response: Result<&[u8], Failure>,
    ) -> Result<(), Violation> {
        let Open { peer, purpose, .. } = open;
        if let Purpose::Announce(query) = purpose {
            let delivery = match response {
                // py-libp2p echoes an announcement.
                Ok(_) | Err(Failure::Closed) => Delivery::Sent,
                Err(Failure::Reset) => Delivery::Reset,
                Err(_) => Delivery::Lost,
            };
            self.handle_announced(query, peer, delivery);
            return Ok(());
        }
        if purpose == Purpose::HandOverProvider {
            self.handle_provider_handed_over(now, peer);
            return Ok(());
        }
        let response = response.and_then(|bytes| self.decode(&peer, bytes).map_err(|_| Failure::Violation));
        let failure = response.as_ref().err().copied();
        self.update_table(now, peer, failure);
        if let (Purpose::Lookup(query), Some(_)) = (purpose, failure) {
            self.handle_missed_copy(now, query);
        }

        let is_unreachable = failure == Some(Failure::Unreachable)
            || failure == Some(Failure::TimedOut) && !self.neighbours.contains_key(&peer);
        match purpose {
            Purpose::Lookup(query) if is_unreachable => self.dial_name(now, query, peer),
            Purpose::Lookup(query) => {
                if let Ok(message) = &response {
                    self.handle_copy(now, query, peer, message);
                }
                self.update_lookup(query, peer, response);
            }
            Purpose::Replicate(query) => self.handle_replicated(now, query, peer, response),
            Purpose::Check(query) => self.handle_checked(query, peer, response.ok()),
            Purpose::HandOverValue => self.handle_value_handed_over(now, peer, response),
            Purpose::Probe | Purpose::Announce(_) | Purpose::HandOverProvider | Purpose::Dial(_) => {}
        }
        if failure == Some(Failure::Violation) { Err(Violation) } else { Ok(()) }
    }

    pub(super) fn handle_announced(&mut self, query: QueryId, server: PeerId, delivery: Delivery) {
        if let Some(query) = self.queries.get_mut(&query)
            && query.announcement.as_mut().is_some_and(|announcement| announcement.handle_told(server, delivery))
        {
            query.report_candidate(&server, &mut self.events);
        }
    }

    fn handle_checked(&mut self, query: QueryId, server: PeerId, response: Option<Message<'_>>) {
        let providers = response.map(|message| message.providers).unwrap_or_default();
        let is_listed = providers.iter().any(|provider| provider.id == self.local.id && !provider.addrs.is_empty());
        if let Some(query) = self.queries.get_mut(&query)
            && let Some(announcement) = &mut query.announcement
            && announcement.handle_checked(server, is_listed, providers.len() >= K)
        {
            query.report_candidate(&server, &mut self.events);
        }
    }

    fn update_table(&mut self, now: Instant, peer: PeerId, failure: Option<Failure>) {
        self.unprobed.remove(&peer);
        match (failure, self.neighbours.get_mut(&peer)) {
            (None, Some(neighbour)) => {
                neighbour.may_serve = true;
                if !self.table.wants(neighbour) {
                    return;
                }
                if self.table.len() == 0 {
                    self.refresh = Refresh::joining(now);
                    self.own_keys.make_all_due(now);
                    self.published.schedule.make_all_due(now);
                }
                self.table.insert(neighbour);
                self.start_handover(now, peer);
            }
            // A live peer does these when it is busy or has too many connections.
            (None | Some(Failure::Reset | Failure::Closed | Failure::Disconnected), _) => {}
            (Some(failure), neighbour) => {
                if let Some(neighbour) = neighbour {
                    neighbour.may_serve &= failure != Failure::Unsupported;
                }
                if self.table.remove(Point::of(peer.as_bytes())) && self.table.len() == 0 {
                    // A connection can outlast a stall, and then no arrival starts the next join.
                    self.refresh = Refresh::joining(now.saturating_add(HARD_DEADLINE));
                }
            }
        }
    }

    fn update_lookup(&mut self, id: QueryId, peer: PeerId, response: Result<Message<'_>, Failure>) {
        let Some(query) = self.queries.get_mut(&id) else { return };
        let Some(candidate) = query.lookup.get_mut(&peer) else { return };
        let local = self.local.id;
        let is_other = |contact: &&Contact| contact.id != local;

        candidate.state = match &response {
            Ok(message) => {
                let mut others = message.providers.iter().filter(is_other);
                State::Answered {
                    knows_providers: others
                        .any(|it| it.has_ip(self.transports) || self.neighbours.contains_key(&it.id)),
                }
            }
            // The connection to a server that has restarted can look alive until it is used.
            Err(Failure::Disconnected) if !candidate.was_cut_off => {
                candidate.was_cut_off = true;
                State::New
            }
            Err(_) => State::Failed,
        };

        // A client can refuse the request before it has identified itself.
        if query.goal == Goal::Peer(peer) && response == Err(Failure::Unsupported) {
            query.report_candidate(&peer, &mut self.events);
        }

        let Ok(Message { closer, providers, .. }) = response else { return };
        let mut groups = Vec::new();
        for contact in closer.iter().filter(is_other) {
            let can_dial = contact.usable(self.transports).any(|addr| has_ip(addr) || is_name(addr));
            if (can_dial || self.neighbours.contains_key(&contact.id))
                && (!self.table.limits_groups || admit(contact, &mut groups))
            {
                query.lookup.add(contact, Some(peer));
            }
        }

        // The dial of a peer that has moved would wait at its old address until the request fails.
        if let Goal::Peer(target) = query.goal
            && !self.neighbours.contains_key(&target)
            && let Some(candidate) = query.lookup.get_mut(&target).filter(|it| it.has_late_addrs())
        {
            self.commands.extend(candidate.commands(|source| self.neighbours.contains_key(source)));
        }

        if query.goal == Goal::Providers {
            for provider in providers.iter().filter(is_other) {
                self.handle_provider(id, provider, Some(peer));
            }
        }
    }

    fn handle_provider(&mut self, query: QueryId, provider: &Contact, source: Option<PeerId>) {
        let Some(query) = self.queries.get_mut(&query) else { return };
        let connected = self.neighbours.get(&provider.id).map(|neighbour| &neighbour.contact);
        if connected.is_none() && !provider.has_ip(self.transports) {
            return query.defer(provider, source);
        }
        // A provider's own word is better than a record, which can be old or have no address.
        if query.report(connected.filter(|own| !own.addrs.is_empty()).unwrap_or(provider), &mut self.events) {
            let addrs = provider.usable(self.transports).filter(|addr| has_ip(addr));
            self.commands.extend(addrs.map(|addr| Wish::Learn { peer: provider.id, addr: addr.clone(), source }));
        }
    }
}

/// Adds the public IP groups of a contact to those `taken` from a response. False if one of them is full.
fn admit(contact: &Contact, taken: &mut Vec<Prefix>) -> bool {
    let group = |addr: &Multiaddr| public_network(addr).or_else(|| public_network(&addr.relay_addr()?));
    let groups = BTreeSet::from_iter(contact.addrs.iter().filter_map(group));
    let fits = groups.iter().all(|group| taken.iter().filter(|other| *other == group).count() < MAX_OF_GROUP);
    taken.extend(groups.into_iter().filter(|_| fits));
    fits
}
