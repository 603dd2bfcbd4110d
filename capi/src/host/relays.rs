//! Relays and hole punching. A host runs them only once its program has named a relay.

use std::collections::BTreeSet;

use septa_core::{
    ConnectionId, Multiaddr, PeerId, Role, host,
    node::{self, PeerState},
};
use septa_nat::{Config, Nat};

use super::{HAS_MACHINES, Host, Running, machines::Phase, platform::is_reachable};
use crate::{ErrorKind, Event, Output, Result, address::parse_list};

/// The state of NAT traversal.
pub(super) struct Relays {
    pub(super) nat: host::Running<Nat>,
    /// The result of [`Host::relay_addresses`] at the latest [`Output::Reserved`]; `None` while it is blocked.
    reported: Option<Vec<Multiaddr>>,
    /// The open circuits that carry no streams of the program, which is not told of them. The node's limits bound them.
    restricted: BTreeSet<ConnectionId>,
    /// The peers of those whose outcome is not reported yet.
    punching: BTreeSet<PeerId>,
    /// The peers whose dial the program waits for. A circuit that such a peer opens ends the dial.
    pub(super) dialing: BTreeSet<PeerId>,
}

impl Host {
    /// Sets the relays at which the host holds reservations, before the start.
    pub fn relays(&mut self, addresses: impl IntoIterator<Item: AsRef<str>>) -> Result<()> {
        self.check_not_started()?;
        let config = Config { relays: Some(parse_list(addresses)?), ..self.settings.nat.clone() };
        config.validate().map_err(|error| ErrorKind::Invalid.because(error))?;
        #[cfg(target_os = "unknown")]
        config.relays.iter().flatten().try_for_each(super::page::check_reachable)?;
        self.settings.nat = config;
        Ok(())
    }

    /// Returns the host's addresses through its relays. If this is blocked, [`Output::Reserved`] follows.
    pub fn relay_addresses(&mut self) -> Result<Vec<Multiaddr>> {
        let running = self.running()?;
        let nat = running.relays.as_ref().map(|relays| &running.core[relays.nat]);
        let addresses = nat.map_or(Some(Vec::new()), reserved).ok_or(ErrorKind::Blocked)?;
        if !addresses.is_empty() {
            return Ok(addresses);
        }
        let errors = nat.into_iter().flat_map(Nat::relay_errors);
        let causes: Vec<_> = errors.map(|(relay, error)| format!("{relay}: {error}")).collect();
        let causes = if causes.is_empty() { "none is named".to_owned() } else { causes.join("; ") };
        Err(ErrorKind::NotConnected.because(format_args!("no relay holds a reservation: {causes}")))
    }
}

impl Running {
    /// Starts NAT traversal unless it runs.
    pub(super) fn start_nat(&mut self) -> Result<()> {
        if self.relays.is_some() {
            return Ok(());
        }
        if !HAS_MACHINES {
            return Err(ErrorKind::State.because("the small build cannot use relays"));
        }
        self.check_not_stopping()?;
        let (local, seed) = (self.identity.peer_id(), self.seed.child("nat"));
        let nat = Nat::new(self.nat.clone(), local, seed, self.now, self.unix_time())
            .map_err(|error| ErrorKind::Invalid.because(error))?;
        // The node keeps only those relays through which it can dial.
        self.core.node_mut().set_dialable(is_reachable);
        let nat = nat.run_on(&mut self.core, self.now)?;
        // A loop that does not ask for the ports dials as if they were not shared.
        self.core.share_ports();
        let reported = self.nat.relays.is_none().then(Vec::new);
        let (restricted, punching, dialing) = Default::default();
        self.relays = Some(Relays { nat, reported, restricted, punching, dialing });
        Ok(())
    }

    /// Reports a change of the reservations.
    #[inline]
    pub(super) fn poll_reservations(&mut self) -> Option<Output> {
        let relays =
            self.relays.as_mut().filter(|_| self.nat.relays.is_some() && matches!(self.phase, Phase::Running))?;
        let current = reserved(&self.core[relays.nat]).filter(|current| Some(current) != relays.reported.as_ref())?;
        relays.reported = Some(current);
        Some(Output::Reserved)
    }

    /// Whether a connection is a circuit that carries no streams of the program.
    pub(super) fn is_restricted(&self, connection: ConnectionId) -> bool {
        let path = self.core.node().path(connection);
        path.is_some_and(|path| path.circuit().is_some_and(|circuit| circuit.is_restricted))
    }

    /// Makes a peer on a restricted circuit get [`Event::Opened`] or [`Event::DialFailed`], unless punching has failed.
    pub(super) fn await_punch(&mut self, peer: PeerId) -> Result<()> {
        self.check_punch(&peer)?;
        self.relays.iter_mut().for_each(|relays| _ = relays.punching.insert(peer));
        Ok(())
    }

    /// Makes a restricted circuit look like a part of a dial. Returns false if the program must not see the event.
    pub(super) fn screen(&mut self, event: &node::Event) -> bool {
        let is_restricted = matches!(event, node::Event::Opened { connection, .. } if self.is_restricted(*connection));
        let Some(relays) = &mut self.relays else { return true };
        let is_hidden = match *event {
            node::Event::Opened { peer, connection, role, .. } => {
                // A program that has not dialed must not be told that a dial has failed.
                let is_dialed = relays.dialing.remove(&peer) || role == Role::Dialer;
                relays.punching.extend((is_restricted && is_dialed).then_some(peer));
                is_restricted && relays.restricted.insert(connection)
            }
            node::Event::DialFailed { peer, .. } | node::Event::State { peer, state: PeerState::Disconnected } => {
                relays.dialing.remove(&peer);
                false
            }
            node::Event::Closed { connection, .. } => relays.restricted.remove(&connection),
            _ => false,
        };
        if let Some(peer) = event.peer().filter(|peer| relays.punching.contains(peer)) {
            self.follow_punch(peer);
        }
        !is_hidden
    }

    fn follow_punch(&mut self, peer: PeerId) {
        let state = self.core.node().state(&peer);
        let cause = match (state, self.check_punch(&peer)) {
            (_, Err(error)) => Some(error.to_string()),
            (PeerState::Connecting | PeerState::Connected, _) => return,
            (PeerState::Established, _) => None,
            _ => Some("the circuit has closed before a hole was punched".to_owned()),
        };
        self.relays.iter_mut().for_each(|relays| _ = relays.punching.remove(&peer));
        self.pending.extend(cause.map(|cause| {
            let (will_retry, error) = (state == PeerState::Backoff, ErrorKind::NotConnected.because(cause));
            Output::Event(Event::DialFailed { peer, will_retry, error })
        }));
    }

    fn check_punch(&self, peer: &PeerId) -> Result<()> {
        let Some(circuit) = self.core.node().only_limited_relay(peer) else { return Ok(()) };
        let cause = format!("hole punching has failed, and the relay {} carries no data", circuit.relay);
        Err(ErrorKind::Denied.because(cause))
    }
}

/// Returns `None` until a relay has agreed, or all have failed once.
fn reserved(nat: &Nat) -> Option<Vec<Multiaddr>> {
    Some(nat.relay_addrs()).filter(|addresses| !addresses.is_empty() || !nat.is_reserving())
}
