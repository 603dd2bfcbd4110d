//! The settings of NAT traversal, and of a relay.

use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;

use septa_core::{
    Multiaddr, PeerId,
    node::{CircuitLimit, Node},
};

/// Maximum number of addresses in [`Config::relays`].
pub const MAX_RELAYS: usize = 32;
/// The circuits of a relay for one's own peers: as many as a node has connections by default.
const OWN_CIRCUITS: usize = 1024;

/// The settings of a [`Nat`](crate::Nat).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// The relays at which the node holds two reservations, in order of preference. If fewer than two of them work,
    /// connected peers that are relays fill in. With `None`, the node reserves nowhere. Default: none.
    pub relays: Option<Vec<Multiaddr>>,
    /// The public addresses to announce, in place of those that are observed and tested. Default: none.
    pub announce: Vec<Multiaddr>,
    /// Makes the node a relay and an AutoNAT server for others. Default: none.
    pub serve_relay: Option<RelayConfig>,
    /// Whether circuits are replaced by direct connections, which tells each relayed peer the node's IP address.
    /// Default: true.
    pub hole_punching: bool,
    /// Whether the application uses circuits that their relay cuts after some time or bytes. Default: false.
    pub allow_limited_relays: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self { relays: None, announce: Vec::new(), serve_relay: None, hole_punching: true, allow_limited_relays: false }
    }
}

/// The limits of a relay. The defaults suit one that is open to strangers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RelayConfig {
    /// If set, only these peers get a reservation. Any peer can still reach them. Default: none.
    pub allow: Option<BTreeSet<PeerId>>,
    /// Maximum number of reservations; a peer has at most one. Each keeps a connection open. Default: 128.
    pub max_reservations: usize,
    /// Maximum number of reservations of one address (IPv4) or /64 network (IPv6). Stops one machine from taking all.
    /// Does not apply with `allow`. Default: 8.
    pub max_reservations_per_ip: usize,
    /// How long a reservation lasts unless it is renewed. Clients assume a minute to an hour, by their own clocks: with
    /// less than an hour, one whose clock is slow renews too late. Default: 1 h.
    pub reservation_duration: Duration,
    /// Maximum number of circuits, including those being opened. A busy one holds about 1.5 MiB.
    ///
    /// Each holds at most 1.125 MiB plus its share of `window_loans`. Default: 128.
    pub max_circuits: usize,
    /// Maximum number of circuits from or to one peer. Stops one peer from taking all. A peer that is missing from
    /// `allow` can open at most 16 in any case. Default: 16.
    pub max_circuits_per_peer: usize,
    /// How long a circuit lasts; `None` is unlimited. Stops strangers from keeping their places. Default: 2 min.
    pub circuit_duration: Option<Duration>,
    /// Bytes that a circuit carries in each direction; `None` is unlimited. Stops strangers from using up the relay's
    /// bandwidth. Default: 128 KiB.
    pub circuit_bytes: Option<u64>,
}

impl Default for RelayConfig {
    fn default() -> Self {
        Self {
            allow: None,
            max_reservations: 128,
            max_reservations_per_ip: 8,
            reservation_duration: Duration::from_secs(3600),
            max_circuits: 128,
            max_circuits_per_peer: 16,
            circuit_duration: Some(Duration::from_secs(120)),
            circuit_bytes: Some(128 * 1024),
        }
    }
}

impl RelayConfig {
    /// Returns the settings of a relay for one's own peers: only they get a reservation, and circuits have no limit.
    ///
    /// It carries 1,024 circuits, and all can lead to one of these peers. Their data is bounded by the `hard_cap` of the
    /// node's memory pool. A peer that is not on the list can open 16 circuits, so list one that calls many others.
    ///
    /// The node's limits and rates for one IP address apply to listed peers, too. If more than 64 share an address, start
    /// from [`for_cluster`](septa_core::node::Config::for_cluster).
    pub fn allowing(peers: impl IntoIterator<Item = PeerId>) -> Self {
        let allowed: BTreeSet<PeerId> = peers.into_iter().collect();
        let defaults = Self::default();
        Self {
            max_reservations: defaults.max_reservations.max(allowed.len()),
            allow: Some(allowed),
            max_circuits: OWN_CIRCUITS,
            max_circuits_per_peer: OWN_CIRCUITS,
            circuit_duration: None,
            circuit_bytes: None,
            ..defaults
        }
    }

    pub(crate) fn limit(&self) -> Option<CircuitLimit> {
        let limit = CircuitLimit { duration: self.circuit_duration, bytes: self.circuit_bytes };
        Some(limit).filter(|limit| *limit != CircuitLimit::default())
    }
}

/// Why the list of relays cannot be used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidRelay {
    /// The address is neither TCP nor QUIC, or does not end in the relay's id.
    #[error("{0} is not the address of a relay; {advice}", advice = self.advice())]
    Addr(Multiaddr),
    /// There are more than [`MAX_RELAYS`] addresses.
    #[error("there are more than {MAX_RELAYS} addresses of relays")]
    TooMany,
}

septa_core::error_hints!(InvalidRelay {
    Self::Addr(_) => "it must look like /ip4/IP/tcp/PORT/p2p/RELAY_ID",
});

impl Config {
    /// Checks the list of relays.
    ///
    /// # Errors
    /// Returns its first mistake.
    pub fn validate(&self) -> Result<(), InvalidRelay> {
        let relays = self.relays.as_deref().unwrap_or_default();
        match relays.iter().find(|addr| relay_at(addr).is_none()) {
            Some(addr) => Err(InvalidRelay::Addr(addr.clone())),
            None if relays.len() > MAX_RELAYS => Err(InvalidRelay::TooMany),
            None => Ok(()),
        }
    }

    /// Tells a node its relays, and the peers that it relays for. Only a scheduler of your own needs to call this.
    pub fn introduce_to(&self, node: &mut Node) {
        if let Some(relays) = &self.relays {
            node.set_relays(relays);
        }
        if let Some(relay) = &self.serve_relay {
            for member in relay.allow.iter().flatten() {
                node.allow_circuits(*member, relay.max_circuits_per_peer.min(relay.max_circuits));
            }
        }
    }
}

/// Returns the id and the address of a relay that is reached directly. People also copy its address with the circuit.
pub(crate) fn relay_at(addr: &Multiaddr) -> Option<(PeerId, Multiaddr)> {
    let addr = if addr.is_circuit() { addr.relay_addr()? } else { addr.clone() };
    let id = addr.location().and(addr.peer_id())?;
    Some((id, addr))
}
