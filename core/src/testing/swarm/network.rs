//! The links of a swarm, and everything that is scheduled on them.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{net::Ipv4Addr, time::Duration};

use bytes::Bytes;

use super::uplink::Uplink;
use crate::{
    Instant, Multiaddr, PeerId, Role,
    machine::{Arrival, Peer},
    protocol::identify::{ClaimedKey, ClaimedRecord, Info, Received, RemoteInfo},
};

/// The peer id of a node of a swarm, unless it has [another](super::Swarm::with_peer_ids).
pub fn peer_id(node: usize) -> PeerId {
    let [a, b, c, d] = (node as u32).to_be_bytes();
    PeerId::from_bytes(&[0, 4, a, b, c, d]).expect("an identity multihash")
}

/// The inverse of [`peer_id`].
pub fn node_of(peer: &PeerId) -> Option<usize> {
    let [0, 4, a, b, c, d] = *peer.as_bytes() else { return None };
    Some(u32::from_be_bytes([a, b, c, d]) as usize)
}

/// How a node appears to a peer with `role` on the link with this number.
#[doc(alias = "connection_info")]
pub fn arrival(node: usize, role: Role, link: u64) -> Arrival {
    let addr = Multiaddr::from_socket_addr((Ipv4Addr::from_bits(0x0a00_0001 + node as u32), 4001).into());
    let info = Info { listen_addrs: [addr.clone()].into(), ..Info::default() };
    let received = Received { info, claimed_key: ClaimedKey::Absent, peer_record: ClaimedRecord::Absent, dropped: 0 };
    let mut remote = RemoteInfo::default();
    let ticket = remote.ticket();
    remote.identified(ticket, &received);
    let mut channel_binding = [0; 32];
    channel_binding[..8].copy_from_slice(&link.to_be_bytes());
    Arrival::new(peer_id(node), role, addr, channel_binding, Some(remote))
}

/// One end of a link: a node, and its name for the other end.
pub(super) type End = (usize, Peer);

pub(super) struct SwarmLink {
    pub(super) other: End,
    /// Tells this link from earlier ones in its place.
    pub(super) number: u64,
    pub(super) latency: Duration,
    pub(super) last_heard: Instant,
}

#[derive(Default)]
pub(super) struct Node {
    pub(super) links: Vec<Option<SwarmLink>>,
    pub(super) free: Vec<Peer>,
    pub(super) peers: BTreeMap<PeerId, Peer>,
    /// Running dials, and whether the machine waits for the outcome.
    pub(super) dialing: BTreeMap<PeerId, bool>,
    pub(super) kept: BTreeSet<PeerId>,
    /// Peers with a `Redial` on the agenda.
    pub(super) redials: BTreeSet<PeerId>,
    /// The earliest `Timer` on the agenda.
    pub(super) armed: Option<Instant>,
    pub(super) is_offline: bool,
    /// `None` if the bandwidth is unlimited.
    pub(super) uplink: Option<Uplink>,
}

pub(super) enum Due {
    Packet {
        to: End,
        link: u64,
        packet: Packet,
    },
    Timer(usize),
    Dialed(usize, PeerId),
    Redial(usize, PeerId),
    /// A deadline of the form.
    Deadline(u64),
    /// A long response has left this node.
    Uploaded(usize),
}

pub(super) struct Packet {
    /// The exchange, or the side of a dialogue, that the packet belongs to, if any.
    pub(super) exchange: u64,
    pub(super) message: Bytes,
}

/// Returns the bytes that a message takes of an uplink.
type Size = dyn Fn(&[u8]) -> usize;

pub(super) struct Network {
    pub(super) now: Instant,
    /// The time from one node to another.
    pub(super) latency: Box<dyn Fn(usize, usize) -> Duration>,
    pub(super) size: Box<Size>,
    pub(super) nodes: Vec<Node>,
    /// By node.
    pub(super) ids: Vec<PeerId>,
    /// The inverse of `ids`.
    numbers: BTreeMap<PeerId, usize>,
    pub(super) agenda: BTreeMap<Instant, Vec<Due>>,
    /// Nodes whose machines may have output.
    pub(super) touched: Vec<usize>,
    pub(super) delivered: u64,
}

impl Network {
    pub(super) fn new(nodes: usize, latency: Duration) -> Self {
        Self {
            now: Instant::EPOCH,
            latency: Box::new(move |_, _| latency),
            size: Box::new(<[u8]>::len),
            nodes: (0..nodes).map(|_| Node::default()).collect(),
            ids: (0..nodes).map(peer_id).collect(),
            numbers: (0..nodes).map(peer_id).zip(0..).collect(),
            agenda: BTreeMap::new(),
            touched: (0..nodes).collect(),
            delivered: 0,
        }
    }

    pub(super) fn set_ids(&mut self, ids: Vec<PeerId>) {
        self.numbers = ids.iter().copied().zip(0..).collect();
        assert!([ids.len(), self.numbers.len()] == [self.nodes.len(); 2], "each node needs a peer id of its own");
        self.ids = ids;
    }

    pub(super) fn node_of(&self, peer: &PeerId) -> Option<usize> {
        self.numbers.get(peer).copied()
    }

    pub(super) fn link(&mut self, (node, peer): End) -> Option<&mut SwarmLink> {
        self.nodes[node].links.get_mut(peer.index())?.as_mut()
    }

    pub(super) fn schedule(&mut self, after: Duration, due: Due) {
        self.agenda.entry(self.now.saturating_add(after)).or_default().push(due);
    }

    /// Removes a deadline of the form from the agenda. Millions of requests would otherwise fill it.
    pub(super) fn cancel(&mut self, at: Instant, key: u64) {
        let Some(dues) = self.agenda.get_mut(&at) else { return };
        dues.retain(|due| !matches!(due, Due::Deadline(other) if *other == key));
        if dues.is_empty() {
            self.agenda.remove(&at);
        }
    }

    pub(super) fn send(&mut self, from: End, packet: Packet) {
        if self.link(from).is_some() {
            let upload = self.upload(from.0, &packet.message);
            self.send_after(upload, from, packet);
        }
    }

    /// Sends a packet that uses bandwidth, but does not wait for the uplink.
    pub(super) fn send_ahead(&mut self, from: End, packet: Packet) {
        self.upload(from.0, &packet.message);
        self.send_after(Duration::ZERO, from, packet);
    }

    /// Charges a message to the uplink of a node, and returns the time until it has left.
    pub(super) fn upload(&mut self, node: usize, message: &[u8]) -> Duration {
        let uplink = self.nodes[node].uplink.as_mut();
        uplink.map_or(Duration::ZERO, |uplink| uplink.send(self.now, (self.size)(message) + 1))
    }

    pub(super) fn send_after(&mut self, wait: Duration, from: End, packet: Packet) {
        let Some(&mut SwarmLink { other, number, latency, .. }) = self.link(from) else { return };
        self.schedule(wait + latency, Due::Packet { to: other, link: number, packet });
    }

    /// Begins a dial, which takes a round trip, unless the peer is connected or being dialed.
    pub(super) fn dial(&mut self, node: usize, peer: PeerId, is_awaited: bool) {
        if self.nodes[node].peers.contains_key(&peer) {
            return;
        }
        if !self.nodes[node].dialing.contains_key(&peer) {
            let other = self.node_of(&peer).unwrap_or(node);
            self.schedule((self.latency)(node, other) + (self.latency)(other, node), Due::Dialed(node, peer));
        }
        *self.nodes[node].dialing.entry(peer).or_default() |= is_awaited;
    }
}

/// The part of a swarm that depends on the form of its machines.
pub(super) trait Form<M> {
    fn connected(&mut self, net: &mut Network, machines: &mut [M], end: End, connection_info: &Arrival);

    fn disconnected(&mut self, net: &mut Network, machines: &mut [M], end: End, id: PeerId);

    fn unreachable(&mut self, _: &mut Network, _: &mut [M], _node: usize, _: PeerId) {}

    fn deliver(&mut self, net: &mut Network, machines: &mut [M], to: End, packet: Packet);

    fn expire(&mut self, _: &mut Network, _: &mut [M], _key: u64) {}

    fn uploaded(&mut self, _: &mut Network, _: &mut [M], _node: usize) {}

    /// Sends the output of a node.
    fn transmit(&mut self, net: &mut Network, machines: &mut [M], node: usize);
}
