//! A relay as its documentation describes it, in lists. Times are milliseconds.

use alloc::{collections::BTreeSet, vec::Vec};

use crate::relay::wire::Status;

pub(super) const MAX_RESERVATIONS: usize = 3;
pub(super) const MAX_PER_IP: usize = 2;
pub(super) const MAX_CIRCUITS: usize = 3;
pub(super) const MAX_PER_PEER: usize = 2;
pub(super) const TERM: u64 = 100_000;
/// Time that a holder has to come back on another connection.
const MOVE: u64 = 1000;
/// Time that a target has to answer.
const ANSWER: u64 = 10_000;
/// Time that the carrier gives the source's stream.
const REQUEST: u64 = 30_000;

struct Reservation {
    peer: usize,
    ip: usize,
    expires: u64,
    left: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    Offered,
    /// The target has accepted, and the source has not read the answer.
    Confirmed,
    Running,
    /// Ended, and the source was told.
    Failed,
    Ended,
}

pub(super) struct Circuit {
    source: usize,
    target: usize,
    pub(super) phase: Phase,
    began: u64,
}

#[derive(Default)]
pub(super) struct Model {
    allowed: Option<Vec<usize>>,
    now: u64,
    /// The peers with a direct connection, and their IPs.
    direct: Vec<(usize, usize)>,
    reservations: Vec<Reservation>,
    /// The caller removes those that have ended.
    pub(super) circuits: Vec<Circuit>,
}

impl Model {
    pub(super) fn new(allowed: Option<Vec<usize>>) -> Self {
        Self { allowed, ..Self::default() }
    }

    fn ip(&self, peer: usize) -> Option<usize> {
        self.direct.iter().find(|(other, _)| *other == peer).map(|(_, ip)| *ip)
    }

    pub(super) fn connect_directly(&mut self, peer: usize, ip: usize) {
        self.direct.push((peer, ip));
        self.reservations.iter_mut().filter(|held| held.peer == peer).for_each(|held| held.left = None);
    }

    pub(super) fn disconnect(&mut self, peer: usize) {
        self.direct.retain(|(other, _)| *other != peer);
        for held in self.reservations.iter_mut().filter(|held| held.peer == peer) {
            held.left = held.left.or(Some(self.now));
        }
        for circuit in &mut self.circuits {
            circuit.phase = match circuit.phase {
                Phase::Offered | Phase::Confirmed if circuit.source == peer => Phase::Ended,
                Phase::Offered if circuit.target == peer => Phase::Failed,
                phase => phase,
            };
        }
    }

    pub(super) fn reserve(&mut self, peer: usize) -> Status {
        let is_allowed = self.allowed.as_ref().is_none_or(|allowed| allowed.contains(&peer));
        let Some(ip) = self.ip(peer).filter(|_| is_allowed) else { return Status::PERMISSION_DENIED };
        if !self.has_room(peer, ip) {
            self.reservations.retain(|held| held.left.is_none());
        }
        if !self.has_room(peer, ip) {
            return Status::RESERVATION_REFUSED;
        }
        self.reservations.retain(|held| held.peer != peer);
        self.reservations.push(Reservation { peer, ip, expires: self.now + TERM, left: None });
        Status::OK
    }

    fn has_room(&self, peer: usize, ip: usize) -> bool {
        let ips: Vec<_> = self.reservations.iter().filter(|held| held.peer != peer).map(|held| held.ip).collect();
        let neighbours = ips.iter().filter(|other| **other == ip).count();
        ips.len() < MAX_RESERVATIONS && (self.allowed.is_some() || neighbours < MAX_PER_IP)
    }

    /// Returns the refusal, or adds an offered circuit.
    pub(super) fn open(&mut self, source: usize, target: usize) -> Option<Status> {
        let count = |peer| self.circuits.iter().filter(|other| [other.source, other.target].contains(&peer)).count();
        if self.ip(source).is_none() {
            Some(Status::PERMISSION_DENIED)
        } else if !self.reservations.iter().any(|held| held.peer == target && held.left.is_none()) {
            Some(Status::NO_RESERVATION)
        } else if self.circuits.len() == MAX_CIRCUITS || count(source).max(count(target)) == MAX_PER_PEER {
            Some(Status::RESOURCE_LIMIT_EXCEEDED)
        } else {
            self.circuits.push(Circuit { source, target, phase: Phase::Offered, began: self.now });
            None
        }
    }

    pub(super) fn pass(&mut self, time: u64) {
        self.now += time;
        let now = self.now;
        self.reservations.retain(|held| now < held.expires && held.left.is_none_or(|left| now < left + MOVE));
        for circuit in &mut self.circuits {
            circuit.phase = match circuit.phase {
                Phase::Offered if now >= circuit.began + ANSWER => Phase::Failed,
                Phase::Confirmed if now >= circuit.began + REQUEST => Phase::Ended,
                phase => phase,
            };
        }
    }

    /// The peers whose connections must not be trimmed.
    pub(super) fn in_use(&self) -> BTreeSet<usize> {
        let ends = self.circuits.iter().flat_map(|circuit| [circuit.source, circuit.target]);
        self.reservations.iter().map(|held| held.peer).chain(ends).collect()
    }
}
