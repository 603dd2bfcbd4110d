//! The state that all parts share: the time, the connected peers, the streams and the output.

use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::{net::IpAddr, time::Duration};

use septa_core::{
    Instant, Multiaddr, PeerId, Role, SeedStream,
    machine::{Arrival, Wish},
    multiaddr::Transport,
    node::{MAX_PUNCH_ADDRS, Path, Scope},
    protocol::identify::RemoteInfo,
};

use crate::{
    autonat::DIAL_REQUEST, dcutr::DCUTR, event::Event, public::allows, relay::HOP, socket::Socket, streams::Streams,
};

#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) local: PeerId,
    pub(crate) now: Instant,
    /// One moment on the driver's clock and as the time since 1970.
    pub(crate) calendar: (Instant, Duration),
    /// At most one entry for each connection of the node.
    pub(crate) peers: BTreeMap<PeerId, PeerLink>,
    pub(crate) streams: Streams,
    pub(crate) commands: VecDeque<Wish>,
    pub(crate) events: VecDeque<Event>,
    /// For jitter and ports.
    pub(crate) rng: SeedStream,
}

impl Context {
    pub(crate) fn after(&self, time: Duration) -> Instant {
        self.now.saturating_add(time)
    }

    pub(crate) fn unix_time(&self) -> Duration {
        self.calendar.1.saturating_add(self.now.saturating_duration_since(self.calendar.0))
    }

    /// Draws a time from zero to `max`.
    pub(crate) fn jitter(&mut self, max: Duration) -> Duration {
        let [byte, ..] = self.rng.next_u64().to_le_bytes();
        max.checked_div(255).unwrap_or_default().saturating_mul(byte.into())
    }

    /// Whether a connection uses this local IP.
    pub(crate) fn has_connection_at(&self, ip: IpAddr) -> bool {
        self.peers.values().any(|link| link.local.is_some_and(|local| local.ip() == ip))
    }

    /// The direct connection to a peer. Relays and AutoNAT servers are of no use through a circuit.
    pub(crate) fn direct(&self, peer: &PeerId) -> Option<&PeerLink> {
        self.peers.get(peer).filter(|link| link.path == Path::Direct)
    }
}

/// The connection to a peer.
#[derive(Clone, Debug)]
pub(crate) struct PeerLink {
    pub(crate) role: Role,
    pub(crate) path: Path,
    /// `None` on a circuit.
    pub(crate) local: Option<Socket>,
    /// `None` on a circuit.
    pub(crate) remote: Option<Socket>,
    /// The true transport. `local` and `remote` have TCP in place of a WebSocket, as a NAT sees them.
    transport: Option<Transport>,
    pub(crate) scope: Scope,
    /// `None` until the peer has identified itself.
    pub(crate) claims: Option<Claims>,
    /// Whether a punch through this relay has failed while its observation was stale.
    pub(crate) has_spoiled_punch: bool,
}

/// The useful part of a peer's identify information.
#[derive(Clone, Debug)]
pub(crate) struct Claims {
    /// The address at which the peer sees this node.
    pub(crate) observed: Option<Socket>,
    /// Whether the node seems to have moved since. Not every peer reports the new address.
    pub(crate) is_observation_stale: bool,
    /// Some of its public addresses, if it is relayed.
    pub(crate) public: Vec<Socket>,
    /// Whether it announces any public address.
    pub(crate) is_public: bool,
    pub(crate) is_relay: bool,
    pub(crate) is_autonat_server: bool,
    pub(crate) punches: bool,
}

impl PeerLink {
    pub(crate) fn new(connection_info: &Arrival) -> Self {
        let socket =
            |addr: Option<&Multiaddr>| addr.and_then(Socket::of_end).filter(|_| connection_info.path == Path::Direct);
        let local = socket(connection_info.local.as_ref());
        let remote = socket(Some(&connection_info.remote));
        let mut link = Self {
            role: connection_info.role,
            path: connection_info.path,
            local,
            remote,
            transport: connection_info.remote.transport(),
            scope: connection_info.scope(),
            claims: None,
            has_spoiled_punch: false,
        };

        if let Some(info) = &connection_info.info {
            link.identified(info);
        }
        link
    }

    pub(crate) fn identified(&mut self, remote: &RemoteInfo) {
        let info = remote.info();
        let is_direct = self.path == Path::Direct;
        let mut addrs: Vec<_> = remote.addrs().iter().filter_map(Socket::of).collect();

        self.has_spoiled_punch &= remote.is_observation_stale();

        // This node may lack QUIC, so that must not displace TCP.
        addrs.sort_by_key(|addr| addr.transport);
        self.claims = Some(Claims {
            observed: info.observed_addr.as_ref().and_then(Socket::of_end).filter(|_| is_direct),
            is_observation_stale: remote.is_observation_stale(),
            is_public: addrs.iter().any(|addr| allows(Scope::Global, addr.addr)),
            // Half of the addresses that a peer can name are left for the punch.
            public: addrs
                .into_iter()
                .filter(|addr| !is_direct && allows(Scope::Global, addr.addr))
                .take(MAX_PUNCH_ADDRS / 2)
                .collect(),
            is_relay: info.protocols.contains(&HOP),
            is_autonat_server: info.protocols.contains(&DIAL_REQUEST),
            punches: info.protocols.contains(&DCUTR),
        });
    }

    /// The local end, with the transport that a dial of it needs.
    pub(crate) fn dialable_local(&self) -> Option<Socket> {
        Some(Socket { transport: self.transport?, addr: self.local?.addr })
    }

    /// The remote end, with the transport that a dial of it needs.
    pub(crate) fn dialable_remote(&self) -> Option<Socket> {
        Some(Socket { transport: self.transport?, addr: self.remote?.addr })
    }

    /// Whether the peer is in a private network with this node, and seems to be in no other.
    pub(crate) fn is_private(&self) -> bool {
        self.scope == Scope::Network && self.claims.as_ref().is_some_and(|claims| !claims.is_public)
    }

    pub(crate) fn observed(&self) -> Option<Socket> {
        self.claims.as_ref()?.observed
    }
}
