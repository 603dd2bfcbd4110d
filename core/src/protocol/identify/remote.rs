//! Merges a peer's identify responses and pushes.

use super::{Info, Received};
use crate::{Multiaddr, SignedPeerRecord};

/// A peer's current information, merged from its identify response and pushes on one connection.
///
/// The latest message wins. Messages are ordered by when their streams opened, which a [`Ticket`] records, and not by
/// when they were fully read. If a response and a push overlap, the one that started later is at least as recent. An
/// older message that completes late only fills in fields that newer ones left out.
///
/// This type holds at most one address list, one protocol list and one record, each within the limits of this module.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct RemoteInfo {
    claims: Claims,
    tickets: u64,
    latest: Ticket,
    revision: u64,
    is_observation_stale: bool,
}

/// A sequence number that orders streams by when they opened.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct Ticket(u64);

/// The content of one message, or of several merged ones.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
struct Claims {
    info: Info,
    record: Option<SignedPeerRecord>,
}

impl RemoteInfo {
    /// Issues the next ticket. Call this on accepting an inbound push, and before requesting identify.
    #[doc(hidden)]
    pub fn ticket(&mut self) -> Ticket {
        self.tickets = self.tickets.saturating_add(1);
        Ticket(self.tickets)
    }

    /// Merges an identify response. A response is complete, so omitted fields count as removed.
    #[doc(hidden)]
    pub fn identified(&mut self, ticket: Ticket, received: &Received) {
        let new = Claims::new(received);
        let known = &self.claims;
        let late = ticket < self.latest;
        let joined = if late { known.over(&new) } else { Claims { record: new.record_over(known), ..new } };
        self.replace(ticket, joined);
    }

    /// Merges a push, in which empty lists and absent fields count as unchanged.
    ///
    /// js-libp2p pushes only addresses, record and protocols. A non-empty list replaces the old one.
    #[doc(hidden)]
    pub fn pushed(&mut self, ticket: Ticket, received: &Received) {
        let new = Claims::new(received);
        let known = &self.claims;
        let late = ticket < self.latest;
        let joined = if late { known.over(&new) } else { new.over(known) };
        self.replace(ticket, joined);
    }

    /// Returns everything except the signed record. `listen_addrs` holds the unsigned addresses.
    pub fn info(&self) -> &Info {
        &self.claims.info
    }

    /// Returns the peer's valid signed record, unless later addresses have superseded it.
    ///
    /// The record proves to third parties that the peer announced these addresses.
    pub fn peer_record(&self) -> Option<&SignedPeerRecord> {
        self.claims.record.as_ref()
    }

    /// Returns the peer's signed addresses if there is a record, or else its unsigned ones.
    pub fn addrs(&self) -> &[Multiaddr] {
        self.peer_record().map_or(&self.info().listen_addrs, SignedPeerRecord::addrs)
    }

    /// Returns the number of changes so far, which is 0 until the first message.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether this end of a QUIC connection seems to have moved since the peer last changed the observed address.
    #[doc(hidden)]
    pub fn is_observation_stale(&self) -> bool {
        self.is_observation_stale
    }

    /// Notes such a move.
    #[doc(hidden)]
    pub fn mark_observation_stale(&mut self) {
        self.is_observation_stale = true;
        self.revision = self.revision.saturating_add(1);
    }

    fn replace(&mut self, ticket: Ticket, joined: Claims) {
        self.is_observation_stale &= joined.info.observed_addr == self.claims.info.observed_addr;
        self.latest = self.latest.max(ticket);
        // The first message counts even if it is empty.
        if self.revision == 0 || joined != self.claims {
            self.claims = joined;
            self.revision = self.revision.saturating_add(1);
        }
    }
}

impl Claims {
    fn new(received: &Received) -> Self {
        Self { info: received.info.clone(), record: received.peer_record.valid().cloned() }
    }

    /// Returns these claims with missing fields filled in from `older`.
    fn over(&self, older: &Self) -> Self {
        let names_addrs = self.record.is_some() || !self.info.listen_addrs.is_empty();
        // Signed and unsigned addresses are replaced together, so that stale ones cannot outlive new ones.
        let (listen_addrs, record) = if names_addrs {
            (self.info.listen_addrs.clone(), self.record_over(older))
        } else {
            (older.info.listen_addrs.clone(), older.record.clone())
        };

        let protocols = if self.info.protocols.is_empty() { &older.info.protocols } else { &self.info.protocols };
        let new = &self.info;
        let old = &older.info;
        let info = Info {
            public_key: new.public_key.as_ref().or(old.public_key.as_ref()).cloned(),
            listen_addrs,
            protocols: protocols.clone(),
            observed_addr: new.observed_addr.as_ref().or(old.observed_addr.as_ref()).cloned(),
            protocol_version: new.protocol_version.as_ref().or(old.protocol_version.as_ref()).cloned(),
            agent_version: new.agent_version.as_ref().or(old.agent_version.as_ref()).cloned(),
            signed_peer_record: None,
        };
        Self { info, record }
    }

    /// Returns this message's record, unless `older` has one with a higher sequence number.
    fn record_over(&self, older: &Self) -> Option<SignedPeerRecord> {
        match (&self.record, &older.record) {
            (Some(new), Some(old)) if old.is_newer_than(new) => Some(old.clone()),
            (new, _) => new.clone(),
        }
    }
}
