//! Connections: who is let in, which one stays, what their end means.

use core::{cmp::Reverse, time::Duration};
use std::{format, vec, vec::Vec};

use super::{Addr, Answer, DialState, MYSELF, Reference, Settling, Told, id_of};
use crate::{Instant, Role, connection::DenyReason, node::Intent};

#[derive(Clone, Debug)]
pub(in super::super) struct Connection {
    pub(in super::super) role: Role,
    /// Whom a dialed one must lead to, and whom an inbound one was found to come from.
    pub(in super::super) peer: Option<usize>,
    /// It counts among the connections of its peer: not, if it was turned away.
    is_counted: bool,
    /// Who is at the other end has been said.
    pub(in super::super) is_secured: bool,
    /// It was let in, and so may open.
    pub(in super::super) is_admitted: bool,
    /// Its verdict waits until another dialed connection has opened or closed.
    is_deferred: bool,
    pub(super) attempt: Option<usize>,
    pub(super) remote: Addr,
    /// The last part of the address it comes from.
    host: u8,
    /// When its handshake began.
    created: Instant,
    /// It came beyond the limits.
    is_reserved: bool,
    /// It gives way to another one, but its streams may go on.
    is_retiring: bool,
    /// It retires, and can return once it has answered this question.
    standby: Option<u32>,
    /// It retires only because it has not answered in time.
    is_preferred: bool,
    pub(in super::super) phase: Phase,
    /// How often it was asked whether the peer is alive, and up to which question the peer was.
    asked: u32,
    alive: u32,
    /// The question that was asked because the peer dialed again.
    suspected: u32,
    rtt: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in super::super) enum Phase {
    Upgrading,
    Admitted,
    Open { since: Instant, is_ready: bool },
    Leaving { since: Option<Instant> },
}

/// Why a connection is over.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in super::super) enum Reason {
    Eof,
    Local,
    Denied,
    HandshakeTimeout,
    KeepAlive,
    Flood,
    /// Its task died.
    Lost,
}

impl Connection {
    fn can_return(&self) -> bool {
        self.standby.is_some_and(|asked| self.alive >= asked)
    }

    fn reinstate(&mut self) {
        self.phase = Phase::Open { since: self.since().unwrap(), is_ready: true };
        self.is_retiring = false;
        self.standby = None;
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Open { .. })
    }

    pub(in super::super) fn since(&self) -> Option<Instant> {
        match self.phase {
            Phase::Open { since, .. } => Some(since),
            Phase::Leaving { since } => since,
            Phase::Upgrading | Phase::Admitted => None,
        }
    }
}

/// The first seven hosts are in the network that is banned now and then.
fn network_of(host: u8) -> Addr {
    if host < 8 { Addr::Inside } else { Addr::Outside }
}

impl Reference {
    pub(super) fn of_peer(&self, peer: usize) -> impl Iterator<Item = &Connection> {
        self.connections.values().filter(move |connection| connection.is_counted && connection.peer == Some(peer))
    }

    pub(super) fn is_present(&self, peer: usize) -> bool {
        self.of_peer(peer).any(Connection::is_open)
    }

    /// No connection is open, not even one that is being drained.
    pub(super) fn is_absent(&self, peer: usize) -> bool {
        self.of_peer(peer).all(|connection| connection.since().is_none())
    }

    fn make(&mut self, connection: Connection) {
        self.connections.insert(self.connections_made, connection);
        self.connections_made += 1;
    }

    pub(super) fn made_by_dial(&mut self, peer: usize, attempt: usize, remote: Addr) {
        let is_reserved = self.connections.len() >= self.config.max_connections;
        let connection = Connection { peer: Some(peer), is_reserved, remote, ..new(Role::Dialer, 0) };
        self.make(Connection { is_counted: true, attempt: Some(attempt), created: self.now, ..connection });
    }

    pub(in super::super) fn incoming(&mut self, host: u8) {
        let outcome = self.admit_transport(host);
        match outcome {
            Ok((is_reserved, silent)) => {
                silent.into_iter().for_each(|silent| self.close(silent));
                self.make(Connection { is_reserved, created: self.now, ..new(Role::Listener, host) });
                let newest = self.connections_made - 1;
                let of_reserve = self.silent().into_iter().filter(|number| self.connections[number].is_reserved);
                let oldest = of_reserve.min().filter(|number| *number != newest);
                if is_reserved && !self.has_reserve() {
                    oldest.into_iter().for_each(|oldest| self.close(oldest));
                }
            }
            Err(reason) => self.told.push(Told::Denied { peer: None, reason: format!("{reason:?}") }),
        }
        self.answer = Answer::Incoming(outcome.map(drop));
    }

    /// Whether it comes beyond the limits, and who makes room for it.
    fn admit_transport(&self, host: u8) -> Result<(bool, Option<usize>), DenyReason> {
        if self.is_banned_addr(network_of(host)) {
            return Err(DenyReason::Banned);
        }
        let inbound = || self.connections.values().filter(|connection| connection.role == Role::Listener);
        let is_full =
            self.connections.len() >= self.config.max_connections || inbound().count() >= self.config.max_inbound;
        if is_full && !self.has_reserve() {
            return Err(DenyReason::Limit);
        }
        let silent = if self.pending().len() < self.config.max_pending_inbound {
            None
        } else {
            Some(self.makes_room_for(host).ok_or(DenyReason::Limit)?)
        };
        if inbound().filter(|connection| connection.host == host).count() >= self.config.max_per_prefix as usize {
            return Err(DenyReason::Limit);
        }
        Ok((is_full, silent))
    }

    /// Inbound connections that neither are open nor end.
    fn pending(&self) -> Vec<usize> {
        let is_arriving = |phase| matches!(phase, Phase::Upgrading | Phase::Admitted);
        let of_others = self.connections.iter().filter(|(_, connection)| connection.role == Role::Listener);
        of_others.filter(|(_, connection)| is_arriving(connection.phase)).map(|(number, _)| *number).collect()
    }

    /// Those of them that have said nothing.
    fn silent(&self) -> Vec<usize> {
        self.pending().into_iter().filter(|number| self.connections[number].phase == Phase::Upgrading).collect()
    }

    fn makes_room_for(&self, host: u8) -> Option<usize> {
        let of_host = |host| self.pending().iter().filter(|number| self.connections[number].host == host).count();
        let host_of = |number: &usize| self.connections[number].host;
        let share = self.config.max_pending_per_prefix;
        let is_stranger = |number: &usize| {
            let peer = self.connections[number].peer.filter(|_| self.connections[number].phase == Phase::Admitted);
            peer.is_some_and(|peer| self.peers[peer].intent != Some(Intent::Persistent))
        };
        let unfinished: Vec<usize> = self.pending().into_iter().filter(is_stranger).collect();
        let is_young =
            |number: &usize| self.now.saturating_duration_since(self.connections[number].created).as_secs() < 5;
        let spared: Vec<usize> =
            self.silent().into_iter().filter(is_young).take(self.config.max_pending_inbound / 4).collect();
        let others = self.silent().into_iter().filter(|number| !spared.contains(number)).collect();
        // Those that have said nothing go before those that do not continue.
        let all = [others, spared, unfinished];
        let oldest = |which: &dyn Fn(&usize) -> bool| {
            all.iter().find_map(|numbers| numbers.iter().copied().filter(|number| which(number)).min())
        };
        if of_host(host) >= share {
            return oldest(&|number| host_of(number) == host);
        }
        oldest(&|number| of_host(host_of(number)) > share).or_else(|| oldest(&|_| true))
    }

    fn has_reserve(&self) -> bool {
        self.peers.iter().any(|peer| peer.book == Some(Intent::Persistent))
            && self.counted(|_| true) < self.config.max_connections + self.config.reserved_connections
            && self.counted(|one| one.role == Role::Listener)
                < self.config.max_inbound + self.config.reserved_connections
    }

    /// Some of those that are being closed do not count.
    pub(super) fn counted(&self, which: impl Fn(&Connection) -> bool) -> usize {
        let all = || self.connections.values().filter(|one| which(one));
        let leaving = all().filter(|one| matches!(one.phase, Phase::Leaving { .. }) && !one.is_retiring).count();
        all().count() - leaving.min(self.config.max_pending_inbound)
    }

    /// Beyond the limits, whoever is wanted takes the place of a stranger, unless one is free by now.
    fn make_room_for(&mut self, peer: usize, is_inbound: bool) -> bool {
        let is_staying = |one: &&Connection| one.is_retiring || !matches!(one.phase, Phase::Leaving { .. });
        let staying = self.connections.values().filter(is_staying);
        let inbound = staying.clone().filter(|connection| connection.role == Role::Listener).count();
        let is_full = staying.count() > self.config.max_connections;
        let is_full_inbound = is_inbound && inbound > self.config.max_inbound;
        if !is_full && !is_full_inbound {
            return true;
        }
        if self.peers[peer].intent != Some(Intent::Persistent) {
            return false;
        }
        let mut strangers = vec![];
        for (number, connection) in &self.connections {
            let (Some(since), Some(peer)) = (connection.since(), connection.peer) else { continue };
            let known = &self.peers[peer];
            let is_kept = known.intent == Some(Intent::Persistent) || !(connection.is_open() || connection.is_retiring);
            if !is_kept && (!is_full_inbound || connection.role == Role::Listener) {
                let is_young = since.saturating_add(self.config.trim_grace) > self.now;
                let is_liked = known.score < self.config.score.graylist;
                strangers.push((connection.is_open(), is_young, is_liked, Reverse(since), *number));
            }
        }
        let Some((.., stranger)) = strangers.into_iter().min() else { return false };
        self.turn_away(stranger);
        true
    }

    fn turn_away(&mut self, number: usize) {
        self.close(number);
        let peer = self.connections[&number].peer.unwrap();
        if !self.is_present(peer) {
            self.peers[peer].intent = Some(Intent::Dormant);
        }
    }

    /// The peer at the other end has proved who it is.
    pub(in super::super) fn secured(&mut self, number: usize, peer: usize) {
        let connection = self.connections.get_mut(&number).unwrap();
        connection.is_secured = true;
        if connection.phase != Phase::Upgrading {
            return;
        }
        if connection.role == Role::Dialer && connection.peer != Some(peer) {
            return self.close(number);
        }
        if self.earlier_dial(number, peer) == Some(Phase::Admitted) {
            self.connections.get_mut(&number).unwrap().is_deferred = true;
            return;
        }
        let verdict = self.admit_peer(number, peer);
        if verdict.is_ok() {
            self.remember(peer);
        }
        let connection = self.connections.get_mut(&number).unwrap();
        connection.peer = Some(peer);
        connection.phase = if verdict.is_ok() { Phase::Admitted } else { Phase::Leaving { since: None } };
        connection.is_admitted = verdict.is_ok();
        connection.is_counted |= verdict.is_ok();
        if let Some(reason) = verdict.err().filter(|reason| *reason != DenyReason::Duplicate) {
            self.told.push(Told::Denied { peer: Some(peer), reason: format!("{reason:?}") });
        }
    }

    /// For a dialed connection, the phase of another dialed one that was admitted and stays.
    fn earlier_dial(&self, number: usize, peer: usize) -> Option<Phase> {
        let phases = self.of_peer(peer).filter(|other| other.role == Role::Dialer).map(|other| other.phase);
        let mut phases = phases.filter(|_| self.connections[&number].role == Role::Dialer);
        phases.find(|phase| matches!(phase, Phase::Admitted | Phase::Open { .. }))
    }

    fn resume_deferred(&mut self, peer: usize) {
        for number in Vec::from_iter(self.connections.keys().copied()) {
            let connection = self.connections.get_mut(&number).unwrap();
            if connection.peer == Some(peer) && core::mem::take(&mut connection.is_deferred) {
                self.secured(number, peer);
            }
        }
    }

    fn admit_peer(&mut self, number: usize, peer: usize) -> Result<(), DenyReason> {
        if self.is_banned_addr(self.connections[&number].remote) {
            return Err(DenyReason::Banned);
        }
        if peer == MYSELF {
            return Err(DenyReason::SelfDial);
        }
        let admitted = |connection: &&Connection| connection.is_admitted;
        if self.is_banned(peer) {
            Err(DenyReason::Banned)
        } else if matches!(self.peers[peer].dial_state, DialState::Cooldown(_)) {
            Err(DenyReason::Cooldown)
        } else if self.earlier_dial(number, peer).is_some() {
            Err(DenyReason::Duplicate)
        } else if self.of_peer(peer).filter(admitted).count() >= self.config.max_per_peer
            || (self.connections[&number].is_reserved
                && !self.make_room_for(peer, self.connections[&number].role == Role::Listener))
        {
            Err(DenyReason::Limit)
        } else {
            Ok(())
        }
    }

    pub(in super::super) fn opened(&mut self, number: usize, is_ready: bool) {
        let now = self.now;
        let connection = self.connections.get_mut(&number).unwrap();
        match &mut connection.phase {
            Phase::Admitted => connection.phase = Phase::Open { since: now, is_ready },
            Phase::Open { is_ready: before, .. } => return *before |= is_ready,
            Phase::Upgrading | Phase::Leaving { .. } => return,
        }
        connection.attempt = None;
        let peer = connection.peer.unwrap();
        self.told.push(Told::Opened { connection: number, peer });
        self.found(peer);
        self.resume_deferred(peer);
        self.suspect(peer, number);
        self.settle(peer);
        self.census.take_if(|(deadline, _)| *deadline <= now);
        let grace_end = self.unwanted().into_iter().find(|(.., other)| *other == number).map(|(end, ..)| end);
        self.trim_at = self.trim_at.map(|at| at.min(grace_end.unwrap_or(at)));
        self.trim();
    }

    /// The peer has an open connection, so no dial is needed.
    fn found(&mut self, peer: usize) {
        self.peers[peer].is_lost = false;
        match self.peers[peer].dial_state {
            DialState::Idle => {}
            DialState::Waiting(_) | DialState::Dialing(_) => {
                self.end_effort(peer);
                // What its other attempts have made goes on by itself.
                let others = self.connections.values_mut().filter(|other| other.peer == Some(peer));
                others.for_each(|other| other.attempt = None);
            }
            DialState::Cooldown(_) => self.drain(peer),
        }
        self.start_queued_dials();
    }

    /// A peer that dials again after a second or more may have lost its oldest connection.
    fn suspect(&mut self, peer: usize, new: usize) {
        let Some(old) = self.open(peer).first().copied() else { return };
        let age = self.now.saturating_duration_since(self.connections[&old].since().unwrap());
        if self.connections[&new].role == Role::Listener && age >= Duration::from_secs(1) {
            let connection = self.connections.get_mut(&old).unwrap();
            connection.asked += 1;
            connection.suspected = connection.asked;
            let timeout = (connection.rtt * 4).max(Duration::from_secs(3));
            self.peers[peer].suspect = Some((self.now.saturating_add(timeout), old, new));
        }
    }

    pub(super) fn expire_suspect(&mut self, peer: usize) {
        let now = self.now;
        let Some((_, old, new)) = self.peers[peer].suspect.take_if(|suspect| suspect.0 <= now) else { return };
        if self.connections.get(&old).is_some_and(|old| old.alive < old.suspected)
            && self.connections.get(&new).is_some_and(Connection::is_open)
        {
            self.close(old);
            self.settle(peer);
        }
    }

    /// A sign of life.
    pub(in super::super) fn reported(&mut self, number: usize, rtt: Duration) {
        let connection = self.connections.get_mut(&number).unwrap();
        (connection.alive, connection.rtt) = (connection.asked, rtt);
        let peer = connection.peer.filter(|peer| *peer != MYSELF);
        if let Some((_, awaited)) = &mut self.census {
            awaited.retain(|other| *other != number);
            if awaited.is_empty() {
                self.trim_at = None;
                self.trim();
            }
        }
        if let Some(peer) = peer {
            self.reinstate(peer, number);
            self.settle(peer);
        }
    }

    /// A retiring connection that has answered returns if it is preferred, or if no other one is open.
    fn reinstate(&mut self, peer: usize, number: usize) {
        let is_present = self.is_present(peer);
        let connection = self.connections.get_mut(&number).unwrap();
        if !connection.can_return() || (is_present && !connection.is_preferred) {
            return;
        }
        connection.reinstate();
        if !is_present {
            self.found(peer);
        }
    }

    /// The last open connection has ended. One that it has replaced returns, if that one has answered since.
    fn reinstate_standby(&mut self, peer: usize) {
        if let Some(connection) = self.connections.values_mut().rfind(|one| one.peer == Some(peer) && one.can_return())
        {
            connection.reinstate();
        }
    }

    pub(in super::super) fn closed(&mut self, number: usize, reason: Reason) {
        let connection = self.connections.remove(&number).unwrap();
        self.told.push(Told::Closed { connection: number, peer: connection.peer });
        let Some(peer) = connection.peer.filter(|peer| *peer != MYSELF) else { return };
        if let Some(attempt) = connection.attempt {
            let is_running = self.attempts(peer).iter().any(|running| running.number == attempt);
            if is_running && connection.created + crate::connection::SLEEP <= self.now {
                self.peers[peer].waits = 0;
            }
            self.attempt_failed(peer, attempt);
        }
        let penalty = match reason {
            Reason::Flood => 50,
            Reason::HandshakeTimeout => 5,
            _ => 0,
        };
        if reason == Reason::HandshakeTimeout {
            self.handshake_failed(peer);
        }
        if penalty > 0 && connection.phase != Phase::Upgrading {
            self.misbehaved(peer, penalty);
        }
        if connection.is_open() && !self.is_present(peer) {
            self.reinstate_standby(peer);
        }
        if let Some(since) = connection.since() {
            self.lost(peer, since, connection.is_open(), reason);
        }
        self.resume_deferred(peer);
        self.settle(peer);
    }

    fn handshake_failed(&mut self, peer: usize) {
        if !self.is_remembered(peer) {
            return;
        }
        self.peers[peer].failures += 1;
        if !matches!(self.peers[peer].dial_state, DialState::Cooldown(_)) {
            self.abort(peer);
            self.peers[peer].dial_state = DialState::Cooldown(self.now.saturating_add(self.config.cooldown));
            self.peers[peer].is_called_off = false;
        }
        self.drain(peer);
    }

    fn lost(&mut self, peer: usize, since: Instant, was_open: bool, reason: Reason) {
        if !self.is_remembered(peer) {
            return;
        }
        let is_graceful = matches!(reason, Reason::Eof | Reason::Local);
        let has_lasted = self.now.saturating_duration_since(since) >= self.config.backoff.reset_after;
        let is_first = was_open || (self.is_absent(peer) && !self.peers[peer].is_lost);
        let is_last = !self.is_present(peer) && is_first;
        let is_excused = is_graceful && self.peers[peer].intent != Some(Intent::Transient);
        if has_lasted || (is_last && is_excused) {
            (self.peers[peer].failures, self.peers[peer].waits) = (0, 0);
        }
        if !is_last {
            return;
        }
        self.peers[peer].is_lost = true;
        if matches!(self.peers[peer].dial_state, DialState::Idle) {
            self.peers[peer].failures += u32::from(!is_excused);
            if self.retries(peer) {
                self.wait(peer);
            }
        }
        self.give_up_if_exhausted(peer);
    }

    /// This node closes a connection.
    pub(super) fn close(&mut self, number: usize) {
        let connection = self.connections.get_mut(&number).unwrap();
        connection.is_retiring = false;
        connection.standby = None;
        if !matches!(connection.phase, Phase::Leaving { .. }) {
            connection.phase = Phase::Leaving { since: connection.since() };
        }
    }

    pub(super) fn drain(&mut self, peer: usize) {
        let is_of_peer = |connection: &Connection| connection.is_counted && connection.peer == Some(peer);
        let of_peer = self.connections.iter().filter(|(_, connection)| is_of_peer(connection));
        let of_peer: Vec<usize> = of_peer.map(|(number, _)| *number).collect();
        of_peer.into_iter().for_each(|number| self.close(number));
    }

    /// The open connections to a peer, the oldest first.
    fn open(&self, peer: usize) -> Vec<usize> {
        let mut open = vec![];
        for (number, connection) in &self.connections {
            if connection.peer == Some(peer)
                && let Phase::Open { since, .. } = connection.phase
            {
                open.push((since, *number));
            }
        }
        open.sort_unstable();
        open.into_iter().map(|(_, number)| number).collect()
    }

    fn decides(&self, peer: usize) -> bool {
        id_of(MYSELF) > id_of(peer)
    }

    fn settle(&mut self, peer: usize) {
        let open = self.open(peer);
        let [old, .., new] = open.as_slice() else {
            self.peers[peer].settling = None;
            return;
        };
        let (old, new) = (*old, *new);
        let is_alive = self.connections[&old].alive == self.connections[&old].asked;
        match self.peers[peer].settling {
            _ if self.decides(peer) && self.connections[&old].role == self.connections[&new].role => {
                self.keep_only(peer, new);
            }
            Some(Settling { asked: Some(asked), .. }) if self.decides(peer) && asked == old => {
                if is_alive {
                    let kept = self.better(peer, old, new);
                    self.keep_only(peer, kept);
                }
            }
            _ if self.decides(peer) => {
                let connection = self.connections.get_mut(&old).unwrap();
                connection.asked += 1;
                let timeout = (connection.rtt * 4).max(Duration::from_secs(1));
                let deadline = self.now.saturating_add(timeout);
                self.peers[peer].settling = Some(Settling { deadline, asked: Some(old) });
            }
            Some(_) => {}
            None => {
                let deadline = self.now.saturating_add(self.config.settle_timeout);
                self.peers[peer].settling = Some(Settling { deadline, asked: None });
            }
        }
    }

    pub(super) fn expire_settling(&mut self, peer: usize) {
        let Some(settling) = self.peers[peer].settling.filter(|settling| settling.deadline <= self.now) else { return };
        self.peers[peer].settling = None;
        let open = self.open(peer);
        let [old, .., new] = open.as_slice() else { return };
        let same = self.connections[old].role == self.connections[new].role;
        let kept = if settling.asked.is_some() || same { *new } else { self.better(peer, *new, *old) };
        if settling.asked == Some(*old) && self.better(peer, *old, *new) == *old {
            self.retire(*old, true);
        }
        self.keep_only(peer, kept);
    }

    /// The one that is ready if the other is not; else the one that the decider has dialed, if one is: else the second.
    fn better(&self, peer: usize, first: usize, second: usize) -> usize {
        let is_ready = |number: usize| matches!(self.connections[&number].phase, Phase::Open { is_ready: true, .. });
        let decider = if self.decides(peer) { Role::Dialer } else { Role::Listener };
        match (is_ready(first), is_ready(second)) {
            (true, false) => first,
            (false, true) => second,
            _ if self.connections[&first].role == decider => first,
            _ => second,
        }
    }

    fn keep_only(&mut self, peer: usize, kept: usize) {
        for number in self.open(peer).into_iter().filter(|number| *number != kept) {
            self.connections.get_mut(&number).unwrap().asked += 1;
            self.retire(number, false);
        }
        self.peers[peer].settling = None;
    }

    fn retire(&mut self, number: usize, is_preferred: bool) {
        let is_ready = matches!(self.connections[&number].phase, Phase::Open { is_ready: true, .. });
        self.close(number);

        let connection = self.connections.get_mut(&number).unwrap();
        connection.is_retiring = true;
        connection.standby = is_ready.then_some(connection.asked);
        connection.is_preferred = is_preferred;
    }

    /// Several connections are open, and nobody will do anything about it.
    pub(in super::super) fn is_unsettled(&self, peer: usize) -> bool {
        self.open(peer).len() > 1 && self.peers[peer].settling.is_none()
    }

    fn is_crowded(&self) -> bool {
        self.in_use() > self.config.high_watermark
    }

    fn in_use(&self) -> usize {
        self.connections.values().filter(|connection| connection.is_open() || connection.is_retiring).count()
    }

    pub(super) fn next_trim(&self) -> Option<Instant> {
        self.trim_at.filter(|at| self.is_crowded() && *at != Instant::NEVER)
    }

    /// A peer is wanted no more, perhaps.
    pub(super) fn trim_again(&mut self, peer: usize) {
        if self.of_peer(peer).next().is_some() {
            self.trim_at = None;
            self.trim();
        }
    }

    pub(super) fn trim(&mut self) {
        if !self.is_crowded() {
            (self.trim_at, self.census) = (None, None);
        } else if self.trim_at.is_none_or(|at| at <= self.now) && self.has_all_reports() {
            self.trim_now();
            let next = self.unwanted().into_iter().map(|(end, ..)| end).filter(|end| *end > self.now).min();
            self.trim_at = self.is_crowded().then_some(next.unwrap_or(Instant::NEVER));
        }
    }

    /// The connections that can go have a second to report their work.
    fn has_all_reports(&mut self) -> bool {
        let now = self.now;
        let old = self.unwanted().into_iter().filter(|(end, ..)| *end <= now).map(|(.., number)| number).collect();
        let (deadline, awaited) = self.census.take().unwrap_or((now.saturating_add(Duration::from_secs(1)), old));
        if awaited.is_empty() || deadline <= now {
            return true;
        }
        self.trim_at = Some(deadline);
        self.census = Some((deadline, awaited));
        false
    }

    /// Drains down to the low watermark: those that others have replaced first, then those that misbehave, and then the
    /// newest.
    fn trim_now(&mut self) {
        let in_use = self.in_use();
        let old = self.unwanted().into_iter().filter(|(end, ..)| *end <= self.now);
        let mut old: Vec<_> =
            old.map(|(end, is_open, is_liked, number)| (is_open, is_liked, Reverse(end), number)).collect();
        old.sort_unstable();
        for (.., number) in old.into_iter().take(in_use - self.config.low_watermark) {
            self.turn_away(number);
        }
    }

    /// The connections in use to peers that are not persistent: when their grace ends, whether no other has replaced
    /// it, whether the peer has behaved, and which one it is.
    fn unwanted(&self) -> Vec<(Instant, bool, bool, usize)> {
        let mut unwanted = vec![];
        for (number, connection) in &self.connections {
            let Some(since) = connection.since().filter(|_| connection.is_open() || connection.is_retiring) else {
                continue;
            };
            let grace = if connection.is_open() { self.config.trim_grace } else { Duration::ZERO };
            let known = &self.peers[connection.peer.unwrap()];
            if known.intent != Some(Intent::Persistent) {
                let is_liked = known.score < self.config.score.graylist;
                unwanted.push((since.saturating_add(grace), connection.is_open(), is_liked, *number));
            }
        }
        unwanted
    }
}

fn new(role: Role, host: u8) -> Connection {
    Connection {
        role,
        peer: None,
        is_counted: false,
        is_secured: false,
        is_admitted: false,
        is_deferred: false,
        attempt: None,
        remote: network_of(host),
        host,
        created: Instant::EPOCH,
        is_reserved: false,
        is_retiring: false,
        standby: None,
        is_preferred: false,
        phase: Phase::Upgrading,
        asked: 0,
        alive: 0,
        suspected: 0,
        rtt: Duration::ZERO,
    }
}
