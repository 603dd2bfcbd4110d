//! Which addresses a node tells each peer, and their signed record.

use alloc::{boxed::Box, collections::BTreeSet, vec::Vec};
use core::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use super::interfaces::Interfaces;
use crate::{
    Identity, Instant, Multiaddr, SignedPeerRecord,
    collections::{OrdSet, sort_by_key},
    crypto::Provider,
    multiaddr::Transport,
    node::Scope,
    peer_record::{Format, MAX_ADDRS},
    protocol::identify::{Info, Listener},
    sync::Arc,
};

/// The addresses that NAT traversal has chosen. They replace those of the listeners.
pub trait Traversal: fmt::Debug + Send + Sync {
    /// Whether the peer at `remote` may be in this node's network.
    fn is_near(&self, remote: IpAddr) -> bool;

    /// The addresses for a near peer, or for any other.
    fn addrs(&self, is_near: bool) -> Vec<Multiaddr>;

    /// Whether addresses of the machine that no connection has used can be added. The default is false.
    fn allows_spare_addrs(&self) -> bool {
        false
    }
}

/// Chooses the addresses that identify reports, and signs them.
///
/// An address with the IP `0.0.0.0` or `::` stands for those at which peers have reached the machine, and for a few
/// more of its [interfaces](Self::handle_interfaces).
#[derive(Debug, Default)]
pub struct Profile {
    signer: Option<(Arc<Identity>, Arc<dyn Provider>)>,
    interfaces: Interfaces,
    /// The last signed record. The same addresses never get a second one.
    record: Option<SignedPeerRecord>,
    traversal: Option<Box<dyn Traversal>>,
    /// The same as `record`, for peers that are not near. Boxed, because most nodes have no NAT traversal.
    far_record: Option<Box<Option<SignedPeerRecord>>>,
    last_seq: u64,
    hides_quic: bool,
}

impl Profile {
    /// Signs the addresses from now on. Peer exchange passes on only nodes with a signed record.
    pub fn sign_with(&mut self, identity: Arc<Identity>, provider: Arc<dyn Provider>) {
        self.signer = Some((identity, provider));
    }

    /// Leaves out the addresses of QUIC, even those that the application or a relay names.
    pub fn hide_quic(&mut self) {
        self.hides_quic = true;
    }

    /// Whether the node refuses the transport of `addr`.
    pub(crate) fn hides(&self, addr: &Multiaddr) -> bool {
        self.hides_quic && addr.transport() == Some(Transport::Quic)
    }

    /// Lets NAT traversal choose the addresses.
    pub fn set_traversal(&mut self, traversal: Box<dyn Traversal>) {
        self.traversal = Some(traversal);
    }

    /// Handles the current addresses of the machine. True if peers should be told of a change.
    pub fn handle_interfaces(&mut self, now: Instant, ips: &[IpAddr]) -> bool {
        self.interfaces.handle_list(now, ips)
    }

    /// The addresses for a peer in this node's network, in an order that does not depend on connections.
    pub fn addrs(&self, listening: &[Multiaddr]) -> Vec<Multiaddr> {
        if let Some(traversal) = &self.traversal {
            return self.usable(traversal.addrs(true));
        }
        let mut addrs = self.usable(listening.iter().flat_map(|addr| concrete(addr, self.interfaces.iter())));
        sort_by_key(&mut addrs, Multiaddr::socket);
        addrs.dedup();
        addrs
    }

    /// Encodes `info` for the peer of a connection from `local` to `remote`, which is `None` through a relay. Also returns
    /// how many protocols and addresses are left out. `None` if it cannot be encoded.
    ///
    /// The addresses of `info` are those of the listeners. A signed record in it is sent as it is. `unix_time` numbers
    /// new records, and `in_use` returns the local IPs of all connections.
    pub fn describe(
        &mut self,
        now: Instant,
        unix_time: Duration,
        info: Info,
        ends: (&Multiaddr, Option<&Multiaddr>),
        in_use: impl FnOnce() -> BTreeSet<IpAddr>,
    ) -> Option<(Listener, usize)> {
        self.encode(now, unix_time, info, ends, || in_use().into_iter().collect())
    }

    /// Works like [`describe`](Self::describe), but links no B-tree into a small target.
    pub(crate) fn encode(
        &mut self,
        now: Instant,
        unix_time: Duration,
        mut info: Info,
        (local, remote): (&Multiaddr, Option<&Multiaddr>),
        in_use: impl FnOnce() -> OrdSet<IpAddr>,
    ) -> Option<(Listener, usize)> {
        let listening = &info.listen_addrs;
        let local = own_ip(local, listening);
        self.interfaces.wildcards = listening.iter().filter_map(ip).filter(IpAddr::is_unspecified).collect();
        if let Some(local) = local.filter(|_| !self.interfaces.wildcards.is_empty()) {
            self.interfaces.note(now, local, in_use);
        }

        let Choice { told, signed, is_near } = self.choose(listening, local, remote);
        let mut unsigned = 0;
        if info.signed_peer_record.is_none() {
            let record = self.sign(unix_time, signed.get(..MAX_ADDRS).unwrap_or(&signed), is_near);
            unsigned = signed.len().saturating_sub(record.map_or(0, |record| record.addrs().len()));
            info.signed_peer_record = record.map(|record| record.envelope().to_vec());
        }

        info.listen_addrs = told;
        info.observed_addr = remote.cloned();
        let (message, omitted) = Listener::with_omissions(&info).ok()?;
        let unsigned = if omitted.signed_peer_record { info.listen_addrs.len() } else { unsigned };
        Some((message, omitted.protocols.saturating_add(omitted.listen_addrs.max(unsigned))))
    }

    /// Returns the addresses for the peer at `remote`, which has arrived at `local`.
    fn choose(&self, listening: &[Multiaddr], local: Option<IpAddr>, remote: Option<&Multiaddr>) -> Choice {
        let interfaces = &self.interfaces;
        if let Some(traversal) = &self.traversal {
            let is_near = remote.and_then(ip).is_some_and(|remote| traversal.is_near(remote));
            let mut addrs = self.usable(traversal.addrs(is_near));
            if traversal.allows_spare_addrs() {
                add_served(&mut addrs, listening, &interfaces.spare(is_near));
            }
            return Choice { told: addrs.clone(), signed: addrs, is_near };
        }

        let spare = interfaces.spare(remote.and_then(Scope::of) == Some(Scope::Network));
        let mut signed = self.addrs(listening);
        add_served(&mut signed, listening, &spare);

        // The peer knows that this end of its connection is reachable.
        let mut told = self.usable(listening.iter().flat_map(|addr| concrete(addr, local)));
        for public in interfaces.public() {
            add_served(&mut told, listening, &[public]);
        }
        add_served(&mut told, listening, &spare);
        Choice { told, signed, is_near: spare == interfaces.spare(true) }
    }

    /// A record without addresses is signed, too: it revokes an earlier one.
    fn sign(&mut self, unix_time: Duration, addrs: &[Multiaddr], is_near: bool) -> Option<&SignedPeerRecord> {
        let (identity, provider) = self.signer.as_ref()?;
        let record = if is_near { &mut self.record } else { self.far_record.get_or_insert_default() };
        if record.as_ref().is_none_or(|record| record.addrs() != addrs) {
            // Based on the time, so that it exceeds those of earlier processes, and never repeats.
            let time = u64::try_from(unix_time.as_nanos()).unwrap_or(u64::MAX);
            self.last_seq = self.last_seq.saturating_add(1).max(time);
            *record = SignedPeerRecord::seal(identity, &**provider, Format::Common, self.last_seq, addrs).ok();
        }
        record.as_ref()
    }

    fn usable(&self, addrs: impl IntoIterator<Item = Multiaddr>) -> Vec<Multiaddr> {
        let is_lost = |addr: &Multiaddr| addr.socket().is_some_and(|(_, addr)| self.interfaces.is_lost(addr.ip()));
        addrs.into_iter().filter(|addr| !is_lost(addr) && !self.hides(addr)).collect()
    }
}

/// The addresses for one peer.
struct Choice {
    told: Vec<Multiaddr>,
    signed: Vec<Multiaddr>,
    /// Whether the peer shares its record with near peers.
    is_near: bool,
}

fn ip(addr: &Multiaddr) -> Option<IpAddr> {
    addr.socket().map(|(_, addr)| addr.ip())
}

/// Adds the addresses at which the listeners on `0.0.0.0` and `::` serve `ips`, while a record has room for them.
fn add_served(addrs: &mut Vec<Multiaddr>, listening: &[Multiaddr], ips: &[IpAddr]) {
    for own in ips {
        for listener in listening.iter().filter(|addr| ip(addr).is_some_and(|ip| ip.is_unspecified())) {
            for addr in concrete(listener, Some(*own)) {
                if addrs.len() < MAX_ADDRS && !addrs.contains(&addr) {
                    addrs.push(addr);
                }
            }
        }
    }
}

/// The IP of this end of a connection. An IPv4 connection to a listener on `::` counts as one of IPv6.
fn own_ip(local: &Multiaddr, listening: &[Multiaddr]) -> Option<IpAddr> {
    let (transport, local) = local.socket()?;
    let listens =
        |ip: IpAddr| listening.iter().any(|addr| addr.socket() == Some((transport, SocketAddr::new(ip, local.port()))));
    Some(match local.ip() {
        IpAddr::V4(ip) if listens(Ipv6Addr::UNSPECIFIED.into()) && !listens(Ipv4Addr::UNSPECIFIED.into()) => {
            ip.to_ipv6_mapped().into()
        }
        ip => ip,
    })
}

/// The addresses where peers can reach a listener: not 0.0.0.0, but the addresses of this machine.
fn concrete(addr: &Multiaddr, interfaces: impl IntoIterator<Item = IpAddr>) -> Vec<Multiaddr> {
    let Some((_, any)) = addr.socket().filter(|(_, addr)| addr.ip().is_unspecified()) else {
        return [addr.clone()].into();
    };
    let same_family = interfaces.into_iter().filter(|ip| ip.is_ipv4() == any.is_ipv4() && !ip.is_unspecified());
    same_family.filter_map(|ip| addr.with_socket(SocketAddr::new(ip, any.port()))).collect()
}
