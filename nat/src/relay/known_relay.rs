//! One relay that a client knows, and its reservation there.
//!
//! | state of a relay | next state | when |
//! |---|---|---|
//! | waiting | dialing, or asking if it is connected | its time has come, and a reservation is missing or due |
//! | dialing | waiting | the dial has ended, or the relay has arrived |
//! | asking | waiting | the answer has arrived, or the request has failed |
//!
//! A reservation stands through all of them, until it is renewed, expires or loses its connection.

use alloc::{boxed::Box, vec::Vec};
use core::time::Duration;

use septa_core::{
    Instant, Multiaddr, PeerId, Role,
    machine::Wish,
    node::{Backoff, CircuitLimit, DialFailure, Dialed, Scope, leading_ip},
};

use super::{ANSWER_TIMEOUT, ARRIVAL_TIMEOUT, wire::Hop};
use crate::{
    addresses::Addresses,
    context::Context,
    event::RelayError,
    public::is_public,
    socket::Socket,
    streams::{Key, Kind},
};

/// The term of a reservation is the difference of two clocks, either of which can be wrong. The lower bound stops a
/// relay from causing a flood of renewals; the upper one is the usual term.
pub(super) const TERM: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(3600));
/// Short, so that a node is reachable soon after its relay is back.
pub(super) const REDIAL: Backoff =
    Backoff { initial: Duration::from_millis(250), max: Duration::from_secs(4), reset_after: TERM.0 };
/// For a relay that is connected, but does not grant a reservation.
const REASK: Backoff = Backoff { initial: Duration::from_secs(1), max: TERM.0, reset_after: TERM.0 };
/// Maximum number of addresses that are announced for one reservation. Stops a relay from filling identify messages.
const MAX_CIRCUIT_ADDRS: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    Waiting { until: Instant },
    Dialing,
    Asking(Key),
}

#[derive(Debug)]
pub(super) struct Reservation {
    pub(super) circuits: Vec<Multiaddr>,
    pub(super) limit: Option<CircuitLimit>,
    pub(super) expires: Instant,
}

#[derive(Debug)]
pub(super) struct Relay {
    pub(super) id: PeerId,
    /// Not empty. The first is dialed first; a failed dial rotates them.
    pub(super) addrs: Vec<Multiaddr>,
    pub(super) is_listed: bool,
    pub(super) state: State,
    /// Whether the relay has been reached, and the wait is for its arrival.
    pub(super) is_arriving: bool,
    pub(super) reservation: Option<Reservation>,
    /// When the last reservation was granted.
    pub(super) granted: Instant,
    failures: u32,
    /// Failed requests on the current connection.
    pub(super) refusals: u32,
    /// Why the last attempt has failed, if it has.
    pub(super) error: Option<RelayError>,
    /// Whether the application knows the relay as failing.
    pub(super) is_reported: bool,
    /// The listener for which it was last dialed again. Stops a loop if dials cannot use that one.
    redialed_for: Option<Socket>,
}

impl Relay {
    pub(super) fn new(id: PeerId, addr: Multiaddr, is_listed: bool) -> Self {
        Self {
            id,
            addrs: [addr].into(),
            is_listed,
            state: State::Waiting { until: Instant::EPOCH },
            is_arriving: false,
            reservation: None,
            granted: Instant::NEVER,
            failures: 0,
            refusals: 0,
            error: None,
            is_reported: false,
            redialed_for: None,
        }
    }

    /// Why there is no reservation.
    pub(super) fn problem(&self) -> Option<&RelayError> {
        self.error.as_ref().filter(|_| self.reservation.is_none())
    }

    pub(super) fn is_active(&self) -> bool {
        self.reservation.is_some() || !matches!(self.state, State::Waiting { .. })
    }

    pub(super) fn begin(&mut self, cx: &mut Context) {
        let has_not_arrived = core::mem::take(&mut self.is_arriving);
        if cx.direct(&self.id).is_some() {
            self.state = State::Asking(cx.streams.ask(self.id, Kind::Reserve, ANSWER_TIMEOUT, Hop::Reserve.encode()));
        } else if has_not_arrived {
            self.fail(cx, RelayError::Lost);
        } else if let Some((first, others)) = self.addrs.split_first() {
            // The relay is pinned, so the node falls back to every address that it knows.
            for addr in others {
                cx.commands.push_back(Wish::Learn { peer: self.id, addr: addr.clone(), source: None });
            }
            cx.commands.push_back(Wish::Dial { addr: first.clone(), scope: Scope::Machine });
            self.state = State::Dialing;
        }
    }

    /// When the next step is due.
    pub(super) fn due(&self) -> Option<Instant> {
        match self.state {
            State::Waiting { until } => Some(until),
            State::Dialing | State::Asking(_) => None,
        }
    }

    pub(super) fn is_dialing(&self, addr: &Multiaddr) -> bool {
        self.state == State::Dialing && self.addrs.first() == Some(addr)
    }

    pub(super) fn handle_dialed(&mut self, cx: &mut Context, outcome: &Dialed) {
        if !outcome.reached.is_empty() {
            self.state = State::Waiting { until: cx.after(ARRIVAL_TIMEOUT) };
            self.is_arriving = true;
        } else {
            self.addrs.rotate_left(1);
            self.fail(cx, unreachable(outcome));
        }
    }

    /// Replaces a connection on which the relay does not report the public port of the QUIC listener.
    ///
    /// It was dialed before the node listened, or a router has restarted. Open circuits are not cut for that.
    pub(super) fn redial_if_misobserved(&mut self, cx: &mut Context, own: &Addresses) {
        let Some(link) = cx.direct(&self.id).filter(|link| link.role == Role::Dialer) else { return };
        let listener =
            link.local.and_then(|local| own.unused_listener(local)).filter(|it| Some(*it) != self.redialed_for);
        if listener.is_none() && !link.has_spoiled_punch {
            return;
        }
        if cx.peers.values().filter_map(|link| link.path.circuit()).any(|circuit| circuit.relay == self.id) {
            return;
        }

        self.give_up(cx);
        self.redialed_for = listener.or(self.redialed_for);
        self.state = State::Waiting { until: cx.after(ARRIVAL_TIMEOUT) };
        cx.commands.push_back(Wish::Reconnect(self.id));
    }

    pub(super) fn give_up(&mut self, cx: &mut Context) {
        if let State::Asking(key) = self.state {
            cx.streams.reset(key);
        }
        if self.reservation.take().is_some() && cx.now.saturating_duration_since(self.granted) >= REDIAL.reset_after {
            self.failures = 0;
        }
    }

    /// Schedules the next attempt. A reservation whose renewal has failed stands until it expires.
    pub(super) fn fail(&mut self, cx: &mut Context, error: RelayError) {
        let (backoff, count) =
            if cx.direct(&self.id).is_some() { (REASK, &mut self.refusals) } else { (REDIAL, &mut self.failures) };
        let delay = backoff.delay(*count, cx.rng.next_u64());
        self.state = State::Waiting { until: cx.after(delay) };
        *count = count.saturating_add(1);
        self.error = Some(error);
    }

    /// Moves the address that has worked to the front. For a name, only its transport is known.
    pub(super) fn prefer_addr_in_use(&mut self, cx: &Context) {
        let Some(remote) = cx.direct(&self.id).and_then(|link| link.dialable_remote()) else { return };
        let in_use = Some((remote.transport, remote.addr));
        self.addrs.sort_by_key(|addr| (addr.socket() != in_use, addr.transport() != Some(remote.transport)));
    }

    /// The circuits to announce: through the given addresses, and through the public ones that the relay has named.
    pub(super) fn circuits(&self, named: &[Multiaddr]) -> Vec<Multiaddr> {
        let is_private = |addr: &Multiaddr| addr.socket().is_some_and(|(_, addr)| !is_public(addr.ip()));
        let for_pages = |addr: &&Multiaddr| addr.location().is_some_and(|it| it.transport.is_websocket());
        let websocket = named.iter().filter(for_pages).filter(|it| !is_private(it)).max_by_key(|it| it.transport());
        let first = self.addrs.first();
        // The private end of a WebSocket can be meant only for a proxy, and older relays name it as plain TCP.
        let first_ip = first.filter(|addr| !for_pages(addr)).and_then(leading_ip);
        let is_usable =
            |addr: &&Multiaddr| addr.socket().is_some() && (!is_private(addr) || leading_ip(addr) == first_ip);
        let mut others: Vec<Multiaddr> = self.addrs.iter().skip(1).cloned().collect();
        others.extend(named.iter().filter(is_usable).filter_map(|addr| addr.with_peer(self.id).ok()));
        // Not every peer has QUIC.
        others.sort_by_key(Multiaddr::transport);

        // A peer's network can block either transport.
        let fallback = others.iter().find(|addr| addr.transport() != first.and_then(Multiaddr::transport));
        let mut addrs: Vec<Multiaddr> = first.into_iter().chain(fallback).cloned().collect();
        for addr in others {
            if addrs.len() < MAX_CIRCUIT_ADDRS && !addrs.contains(&addr) {
                addrs.push(addr);
            }
        }
        // One more, because a web page can use no other.
        let websocket = websocket.and_then(|addr| addr.with_peer(self.id).ok()).filter(|addr| !addrs.contains(addr));
        addrs.extend(websocket);
        addrs.sort_by_key(is_private);
        addrs.iter().filter_map(Multiaddr::to_circuit).collect()
    }
}

/// The error for a failed dial of a relay.
pub(super) fn unreachable(outcome: &Dialed) -> RelayError {
    RelayError::Unreachable(Box::new(outcome.failed.first().map_or(DialFailure::Other, |failed| failed.why.clone())))
}
