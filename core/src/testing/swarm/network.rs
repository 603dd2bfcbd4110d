//! The links of a swarm, and everything that is scheduled on them.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::{net::Ipv4Addr, num::NonZeroU64, ops::Range, time::Duration};

use bytes::Bytes;

use super::{
    Condition,
    addresses::Dial,
    uplink::{Uplink, time_for},
};
use crate::{
    Instant, Multiaddr, PeerId, Role,
    machine::{Arrival, Peer},
    protocol::identify::{ClaimedKey, ClaimedRecord, Info, Received, RemoteInfo},
};

/// The IP address of host 0.
pub(super) const FIRST_IP: u32 = 0x0a00_0001;

/// The address of a host. A node runs on the host of its own number, unless it was [added](super::Swarm::add).
pub fn addr_of(host: usize) -> Multiaddr {
    Multiaddr::from_socket_addr((Ipv4Addr::from_bits(FIRST_IP.wrapping_add(host as u32)), 4001).into())
}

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
    let addr = addr_of(node);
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
    /// Packets that have arrived, and that a cut or a pause keeps from the machine.
    pub(super) held: VecDeque<Packet>,
    /// Whether all that can still arrive is the end of the link.
    pub(super) is_aborted: bool,
    /// When the bytes from this end arrive, if links have a speed.
    pub(super) arriving: Range<Instant>,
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
    pub(super) condition: Condition,
    pub(super) host: usize,
    /// The hosts of each peer, and the running dials of addresses. Only in a swarm with addresses.
    pub(super) book: BTreeMap<PeerId, BTreeSet<usize>>,
    pub(super) dialed_addrs: Vec<Multiaddr>,
    /// `None` if the bandwidth is unlimited.
    pub(super) uplink: Option<Uplink>,
}

pub(super) enum Due {
    Packet {
        to: End,
        link: u64,
        packet: Packet,
    },
    /// The held packets of this end may be free.
    Held(End),
    Timer(usize),
    Attempt(usize, Box<Dial>),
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

impl Packet {
    /// The sender has closed its end.
    pub(super) const CLOSE: Self = Self { exchange: u64::MAX, message: Bytes::new() };

    pub(super) fn is_close(&self) -> bool {
        self.exchange == u64::MAX
    }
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
    /// The latest node with each id.
    pub(super) numbers: BTreeMap<PeerId, usize>,
    pub(super) agenda: BTreeMap<Instant, Vec<Due>>,
    /// Nodes whose machines may have output.
    pub(super) touched: Vec<usize>,
    pub(super) delivered: u64,
    /// Packets from the first host to the second are dropped.
    pub(super) cuts: BTreeSet<(usize, usize)>,
    /// Bytes per second in each direction of each link.
    pub(super) link_speed: Option<NonZeroU64>,
    jitter: u64,
}

impl Network {
    pub(super) fn new(nodes: usize, latency: Duration) -> Self {
        Self {
            now: Instant::EPOCH,
            latency: Box::new(move |_, _| latency),
            size: Box::new(<[u8]>::len),
            nodes: (0..nodes).map(|host| Node { host, ..Node::default() }).collect(),
            ids: (0..nodes).map(peer_id).collect(),
            numbers: (0..nodes).map(peer_id).zip(0..).collect(),
            agenda: BTreeMap::new(),
            touched: (0..nodes).collect(),
            delivered: 0,
            cuts: BTreeSet::new(),
            link_speed: None,
            jitter: 0,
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

    /// The latest node on a host.
    pub(super) fn node_at(&self, host: usize) -> Option<usize> {
        self.nodes.iter().rposition(|node| node.host == host)
    }

    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts.contains(&(self.nodes[from].host, self.nodes[to].host))
    }

    pub(super) fn is_unreachable(&self, one: usize, other: usize) -> bool {
        [(one, other), (other, one)].into_iter().any(|(from, to)| self.nodes[from].is_offline || self.is_cut(from, to))
    }

    pub(super) fn end_towards(&mut self, node: usize, other: usize) -> Option<End> {
        let end = (node, *self.nodes[node].peers.get(&self.ids[other])?);
        (self.link(end)?.other.0 == other).then_some(end)
    }

    /// The other end of a link, unless it has closed.
    pub(super) fn opposite(&mut self, end: End) -> Option<End> {
        let &mut SwarmLink { other, number, .. } = self.link(end)?;
        (self.link(other)?.number == number).then_some(other)
    }

    /// Loses the packets on their way to an end, which learns `after` this time that the link has ended.
    pub(super) fn abort(&mut self, to: End, after: Duration) {
        let Some(link) = self.link(to) else { return };
        (link.is_aborted, link.held) = (true, VecDeque::new());
        let link = link.number;
        self.schedule(after, Due::Packet { to, link, packet: Packet::CLOSE });
    }

    /// When bytes last arrived at an end, which can be the first part of a long message.
    pub(super) fn last_heard(&mut self, end: End) -> Option<Instant> {
        let (now, sender) = (self.now, self.opposite(end).filter(|sender| !self.is_cut(sender.0, end.0)));
        let is_arriving = sender.and_then(|sender| self.link(sender)).is_some_and(|link| link.arriving.contains(&now));
        self.link(end).map(|link| if is_arriving && !link.is_aborted { now } else { link.last_heard })
    }

    pub(super) fn round_trip(&self, node: usize, other: usize) -> Duration {
        (self.latency)(node, other) + (self.latency)(other, node)
    }

    /// Schedules after an arbitrary time below `bound`, which depends on the times of all such calls so far.
    pub(super) fn schedule_within(&mut self, bound: Duration, due: Due) {
        self.jitter =
            self.jitter.wrapping_add(self.now.as_nanos() | 1).wrapping_mul(0x9e37_79b9_7f4a_7c15).swap_bytes();
        self.schedule(Duration::from_nanos(self.jitter % bound.as_nanos() as u64), due);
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
        let time = self.link_speed.map(|speed| time_for((self.size)(&packet.message) as u64, speed));
        let now = self.now;
        let Some(SwarmLink { other, number, latency, arriving, .. }) = self.link(from) else { return };
        let mut at = now.saturating_add(wait + *latency);
        if let Some(time) = time {
            if at > arriving.end {
                *arriving = at..at;
            }
            arriving.end = arriving.end.saturating_add(time);
            at = arriving.end;
        }
        let due = Due::Packet { to: *other, link: *number, packet };
        self.agenda.entry(at).or_default().push(due);
    }

    /// Begins a dial, which takes a round trip, unless the peer is connected or being dialed.
    pub(super) fn dial(&mut self, node: usize, peer: PeerId, is_awaited: bool) {
        if self.nodes[node].peers.contains_key(&peer) {
            return;
        }
        if !self.nodes[node].dialing.contains_key(&peer) {
            let other = self.node_of(&peer).unwrap_or(node);
            self.schedule(self.round_trip(node, other), Due::Dialed(node, peer));
        }
        *self.nodes[node].dialing.entry(peer).or_default() |= is_awaited;
    }
}

/// The part of a swarm that depends on the form of its machines.
pub(super) trait Form<M> {
    fn connected(&mut self, net: &mut Network, machines: &mut [M], end: End, connection_info: &Arrival);

    fn disconnected(&mut self, net: &mut Network, machines: &mut [M], end: End, id: PeerId);

    fn add_node(&mut self) {}

    /// Sends what a machine has for one link.
    fn write(&mut self, _: &mut Network, _: &mut [M], _: End) {}

    fn unreachable(&mut self, _: &mut Network, _: &mut [M], _node: usize, _: PeerId) {}

    fn deliver(&mut self, net: &mut Network, machines: &mut [M], to: End, packet: Packet);

    fn expire(&mut self, _: &mut Network, _: &mut [M], _key: u64) {}

    fn uploaded(&mut self, _: &mut Network, _: &mut [M], _node: usize) {}

    /// Sends the output of a node.
    fn transmit(&mut self, net: &mut Network, machines: &mut [M], node: usize);
}
