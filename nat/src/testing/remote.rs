//! The peers of a machine under test. They are known by number, and the machine's own node is number 0.

use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use septa_core::{
    Instant, Multiaddr, Role, Seed,
    machine::Arrival,
    multiaddr::Transport,
    node::{self, Action, AttemptId, DialFailure, Node, Path, Scope},
    protocol::identify::{ClaimedKey, ClaimedRecord, Info, Received, RemoteInfo},
    testing::swarm::peer_id,
};

pub(crate) const PORT: u16 = 4001;
/// The node's address in its private network.
pub(crate) const HOME: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 168, 1, 2)), PORT);
/// The public address of its NAT.
pub(crate) const OUTSIDE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(9, 9, 9, 9)), PORT);

/// The public address of a peer. Each is in a /24 network of its own.
pub(crate) fn public_addr(peer: usize) -> SocketAddr {
    ([8, (peer >> 8) as u8, peer as u8, 1], PORT).into()
}

/// The public address of a peer, ending in its id.
pub(crate) fn relay_addr(peer: usize) -> Multiaddr {
    Multiaddr::from_socket_addr(public_addr(peer)).with_peer(peer_id(peer)).unwrap()
}

/// Returns distinct ids of attempts. Only a node can make them.
pub(crate) fn attempts(count: usize) -> Vec<AttemptId> {
    let now = Instant::EPOCH;
    let mut node = Node::new(node::Config::default(), peer_id(0), now, Seed::from_bytes([1; 32])).unwrap();
    let attempt = |peer| {
        node.dial_addr(now, &relay_addr(peer), Scope::Global).unwrap();
        let Some(Action::StartDial { id, .. }) = node.poll_action() else { panic!("the node does not dial") };
        node.handle_dial_failed(now, id, DialFailure::Refused);
        id
    };
    (1..=count).map(attempt).collect()
}

/// A peer and its connection.
#[derive(Clone, Debug)]
pub(crate) struct Remote {
    pub(crate) peer: usize,
    /// The role of the machine's node.
    pub(crate) role: Role,
    pub(crate) addr: SocketAddr,
    pub(crate) local: SocketAddr,
    pub(crate) transport: Transport,
    pub(crate) path: Path,
    pub(crate) info: Option<Info>,
}

impl Remote {
    /// A peer that the node has dialed at its public address, and that has not identified itself.
    pub(crate) fn dialed(peer: usize) -> Self {
        Self {
            peer,
            role: Role::Dialer,
            addr: public_addr(peer),
            local: HOME,
            transport: Transport::Tcp,
            path: Path::Direct,
            info: None,
        }
    }

    /// A peer that has dialed the node from its public address, and has not identified itself.
    pub(crate) fn accepted(peer: usize) -> Self {
        Self { role: Role::Listener, ..Self::dialed(peer) }
    }

    pub(super) fn arrival(&self) -> Arrival {
        let [local, remote] = [self.local, self.addr].map(|end| self.transport.at(end));
        Arrival::new(peer_id(self.peer), self.role, remote, [0; 32], self.remote_info()).with_path(local, self.path)
    }

    pub(crate) fn remote_info(&self) -> Option<RemoteInfo> {
        let (info, mut remote) = (self.info.clone()?, RemoteInfo::default());
        let received =
            Received { info, claimed_key: ClaimedKey::Absent, peer_record: ClaimedRecord::Absent, dropped: 0 };
        let ticket = remote.ticket();
        remote.identified(ticket, &received);
        Some(remote)
    }
}
