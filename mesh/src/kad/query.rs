//! One query: a lookup, its results, and the rule for its end.

use alloc::{
    boxed::Box,
    collections::{BTreeSet, VecDeque},
    vec::Vec,
};
use core::{mem, time::Duration};

use septa_core::{Instant, PeerId, span, trace::Span};

use super::{
    Contact, Event, K, Key, QueryId,
    announcement::Announcement,
    deferred::Deferred,
    get::Copies,
    lookup::{BETA, Lookup, State},
    pending::Pending,
    replication::Replication,
};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
/// Time that a query waits for a first server. An application often asks while its node is still connecting.
const FIRST_PEER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Goal {
    Peer(PeerId),
    Providers,
    Closest,
    Provide,
    Get,
    Put,
}

impl Goal {
    fn name(self) -> &'static str {
        match self {
            Self::Peer(_) => "peer",
            Self::Providers => "providers",
            Self::Closest => "closest",
            Self::Provide => "provide",
            Self::Get => "get",
            Self::Put => "put",
        }
    }
}

/// Only the application's queries have events. One refresh and one renewal run at a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Origin {
    Application,
    Refresh,
    Renewal,
    Republish,
    Repair,
    /// Looks up a provider for this search, and ends with it.
    Search(QueryId),
    /// Looks up a peer for a [dial of the node](super::calls).
    Call,
}

#[derive(Debug)]
pub(super) struct Query {
    pub(super) id: QueryId,
    pub(super) origin: Origin,
    pub(super) goal: Goal,
    pub(super) key: Key,
    pub(super) lookup: Lookup,
    /// Follows the lookup of [`Goal::Provide`].
    pub(super) announcement: Option<Announcement>,
    /// Of [`Goal::Get`].
    pub(super) copies: Option<Box<Copies>>,
    /// Of [`Goal::Put`].
    pub(super) replication: Option<Box<Replication>>,
    pub(super) deferred: Deferred,
    enough: usize,
    found: BTreeSet<PeerId>,
    pub(super) started: Instant,
    /// Only for a query of the application.
    pub(super) span: Span,
}

impl Query {
    pub(super) fn new(now: Instant, id: QueryId, origin: Origin, goal: Goal, key: Key, enough: usize) -> Self {
        let lookup = Lookup::new(key.point());
        // Not the key, which leads to the content that it stands for.
        let span =
            if origin == Origin::Application { span!("lookup", "client", goal = goal.name()) } else { Span::default() };
        Self {
            id,
            origin,
            goal,
            key,
            lookup,
            announcement: None,
            copies: None,
            replication: None,
            deferred: Deferred::default(),
            enough,
            found: BTreeSet::new(),
            started: now,
            span,
        }
    }

    /// Reports a result. False if it is known or not needed.
    pub(super) fn report(&mut self, contact: &Contact, events: &mut VecDeque<Event>) -> bool {
        let is_new = self.found.len() < self.enough && self.found.insert(contact.id);
        if is_new && self.origin == Origin::Application {
            events.push_back(Event::Found { query: self.id, contact: contact.clone() });
        }
        self.deferred.remove(&contact.id);
        is_new
    }

    /// Keeps a provider that cannot be dialed for the end of the search.
    pub(super) fn defer(&mut self, provider: &Contact, source: Option<PeerId>) {
        if !self.found.contains(&provider.id) {
            self.deferred.add(provider, source);
        }
    }

    pub(super) fn has_found(&self, peer: &PeerId) -> bool {
        self.found.contains(peer)
    }

    pub(super) fn report_candidate(&mut self, peer: &PeerId, events: &mut VecDeque<Event>) {
        if let Some(contact) = self.lookup.get_mut(peer).map(|candidate| candidate.contact()) {
            self.report(&contact, events);
        }
    }

    /// Whether the lookup is running, and asks for the key's value.
    pub(super) fn reads_values(&self) -> bool {
        self.goal == Goal::Get || self.origin == Origin::Republish && !self.is_replicating()
    }

    /// Whether this is a put whose servers are chosen.
    pub(super) fn is_replicating(&self) -> bool {
        self.replication.as_deref().is_some_and(Replication::has_servers)
    }

    /// The end of the lookup. An announcement or a replication ends with its requests.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let timeout = if self.lookup.is_empty() { FIRST_PEER_TIMEOUT } else { LOOKUP_TIMEOUT };
        (self.announcement.is_none() && !self.is_replicating()).then(|| self.started.saturating_add(timeout))
    }

    /// Once the query has ended, returns whether it is complete.
    pub(super) fn poll_end(&mut self, now: Instant, pending: &Pending, events: &mut VecDeque<Event>) -> Option<bool> {
        if let Some(announcement) = &self.announcement {
            return announcement.poll_end();
        }
        if let Some(replication) = self.replication.as_ref().filter(|put| put.has_servers()) {
            return replication.has_ended(pending).then_some(true);
        }
        if self.found.len() >= self.enough {
            return Some(true);
        }

        let has_converged = self.has_converged(pending);
        if !has_converged && self.deadline() > Some(now) && !self.lookup.is_exhausted(pending) {
            return None;
        }

        self.deferred.wanted = self.enough.saturating_sub(self.found.len());
        if self.deferred.is_busy() && self.deadline() > Some(now) {
            return None;
        }
        for provider in mem::take(&mut self.deferred).into_contacts() {
            self.report(&provider, events);
        }

        let closest = Vec::from_iter(self.lookup.answered().take(K).map(|peer| peer.id));
        match self.goal {
            _ if closest.is_empty() => return Some(false),
            Goal::Provide => {
                self.announcement = Some(Announcement::new(closest, has_converged));
                return None;
            }
            Goal::Put => {
                self.replication.as_mut()?.send_to(closest.into_iter().take(self.enough));
                return None;
            }
            Goal::Closest => {
                for peer in closest.iter().take(self.enough) {
                    self.report_candidate(peer, events);
                }
            }
            Goal::Peer(_) | Goal::Providers | Goal::Get => {}
        }
        Some(has_converged)
    }

    fn has_converged(&self, pending: &Pending) -> bool {
        let closest_know_providers =
            || self.lookup.answered().take(BETA).any(|peer| peer.state == State::Answered { knows_providers: true });
        let (width, min_responses) = match self.goal {
            Goal::Closest | Goal::Provide => (self.enough.max(BETA), BETA),
            Goal::Providers if closest_know_providers() => (BETA, 1),
            Goal::Providers if !self.found.is_empty() => (K, 1),
            // A few censors next to the key must not hide it. In a small network, a slow peer may be the only one to
            // know.
            Goal::Providers | Goal::Peer(_) => (K, K),
            Goal::Put => (self.enough.max(BETA), self.replication.as_ref().map_or(0, |put| put.quorum).max(BETA)),
            Goal::Get => {
                let width = self.enough.max(BETA);
                return self.copies.as_ref().is_some_and(|copies| copies.suffice(&self.lookup, pending, width));
            }
        };
        !self.lookup.is_empty() && self.lookup.has_converged(pending, width, min_responses)
    }
}
