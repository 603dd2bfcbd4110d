//! The information that a node announces about itself.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use septa_core::{
    Identity, Instant, Multiaddr, ProtocolId, ProtocolSet, SignedPeerRecord,
    crypto::Provider,
    peer_record::{Format, MAX_ADDRS},
    protocol::identify::Info,
};
use septa_nat::Announcement;

use super::interfaces::Interfaces;
use crate::runtime::Runtime;

/// The protocol version that identify reports: the family of protocols that this node belongs to.
pub const PROTOCOL_VERSION: &str = "ipfs/0.1.0";

/// The identity, protocols and addresses that identify reports.
pub(crate) struct Profile {
    pub(crate) identity: Arc<Identity>,
    agent_version: String,
    /// The protocols that the endpoint itself serves.
    own: Vec<ProtocolId>,
    protocols: Mutex<ProtocolSet>,
    interfaces: Mutex<Interfaces>,
    record: Mutex<Record>,
}

/// The last signed record. Locked while signing, so that the same addresses never get two records.
#[derive(Default)]
struct Record {
    signed: Option<SignedPeerRecord>,
    /// Set once NAT traversal decides the addresses. Peers that are not near then get a record of their own.
    traversal: Option<Box<(Announcement, Option<SignedPeerRecord>)>>,
    last_seq: u64,
}

/// The addresses that an identify message depends on.
pub(crate) struct Addresses<'a> {
    /// The addresses that the endpoint listens on.
    pub(crate) listening: &'a [SocketAddr],
    /// This end of the connection.
    pub(crate) local: SocketAddr,
    /// The peer's end of the connection; `None` if it is relayed.
    pub(crate) remote: Option<SocketAddr>,
}

impl Profile {
    pub(crate) fn new(identity: Arc<Identity>, agent_version: String, own: Vec<ProtocolId>) -> Self {
        let (protocols, interfaces, record) = Default::default();
        Self { identity, agent_version, own, protocols, interfaces, record }
    }

    /// All served protocols.
    pub(crate) fn protocols(&self) -> ProtocolSet {
        lock(&self.protocols).clone()
    }

    /// Whether the endpoint itself serves the protocol.
    pub(crate) fn serves_itself(&self, protocol: &ProtocolId) -> bool {
        self.own.contains(protocol)
    }

    /// Replaces the protocols that the application serves. True if the list changed.
    pub(crate) fn serve(&self, protocols: impl IntoIterator<Item = ProtocolId>) -> bool {
        let all: ProtocolSet = self.own.iter().cloned().chain(protocols).collect();
        let mut protocols = lock(&self.protocols);
        std::mem::replace(&mut *protocols, all.clone()) != all
    }

    /// Lets NAT traversal decide the addresses. True if they may have changed.
    pub(crate) fn announce(&self, announcement: Announcement) -> bool {
        let mut record = lock(&self.record);
        let is_first = record.traversal.is_none();
        let old = std::mem::replace(&mut record.traversal.get_or_insert_default().0, announcement.clone());
        is_first || old != announcement
    }

    /// See [`Interfaces::listed`].
    pub(crate) fn interfaces_listed(&self, now: Instant, before: &[IpAddr], ips: &[IpAddr]) -> bool {
        lock(&self.interfaces).listed(now, before, ips)
    }

    fn without_lost(&self, addrs: impl IntoIterator<Item = Multiaddr>) -> Vec<Multiaddr> {
        let interfaces = lock(&self.interfaces);
        addrs.into_iter().filter(|addr| addr.socket_addr().is_none_or(|addr| !interfaces.is_lost(addr.ip()))).collect()
    }

    /// The addresses that NAT traversal has decided for the peer at `remote`, if it runs, and whether that is near.
    fn decided_addrs(&self, remote: Option<IpAddr>) -> Option<(Vec<Multiaddr>, bool)> {
        let record = lock(&self.record);
        let (announcement, _) = &**record.traversal.as_ref()?;
        let is_near = remote.is_some_and(|remote| announcement.is_near(remote));
        Some((self.without_lost(announcement.addrs(is_near)), is_near))
    }

    /// The addresses for a peer in this node's network, in an order that does not depend on connections.
    pub(crate) fn announced_addrs(&self, listening: &[SocketAddr]) -> Vec<Multiaddr> {
        if let Some((addrs, _)) = self.decided_addrs(Some(Ipv4Addr::LOCALHOST.into())) {
            return addrs;
        }
        let addrs: BTreeSet<SocketAddr> =
            listening.iter().flat_map(|addr| concrete(*addr, lock(&self.interfaces).iter())).collect();
        self.without_lost(addrs.into_iter().map(Multiaddr::from_socket_addr))
    }

    /// Returns the identify information for a peer, and how many addresses the signed record lacks.
    ///
    /// `in_use` returns the local addresses of all connections.
    pub(crate) fn identify_info(
        &self,
        runtime: &dyn Runtime,
        provider: &dyn Provider,
        addrs: &Addresses<'_>,
        in_use: impl FnOnce() -> BTreeSet<IpAddr>,
    ) -> (Info, usize) {
        let (local, listening) = (addrs.local.ip(), addrs.listening);
        if listening.iter().any(|addr| addr.ip().is_unspecified()) {
            lock(&self.interfaces).note(runtime.now(), local, in_use);
        }
        let decided = self.decided_addrs(addrs.remote.map(|remote| remote.ip()));
        let (record, unsigned) = match &decided {
            Some((addrs, is_near)) => self.record(runtime, provider, addrs, *is_near),
            None => self.record(runtime, provider, &self.announced_addrs(listening), true),
        };
        // The peer knows that this end of its connection is reachable.
        let here = listening.iter().flat_map(|addr| concrete(*addr, [local])).map(Multiaddr::from_socket_addr);
        let info = Info {
            public_key: Some(self.identity.public_key().clone()),
            protocols: self.protocols().iter().cloned().collect(),
            observed_addr: addrs.remote.map(Multiaddr::from_socket_addr),
            protocol_version: Some(PROTOCOL_VERSION.to_owned()),
            agent_version: Some(self.agent_version.clone()),
            signed_peer_record: record.map(|record| record.envelope().to_vec()),
            listen_addrs: decided.map_or_else(|| self.without_lost(here), |(addrs, _)| addrs),
        };
        (info, unsigned)
    }

    /// Returns the signed record of these addresses, and how many of them it lacks.
    ///
    /// A record without addresses is sent, too: it revokes an earlier one.
    fn record(
        &self,
        runtime: &dyn Runtime,
        provider: &dyn Provider,
        addrs: &[Multiaddr],
        is_near: bool,
    ) -> (Option<SignedPeerRecord>, usize) {
        let (addrs, rest) = addrs.split_at_checked(MAX_ADDRS).unwrap_or((addrs, &[]));
        let Record { signed, traversal, last_seq } = &mut *lock(&self.record);
        let signed = traversal.as_mut().filter(|_| !is_near).map_or(signed, |traversal| &mut traversal.1);
        if signed.as_ref().is_none_or(|signed| signed.addrs() != addrs) {
            // Based on the time, so that it exceeds those of earlier processes, and never repeats.
            let time = u64::try_from(runtime.unix_time().as_nanos()).unwrap_or(u64::MAX);
            *last_seq = last_seq.saturating_add(1).max(time);
            *signed = SignedPeerRecord::seal(&self.identity, provider, Format::Common, *last_seq, addrs).ok();
        }
        let unsigned = if signed.is_some() { rest.len() } else { rest.len().saturating_add(addrs.len()) };
        (signed.clone(), unsigned)
    }
}

/// The addresses where peers can reach a listener: not 0.0.0.0, but the addresses of this machine.
fn concrete(addr: SocketAddr, interfaces: impl IntoIterator<Item = IpAddr>) -> Vec<SocketAddr> {
    if !addr.ip().is_unspecified() {
        return vec![addr];
    }
    let same_family = interfaces.into_iter().filter(|ip| ip.is_ipv4() == addr.is_ipv4() && !ip.is_unspecified());
    same_family.map(|ip| SocketAddr::new(ip, addr.port())).collect()
}

fn lock<T>(state: &Mutex<T>) -> MutexGuard<'_, T> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
