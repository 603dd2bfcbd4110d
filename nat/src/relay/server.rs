//! The relay: grants reservations, and opens circuits to their holders. It never dials, and never relays over a relay.
//!
//! | state of a circuit | next state | when |
//! |---|---|---|
//! | offered to the target | confirmed to the source | the target has accepted, and its stream is handed over |
//! | confirmed | running | the source's stream is handed over |
//! | running | gone | the driver reports its end |
//!
//! Before it runs, the failure of either stream ends it.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use septa_core::{
    Instant, Multiaddr, PeerId, log,
    machine::{DialogueId, Step, Violation, Wish},
    metrics::{Metrics, Tally},
    node::Prefix,
};

use super::{
    ANSWER_TIMEOUT, Budget,
    wire::{self, Answer, Hop, Peer, Status, Stop},
};
use crate::{
    addresses::Addresses,
    config::RelayConfig,
    context::Context,
    event::{CircuitId, Event},
    public::{is_public, scope_of},
    streams::{End, Key, Kind},
};

/// How long the reservation of a peer that has disconnected can come back. A peer that moves to another connection
/// does not reserve again. Its place is free for others in the meantime.
pub(crate) const MOVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of circuits that a peer opens to a relay with a list, if it is not on it. Stops a stranger from taking
/// the places of a server's clients.
pub(crate) const MAX_STRANGER_CIRCUITS: usize = 16;

#[derive(Debug)]
struct Reservation {
    network: Option<Prefix>,
    expires: Instant,
    /// When the peer has disconnected, unless it is back.
    left: Option<Instant>,
}

#[derive(Debug)]
struct Circuit {
    source: PeerId,
    target: PeerId,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Offered { stop: Key },
    Confirmed { stop: DialogueId },
    Running,
}

#[derive(Debug)]
pub(crate) struct Server {
    config: RelayConfig,
    reservations: BTreeMap<PeerId, Reservation>,
    /// By the source's stream.
    circuits: BTreeMap<Key, Circuit>,
    reservation_outcomes: Tally,
    circuit_outcomes: Tally,
}

impl Server {
    pub(crate) fn new(config: RelayConfig) -> Self {
        Self {
            config,
            reservations: BTreeMap::new(),
            circuits: BTreeMap::new(),
            reservation_outcomes: Tally::default(),
            circuit_outcomes: Tally::default(),
        }
    }

    pub(crate) fn collect_metrics(&self, now: Instant, metrics: &mut Metrics) {
        let held = self.reservations.values().filter(|reservation| reservation.is_held(now)).count();
        metrics.add("septa_relay_reservations", "Reservations that this relay has granted and that last.", &[], held);
        metrics.add("septa_relay_circuits", "Circuits through this relay.", &[], self.circuits.len());
        for (outcome, count) in self.reservation_outcomes.with(&["ok", "denied", "full"]) {
            let help = "Requests for a reservation or its renewal.";
            metrics.add("septa_relay_reservations_total", help, &[("outcome", outcome)], count);
        }
        for (outcome, count) in self.circuit_outcomes.with(&["ok", "no_reservation", "full"]) {
            metrics.add("septa_relay_circuits_total", "Requests for a circuit.", &[("outcome", outcome)], count);
        }
    }

    /// The peers whose connections are in use.
    pub(crate) fn in_use(&self) -> impl Iterator<Item = PeerId> {
        let ends = self.circuits.values().flat_map(|circuit| [circuit.source, circuit.target]);
        self.reservations.keys().copied().chain(ends)
    }

    pub(crate) fn handle_connected(&mut self, cx: &Context, peer: &PeerId) {
        if let Some(reservation) = self.reservations.get_mut(peer).filter(|_| cx.direct(peer).is_some()) {
            reservation.left.take_if(|left| cx.now < left.saturating_add(MOVE_TIMEOUT));
        }
    }

    pub(crate) fn handle_disconnected(&mut self, cx: &Context, peer: &PeerId) {
        if let Some(reservation) = self.reservations.get_mut(peer) {
            reservation.left.get_or_insert(cx.now);
        }
    }

    pub(crate) fn handle_request(
        &mut self,
        cx: &mut Context,
        own: &Addresses,
        (key, peer): (Key, PeerId),
        message: &[u8],
    ) {
        let answer = match Hop::decode(message) {
            _ if cx.direct(&peer).is_none() => Status::PERMISSION_DENIED.into(),
            Ok(Hop::Reserve) => self.reserve(cx, own, peer).unwrap_or_else(|refusal| {
                self.reservation_outcomes.count(label(refusal));
                log!(DEBUG, "reservation refused", peer = peer, reason = label(refusal));
                refusal.into()
            }),
            Ok(Hop::Connect(target)) => match self.connect(cx, key, peer, target) {
                Ok(()) => return,
                Err(refusal) => self.refuse_circuit(peer, target, refusal),
            },
            Ok(Hop::Status(_)) => Status::UNEXPECTED_MESSAGE.into(),
            Err(Violation) => Status::MALFORMED_MESSAGE.into(),
        };
        cx.streams.answer(key, Hop::Status(answer).encode());
    }

    fn refuse_circuit(&mut self, source: PeerId, target: PeerId, refusal: Status) -> Answer {
        self.circuit_outcomes.count(label(refusal));
        log!(DEBUG, "circuit refused", source = source, destination = target, reason = label(refusal));
        refusal.into()
    }

    fn reserve(&mut self, cx: &Context, own: &Addresses, peer: PeerId) -> Result<Answer, Status> {
        let config = &self.config;
        let link = cx.direct(&peer);
        if config.allow.as_ref().is_some_and(|allowed| !allowed.contains(&peer)) {
            return Err(Status::PERMISSION_DENIED);
        }

        let network = link.and_then(|link| link.remote).map(|remote| Prefix::host(remote.ip()));
        let is_full = |reservations: &BTreeMap<PeerId, Reservation>| {
            let others = || reservations.iter().filter(|(holder, _)| **holder != peer);
            let neighbours = others().filter(|(_, other)| other.network == network).count();
            let is_crowded = config.allow.is_none() && neighbours >= config.max_reservations_per_ip;
            others().count() >= config.max_reservations || is_crowded
        };
        if is_full(&self.reservations) {
            self.reservations.retain(|_, reservation| reservation.is_held(cx.now));
        }

        if is_full(&self.reservations) {
            return Err(Status::RESERVATION_REFUSED);
        }

        let reservation = Reservation { network, expires: cx.after(config.reservation_duration), left: None };
        self.reservation_outcomes.count("ok");
        if self.reservations.insert(peer, reservation).is_none() {
            log!(DEBUG, "reservation granted", peer = peer);
        }

        // rust-libp2p refuses a reservation without an address.
        let (mut addrs, _) = own.public();
        if addrs.is_empty()
            && let Some(local) = link.and_then(|link| link.dialable_local())
        {
            let others = own.own().into_iter().filter(|it| it.ip() == local.ip() && it.transport != local.transport);
            addrs.push(local.to_multiaddr());
            addrs.extend(others.map(|other| other.to_multiaddr()));
        }

        let addrs = addrs.iter().filter_map(|addr| addr.with_peer(cx.local).ok()).take(wire::MAX_ADDRS).collect();
        let expire = cx.unix_time().saturating_add(config.reservation_duration).as_secs();
        Ok(Answer {
            reservation: Some(wire::Reservation { expire, addrs }),
            limit: config.limit(),
            ..Status::OK.into()
        })
    }

    fn connect(&mut self, cx: &mut Context, hop: Key, source: PeerId, target: PeerId) -> Result<(), Status> {
        let is_reserved = self.reservations.get(&target).is_some_and(|reservation| reservation.is_held(cx.now));
        if !is_reserved || cx.direct(&target).is_none() {
            return Err(Status::NO_RESERVATION);
        }
        let is_busy = |peer: PeerId| {
            let is_stranger = self.config.allow.as_ref().is_some_and(|allowed| !allowed.contains(&peer));
            let max =
                self.config.max_circuits_per_peer.min(if is_stranger { MAX_STRANGER_CIRCUITS } else { usize::MAX });
            self.circuits.values().filter(|circuit| circuit.source == peer || circuit.target == peer).count() >= max
        };
        if self.circuits.len() >= self.config.max_circuits || is_busy(source) || is_busy(target) {
            return Err(Status::RESOURCE_LIMIT_EXCEEDED);
        }
        let offer = Stop::Connect(Peer { id: source, addrs: if_near(cx, &source, &target) }, self.config.limit());
        let stop = cx.streams.ask(target, Kind::ServeStop, ANSWER_TIMEOUT, offer.encode());
        self.circuits.insert(hop, Circuit { source, target, state: State::Offered { stop } });
        Ok(())
    }

    /// Handles a target's answer to an offer.
    pub(crate) fn handle_answer(
        cx: &mut Context,
        (stop, target): (Key, PeerId),
        message: &[u8],
    ) -> Result<(), Violation> {
        let Stop::Status(status) = Stop::decode(message)? else { return Err(Violation) };
        if status == Status::PERMISSION_DENIED {
            // This process is shutting down or has not reserved. Another one with its key may wait for the next circuit.
            cx.commands.push_back(Wish::SwitchConnection(target));
        }
        cx.streams.then(stop, [if status == Status::OK { Step::HandOver } else { Step::Close }]);
        Ok(())
    }

    /// Handles the end of a target's stream. False if its circuit is gone.
    pub(crate) fn handle_stop_ended(&mut self, cx: &mut Context, stop: Key, end: End) -> bool {
        let offered = self.circuits.iter_mut().find(|(_, circuit)| circuit.state == State::Offered { stop });
        let Some((&hop, circuit)) = offered else { return false };
        if let End::HandedOver(stop) = end {
            circuit.state = State::Confirmed { stop };
            let addrs = if_near(cx, &circuit.target, &circuit.source);
            let peer = (!addrs.is_empty()).then_some(Peer { id: circuit.target, addrs });
            let answer = Hop::Status(Answer { peer, limit: self.config.limit(), ..Status::OK.into() });
            cx.streams.then(hop, [Step::Send(answer.encode()), Step::HandOver]);
        } else {
            let source = circuit.source;
            let target = circuit.target;
            self.circuits.remove(&hop);
            cx.streams
                .answer(hop, Hop::Status(self.refuse_circuit(source, target, Status::CONNECTION_FAILED)).encode());
        }
        true
    }

    pub(crate) fn handle_hop_ended(&mut self, cx: &mut Context, hop: Key, end: End) {
        let Some(mut circuit) = self.circuits.remove(&hop) else { return };
        match (circuit.state, end) {
            (State::Confirmed { stop }, End::HandedOver(source)) => {
                circuit.state = State::Running;
                self.circuit_outcomes.count("ok");
                log!(DEBUG, "circuit opened", source = circuit.source, destination = circuit.target);
                self.circuits.insert(hop, circuit);
                let duration = self.config.circuit_duration;
                cx.events.push_back(Event::Splice {
                    id: CircuitId(hop),
                    streams: [source, stop],
                    budget: Budget(self.config.circuit_bytes),
                    deadline: duration.map_or(Instant::NEVER, |duration| cx.after(duration)),
                });
            }
            (State::Confirmed { stop }, _) => cx.events.push_back(Event::Discard(stop)),
            (State::Offered { stop }, _) => cx.streams.reset(stop),
            (State::Running, _) => {}
        }
    }

    pub(crate) fn handle_spliced(&mut self, CircuitId(hop): CircuitId) {
        if let Some(circuit) = self.circuits.remove(&hop) {
            log!(DEBUG, "circuit closed", source = circuit.source, destination = circuit.target);
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.reservations.values().map(Reservation::end).min()
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        self.reservations.retain(|peer, reservation| {
            if reservation.end() <= now {
                log!(DEBUG, "reservation ended", peer = peer);
            }
            now < reservation.end()
        });
    }
}

impl Reservation {
    fn is_held(&self, now: Instant) -> bool {
        self.left.is_none() && now < self.expires
    }

    fn end(&self) -> Instant {
        self.left.map_or(self.expires, |left| self.expires.min(left.saturating_add(MOVE_TIMEOUT)))
    }
}

fn label(refusal: Status) -> &'static str {
    match refusal {
        Status::PERMISSION_DENIED => "denied",
        Status::NO_RESERVATION => "no_reservation",
        Status::CONNECTION_FAILED => "unreachable",
        _ => "full",
    }
}

/// The address of `peer`, if it is behind the same NAT as `other`, or both are in private networks.
///
/// Two hosts in one home cannot meet at their public address, and dial private ones only on this evidence.
fn if_near(cx: &Context, peer: &PeerId, other: &PeerId) -> Vec<Multiaddr> {
    // The IP of a web page or a proxy is no evidence.
    let remote = |peer| cx.direct(peer).and_then(|link| link.remote.filter(|at| scope_of(at.addr) == Some(link.scope)));
    let both = remote(peer).zip(remote(other));
    let near = both.filter(|(one, other)| one.ip() == other.ip() || !(is_public(one.ip()) || is_public(other.ip())));
    // Only the IP matters, and a peer without QUIC reads no other form.
    near.map(|(addr, _)| Multiaddr::from_socket_addr(addr.addr)).into_iter().collect()
}
