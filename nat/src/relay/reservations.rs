//! The reservations of a client.

use alloc::vec::Vec;
use core::time::Duration;

use septa_core::{
    Instant, Multiaddr, PeerId, Role,
    machine::{Step, Violation},
    node::{CircuitLimit, Dialed},
};

use super::{
    RESERVATIONS,
    circuits::Circuits,
    known_relay::{REDIAL, Relay, Reservation, State, TERM},
    wire::{Answer, Hop, Status},
};
use crate::{
    addresses::Addresses,
    config::relay_at,
    context::{Context, PeerLink},
    event::{Event, RelayError},
    public::is_public,
    streams::{End, Key},
};

/// Maximum number of connected peers that are remembered as possible relays.
///
/// Only a failing relay gives way, so strangers cannot displace those that work.
const MAX_FOUND: usize = 8;

/// The relays of the user's list in its order, then those found among the peers.
#[derive(Debug)]
pub(crate) struct Reservations {
    relays: Vec<Relay>,
    finds_relays: bool,
    /// Whether a connected relay may be missing from the table, for lack of room or of need.
    has_skipped: bool,
    is_draining: bool,
}

impl Reservations {
    pub(crate) fn new(listed: Option<&[Multiaddr]>, local: PeerId) -> Self {
        let mut relays: Vec<Relay> = Vec::new();
        // A fleet often shares one list, which then names the relays themselves.
        for (id, addr) in listed.unwrap_or_default().iter().filter_map(relay_at).filter(|(id, _)| *id != local) {
            match relays.iter_mut().find(|relay| relay.id == id) {
                Some(relay) => relay.addrs.push(addr),
                None => relays.push(Relay::new(id, addr, true)),
            }
        }
        Self { relays, finds_relays: listed.is_some(), has_skipped: false, is_draining: false }
    }

    /// Stops reserving, and reporting relays. A new connection would displace that of the node's next process.
    pub(crate) fn drain(&mut self) {
        self.is_draining = true;
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining
    }

    /// The circuit addresses of the node, without its id.
    pub(crate) fn circuits(&self) -> impl Iterator<Item = Multiaddr> {
        self.relays.iter().flat_map(|relay| &relay.reservation).flat_map(|reservation| reservation.circuits.clone())
    }

    /// The relays whose connections are in use.
    pub(crate) fn in_use(&self) -> impl Iterator<Item = PeerId> {
        self.relays.iter().filter(|relay| relay.is_active()).map(|relay| relay.id)
    }

    pub(crate) fn is_listed(&self, id: &PeerId) -> bool {
        self.relays.iter().any(|relay| relay.id == *id && relay.is_listed)
    }

    /// The limit that a relay has named, if it can offer circuits. An offer can overtake the answer to a request.
    pub(crate) fn limit_at(&self, id: &PeerId) -> Option<Option<CircuitLimit>> {
        let relay = self.relays.iter().find(|relay| relay.id == *id && relay.is_active())?;
        Some(relay.reservation.as_ref().and_then(|reservation| reservation.limit))
    }

    /// Whether a first attempt is still running.
    pub(crate) fn is_beginning(&self) -> bool {
        self.wanted().any(|relay| relay.reservation.is_none() && relay.error.is_none())
    }

    pub(crate) fn errors(&self) -> impl Iterator<Item = (PeerId, &RelayError)> {
        self.relays.iter().filter(|relay| relay.is_listed).filter_map(|relay| Some((relay.id, relay.problem()?)))
    }

    /// The relays to try: each until enough of those before it, or on the list, work or are being tried first.
    fn wanted(&self) -> impl Iterator<Item = &Relay> {
        let is_hopeful = |relay: &&Relay| relay.problem().is_none();
        let listed = self.relays.iter().filter(|relay| relay.is_listed && relay.reservation.is_some()).count();
        self.relays.iter().enumerate().filter_map(move |(index, relay)| {
            let before = self.relays.iter().take(index).filter(is_hopeful).count();
            let is_held = relay.is_listed && relay.reservation.is_some();
            let is_needed = is_held || before.max(listed) < RESERVATIONS;
            (is_needed && !self.is_draining).then_some(relay)
        })
    }

    /// Handles a peer that has connected or identified itself.
    pub(crate) fn handle_link(&mut self, cx: &Context, peer: PeerId, is_new: bool, needs_relays: bool) {
        let Some(link) = cx.direct(&peer) else { return };
        if let Some(relay) = self.relays.iter_mut().find(|relay| relay.id == peer) {
            if is_new && !matches!(relay.state, State::Asking(_)) {
                relay.state = State::Waiting { until: cx.now };
                relay.refusals = 0;
            }
            return;
        }

        let Some(relay) = found_relay(peer, link).filter(|_| self.finds_relays) else { return };
        if needs_relays && !self.has_room() {
            self.evict_failed();
        }
        if needs_relays && self.has_room() {
            self.relays.push(relay);
        } else {
            self.has_skipped = true;
        }
    }

    fn has_room(&self) -> bool {
        self.relays.iter().filter(|relay| !relay.is_listed).count() < MAX_FOUND
    }

    fn evict_failed(&mut self) {
        let has_failed = |relay: &Relay| !relay.is_listed && !relay.is_active() && relay.problem().is_some();
        if let Some(index) = self.relays.iter().position(has_failed) {
            self.relays.remove(index);
            self.has_skipped = true;
        }
    }

    /// Adds the skipped relays once there is room and need, because they may never identify themselves again.
    pub(crate) fn add_skipped(&mut self, cx: &Context, own: &Addresses) {
        if !(self.has_skipped && self.has_room() && own.needs_relays()) {
            return;
        }

        for relay in cx.peers.iter().filter_map(|(peer, link)| found_relay(*peer, link)) {
            if !self.has_room() {
                return;
            }
            if self.relays.iter().all(|known| known.id != relay.id) {
                self.relays.push(relay);
            }
        }
        self.has_skipped = false;
    }

    pub(crate) fn handle_disconnected(&mut self, cx: &mut Context, peer: &PeerId) {
        if let Some(relay) = self.relays.iter_mut().find(|relay| relay.id == *peer && relay.is_active()) {
            relay.give_up(cx);
            relay.fail(cx, RelayError::Lost);
        } else if let Some(relay) = self.relays.iter_mut().find(|relay| relay.id == *peer) {
            // The long pause after a refusal must not delay the return to a relay that restarts with other settings.
            relay.state = State::Waiting { until: cx.after(REDIAL.max) };
        }
        self.relays.retain(|relay| relay.is_listed || relay.id != *peer);
    }

    pub(crate) fn handle_dialed(&mut self, cx: &mut Context, outcome: &Dialed) {
        if let Some(relay) = self.relays.iter_mut().find(|relay| relay.is_dialing(&outcome.addr)) {
            relay.handle_dialed(cx, outcome);
        }
    }

    pub(crate) fn handle_message(&mut self, cx: &mut Context, key: Key, message: &[u8]) -> Result<(), Violation> {
        let Some(relay) = self.relays.iter_mut().find(|relay| relay.state == State::Asking(key)) else { return Ok(()) };
        let Hop::Status(Answer { status, reservation, limit, .. }) = Hop::decode(message)? else {
            return Err(Violation);
        };

        relay.prefer_addr_in_use(cx);
        cx.streams.then(key, [Step::Close]);
        if status != Status::OK {
            relay.fail(cx, RelayError::Refused(status));
            return Ok(());
        }

        let reservation = reservation.ok_or(Violation)?;
        let term = Duration::from_secs(reservation.expire).saturating_sub(cx.unix_time()).clamp(TERM.0, TERM.1);
        let circuits = relay.circuits(&reservation.addrs);
        if relay.reservation.replace(Reservation { circuits, limit, expires: cx.after(term) }).is_none() {
            relay.granted = cx.now;
        }
        relay.state = State::Waiting { until: cx.after(term.checked_div(4).unwrap_or_default().saturating_mul(3)) };
        relay.error = None;
        Ok(())
    }

    pub(crate) fn handle_ended(&mut self, cx: &mut Context, key: Key, end: End) {
        if let Some(relay) = self.relays.iter_mut().find(|relay| relay.state == State::Asking(key)) {
            relay.fail(cx, RelayError::Failed(end.failure()));
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let due = self.wanted().filter_map(Relay::due);
        due.chain(self.relays.iter().flat_map(|relay| &relay.reservation).map(|reservation| reservation.expires)).min()
    }

    pub(crate) fn handle_timeout(&mut self, cx: &mut Context) {
        for relay in &mut self.relays {
            relay.reservation.take_if(|reservation| reservation.expires <= cx.now);
        }
        let wanted: Vec<PeerId> = self.wanted().map(|relay| relay.id).collect();
        for relay in self.relays.iter_mut().filter(|relay| wanted.contains(&relay.id)) {
            if relay.due().is_some_and(|at| at <= cx.now) {
                relay.begin(cx);
            }
        }
    }

    /// Dials listed relays again whose observation is useless for punches, unless a circuit is being set up there.
    pub(crate) fn redial_misobserved(&mut self, cx: &mut Context, own: &Addresses, circuits: &Circuits) {
        if self.is_draining {
            return;
        }
        for relay in self.relays.iter_mut().filter(|relay| relay.is_listed && relay.is_active()) {
            if circuits.in_use().all(|busy| busy != relay.id) {
                relay.redial_if_misobserved(cx, own);
            }
        }
    }

    /// Returns a change of a listed relay that the application does not know yet.
    pub(crate) fn poll_event(&mut self) -> Option<Event> {
        if self.is_draining {
            return None;
        }
        let relay =
            self.relays.iter_mut().find(|relay| relay.is_listed && relay.is_reported != relay.problem().is_some())?;
        relay.is_reported = relay.problem().is_some();
        Some(
            relay
                .problem()
                .cloned()
                .map_or(Event::RelayRecovered(relay.id), |error| Event::RelayFailing(relay.id, error)),
        )
    }
}

/// The entry for a peer that can serve as a relay.
fn found_relay(peer: PeerId, link: &PeerLink) -> Option<Relay> {
    if !link.claims.as_ref()?.is_relay {
        return None;
    }
    // Only an address that this node has dialed is known to work.
    let remote = link.dialable_remote().filter(|remote| link.role == Role::Dialer && is_public(remote.ip()))?;
    Some(Relay::new(peer, remote.to_multiaddr().with_peer(peer).ok()?, false))
}
