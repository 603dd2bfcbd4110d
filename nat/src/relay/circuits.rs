//! The circuits of a client: those that it asks for, and those that its relays offer.
//!
//! Only a relay that the user has named is believed to have no limit, or to see the peer in this node's home. But any
//! relay that names no limit can replace a path that carried data, so that a peer's second relay takes over from its
//! first.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, VecDeque},
};

use septa_core::{
    Instant, Multiaddr, PeerId,
    machine::{Step, Violation, Wish},
    node::{AttemptId, Circuit, CircuitLimit, DialFailure, Dialed, MAX_PENDING_CIRCUITS, Scope},
};

use super::{
    ANSWER_TIMEOUT, ARRIVAL_TIMEOUT,
    known_relay::unreachable,
    reservations::Reservations,
    wire::{Answer, Hop, Peer, Status, Stop},
};
use crate::{
    config::{MAX_RELAYS, relay_at},
    context::{Context, PeerLink},
    event::{Event, RelayError},
    public::scope_of,
    streams::{End, Key, Kind},
};

/// Maximum number of [former peers](Circuits::former_peers); the oldest is forgotten. Stops short-lived peers from
/// using up memory.
const MAX_FORMER_PEERS: usize = 256;
/// Maximum number of offers that are being accepted, for a relay on the user's list. Its clients can come all at once.
const MAX_OWN_OFFERS: usize = 256;

/// A request for a circuit. The node bounds them, like all of its attempts.
#[derive(Debug)]
struct Request {
    relay: PeerId,
    relay_addr: Multiaddr,
    scope: Scope,
    target: PeerId,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// The next timeout begins it, when the connected peers are known.
    New,
    Dialing,
    Arriving {
        until: Instant,
    },
    Asking(Key),
    HandingOver(Key, Circuit),
}

#[derive(Debug)]
pub(crate) struct Circuits {
    allows_limited: bool,
    requests: BTreeMap<AttemptId, Request>,
    /// The offers that have been accepted and not yet handed over, at most [`MAX_OWN_OFFERS`].
    accepted: BTreeMap<Key, (PeerId, Circuit)>,
    /// The last [`MAX_RELAYS`] relays in addresses that the user has given.
    named: VecDeque<PeerId>,
    /// The last peers that have lost a connection which could carry data.
    former_peers: VecDeque<PeerId>,
}

impl Circuits {
    pub(crate) fn new(allows_limited: bool) -> Self {
        Self {
            allows_limited,
            requests: BTreeMap::new(),
            accepted: BTreeMap::new(),
            named: VecDeque::new(),
            former_peers: VecDeque::new(),
        }
    }

    pub(crate) fn dial(
        &mut self,
        cx: &mut Context,
        attempt: AttemptId,
        addr: &Multiaddr,
        route: (PeerId, Scope, bool),
    ) {
        let (target, scope, is_manual) = route;
        let Some((relay, relay_addr)) = relay_at(addr) else {
            let why = RelayError::Unreachable(Box::new(DialFailure::Unsupported));
            return cx.events.push_back(Event::DialFailed { attempt, why });
        };
        if is_manual {
            self.named.retain(|named| *named != relay);
            self.named.truncate(MAX_RELAYS.saturating_sub(1));
            self.named.push_front(relay);
        }
        self.requests.insert(attempt, Request { relay, relay_addr, scope, target, state: State::New });
    }

    pub(crate) fn cancel(&mut self, cx: &mut Context, attempt: AttemptId) {
        if let Some(key) = self.requests.remove(&attempt).and_then(|request| request.stream()) {
            cx.streams.reset(key);
        }
    }

    pub(crate) fn is_dialing(&self, attempt: AttemptId) -> bool {
        self.requests.contains_key(&attempt)
    }

    pub(crate) fn in_use(&self) -> impl Iterator<Item = PeerId> {
        self.requests.values().map(|request| request.relay)
    }

    pub(crate) fn handle_connected(&mut self, peer: &PeerId) {
        for request in self.requests.values_mut().filter(|request| request.relay == *peer && request.stream().is_none())
        {
            request.state = State::New;
        }
    }

    pub(crate) fn handle_disconnected(&mut self, peer: PeerId, link: &PeerLink) {
        if carries_data(link) {
            self.former_peers.retain(|former| *former != peer);
            self.former_peers.truncate(MAX_FORMER_PEERS.saturating_sub(1));
            self.former_peers.push_front(peer);
        }
    }

    pub(crate) fn handle_dialed(&mut self, cx: &mut Context, outcome: &Dialed) {
        self.requests.retain(|attempt, request| {
            if request.state != State::Dialing || request.relay_addr != outcome.addr {
                return true;
            }
            request.state = State::Arriving { until: cx.after(ARRIVAL_TIMEOUT) };
            if outcome.reached.is_empty() {
                cx.events.push_back(Event::DialFailed { attempt: *attempt, why: unreachable(outcome) });
            }
            !outcome.reached.is_empty()
        });
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let deadline = |request: &Request| match request.state {
            State::New => Some(Instant::EPOCH),
            State::Arriving { until } => Some(until),
            _ => None,
        };
        self.requests.values().filter_map(deadline).min()
    }

    pub(crate) fn handle_timeout(&mut self, cx: &mut Context) {
        self.requests.retain(|attempt, request| {
            match request.state {
                State::New if cx.direct(&request.relay).is_some() => {
                    // The relay waits for the target, so it needs longer than the target.
                    let timeout = ANSWER_TIMEOUT.saturating_add(ARRIVAL_TIMEOUT);
                    let message = Hop::Connect(request.target);
                    request.state =
                        State::Asking(cx.streams.ask(request.relay, Kind::Connect, timeout, message.encode()));
                }
                State::New => {
                    request.state = State::Dialing;
                    cx.commands.push_back(Wish::Dial { addr: request.relay_addr.clone(), scope: request.scope });
                }
                State::Arriving { until } if until <= cx.now => {
                    cx.events.push_back(Event::DialFailed { attempt: *attempt, why: RelayError::Lost });
                    return false;
                }
                _ => {}
            }
            true
        });
    }

    /// Handles a relay's answer to a request.
    pub(crate) fn handle_answer(
        &mut self,
        cx: &mut Context,
        reservations: &Reservations,
        (key, relay): (Key, PeerId),
        message: &[u8],
    ) -> Result<(), Violation> {
        let Some(attempt) = self.attempt_on(key) else { return Ok(()) };
        let Hop::Status(Answer { status, peer, limit, .. }) = Hop::decode(message)? else { return Err(Violation) };
        if status != Status::OK {
            self.requests.remove(&attempt);
            cx.streams.then(key, [Step::Close]);
            cx.events.push_back(Event::DialFailed { attempt, why: RelayError::Refused(status) });
            return Ok(());
        }

        let Some(target) = self.requests.get(&attempt).map(|request| request.target) else { return Ok(()) };
        let circuit = self.describe(cx, reservations, relay, target, limit, peer.as_ref());
        self.requests.entry(attempt).and_modify(|request| request.state = State::HandingOver(key, circuit));
        cx.streams.then(key, [Step::HandOver]);
        Ok(())
    }

    /// Handles a relay's offer of a circuit.
    pub(crate) fn handle_offer(
        &mut self,
        cx: &mut Context,
        reservations: &Reservations,
        (key, relay): (Key, PeerId),
        message: &[u8],
    ) {
        let is_reserved = reservations.limit_at(&relay).is_some() && cx.direct(&relay).is_some();
        let max_accepted = if reservations.is_listed(&relay) { MAX_OWN_OFFERS } else { MAX_PENDING_CIRCUITS };
        let refusal = match Stop::decode(message) {
            _ if !is_reserved || reservations.is_draining() => Status::PERMISSION_DENIED,
            _ if self.accepted.len() >= max_accepted => Status::RESOURCE_LIMIT_EXCEEDED,
            Ok(Stop::Connect(source, limit)) => {
                self.accepted
                    .insert(key, (source.id, self.describe(cx, reservations, relay, source.id, limit, Some(&source))));
                return cx.streams.then(key, [Step::Send(Stop::Status(Status::OK).encode()), Step::HandOver]);
            }
            Ok(Stop::Status(_)) => Status::UNEXPECTED_MESSAGE,
            Err(Violation) => Status::MALFORMED_MESSAGE,
        };
        cx.streams.answer(key, Stop::Status(refusal).encode());
    }

    /// Handles the end of a request or an offer. False if the stream is no longer known.
    pub(crate) fn handle_ended(&mut self, cx: &mut Context, key: Key, end: End) -> bool {
        if let (Some((source, circuit)), End::HandedOver(stream)) = (self.accepted.remove(&key), end) {
            cx.events.push_back(Event::Accepted { source, stream, circuit });
            return true;
        }
        let Some((attempt, request)) = self.attempt_on(key).and_then(|attempt| self.requests.remove_entry(&attempt))
        else {
            return false;
        };
        cx.events.push_back(match (request.state, end) {
            (State::HandingOver(_, circuit), End::HandedOver(stream)) => Event::Dialed { attempt, stream, circuit },
            _ => Event::DialFailed { attempt, why: RelayError::Failed(end.failure()) },
        });
        true
    }

    fn attempt_on(&self, key: Key) -> Option<AttemptId> {
        self.requests.iter().find(|(_, request)| request.stream() == Some(key)).map(|(attempt, _)| *attempt)
    }

    /// Decides how far a circuit is trusted. Only the user's relays are believed about the peer's network.
    ///
    /// Another relay is believed to have no limit if its circuit replaces a path that carried data. If that is false,
    /// the traffic is cut, as it would be without the circuit.
    fn describe(
        &self,
        cx: &Context,
        reservations: &Reservations,
        relay: PeerId,
        remote: PeerId,
        limit: Option<CircuitLimit>,
        peer: Option<&Peer>,
    ) -> Circuit {
        let is_trusted = reservations.is_listed(&relay) || self.named.contains(&relay);
        let is_replacement = cx.peers.get(&remote).is_some_and(carries_data) || self.former_peers.contains(&remote);
        // Older relays of rust-libp2p do not name the limit of a circuit.
        let presumed = (!is_trusted && !is_replacement).then(CircuitLimit::default);
        let limit = limit.or(reservations.limit_at(&relay).flatten()).or(presumed);

        let seen = peer.and_then(|peer| peer.addrs.first()).filter(|_| is_trusted);
        let scope = seen.and_then(|seen| scope_of_peer(cx, &relay, seen)).unwrap_or(Scope::Global);
        Circuit { relay, limit, is_restricted: limit.is_some() && !self.allows_limited, scope }
    }
}

fn carries_data(link: &PeerLink) -> bool {
    link.path.circuit().is_none_or(|circuit| !circuit.is_restricted)
}

/// The scope of a peer that `relay` sees at `seen`.
///
/// A peer's own claim to be in this node's network proves nothing: it learns the node's public IP in the punch.
fn scope_of_peer(cx: &Context, relay: &PeerId, seen: &Multiaddr) -> Option<Scope> {
    let link = cx.direct(relay)?;
    let seen = seen.socket()?.1;
    let shares_nat = link.observed().is_some_and(|own| own.ip() == seen.ip());
    let scope = scope_of(seen)?.max(scope_of(link.remote?.addr)?);
    Some(if shares_nat { scope.min(Scope::Network) } else { scope })
}

impl Request {
    fn stream(&self) -> Option<Key> {
        if let State::Asking(key) | State::HandingOver(key, _) = self.state { Some(key) } else { None }
    }
}
