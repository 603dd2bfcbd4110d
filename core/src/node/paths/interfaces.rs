//! Notices that the machine has lost the local address of a connection. TCP does not report that.

use alloc::{format, string::String, vec::Vec};
use core::{mem, net::IpAddr, time::Duration};

use super::local_ips::Interfaces;
use crate::{
    ConnectionId, Instant, Role,
    collections::{OrdMap, OrdSet, sort_by_key},
    multiaddr::Transport,
    node::{
        Node,
        connections::entry::Entry,
        leading_ip,
        peers::transition::{DialState, Input},
    },
};

/// How long an address can be missing while the machine has another one. A connection survives a shorter outage.
const GRACE: Duration = Duration::from_secs(3);
/// The further time in which a dialed QUIC connection can move to another address. Not every peer follows.
const MIGRATION_TIMEOUT: Duration = Duration::from_secs(2);

impl Node {
    /// Handles the current addresses of the machine, and returns the connections that have lost theirs.
    ///
    /// Call it about once a second. Pass each returned cause to `handle_failure` of the
    /// [connection](crate::Connection::handle_failure) or the [host](crate::Host::handle_failure). The node then dials
    /// the peer at once, whatever its intent, because the peer does not know the new address.
    ///
    /// An address is lost if an earlier call listed it and a new one has replaced it, or if it has been missing for
    /// 3 s while the machine had another one. Without any other address the connections stay, since no dial could
    /// succeed. Each address that appears also ends the backoff of all peers.
    ///
    /// A dialed QUIC connection has 2 s more, in which it tries to go on from another address.
    #[must_use]
    pub fn handle_interfaces(&mut self, now: Instant, ips: &[IpAddr]) -> Vec<(ConnectionId, String)> {
        self.advance(now);
        let now = self.now;
        let mut listed = ips.iter().map(IpAddr::to_canonical).collect::<Vec<_>>();
        sort_by_key(&mut listed, |ip| *ip);

        let first = || Interfaces { listed: listed.clone(), missing: OrdMap::new() }.into();
        let interfaces = &mut **self.interfaces.get_or_insert_with(first);
        let before = mem::replace(&mut interfaces.listed, listed);
        let Interfaces { listed, missing } = interfaces;
        let lacks = |list: &[IpAddr], ip: &IpAddr| list.binary_search(ip).is_err();

        let appeared: Vec<IpAddr> = listed.iter().copied().filter(|ip| is_usable(ip) && lacks(&before, ip)).collect();
        // An address that only returns replaces no other: those of one interface return one by one.
        let mut new = Vec::new();
        for ip in &appeared {
            if missing.remove(ip).is_none() {
                new.push(*ip);
            }
        }

        missing.extend(before.iter().filter(|ip| lacks(listed, ip)).map(|ip| (*ip, Instant::NEVER)));
        if !missing.is_empty() {
            let in_use: OrdSet<IpAddr> = self.connections.values().filter_map(|entry| entry.exposed_ip()).collect();
            missing.retain(|ip, _| in_use.contains(ip) && lacks(listed, ip));
        }

        let has_other = listed.iter().any(is_usable);
        for (ip, until) in missing.iter_mut() {
            *until = match () {
                () if new.iter().any(|new| new.is_ipv4() == ip.is_ipv4()) => now,
                () if has_other => now.saturating_add(GRACE).min(*until),
                () => Instant::NEVER,
            };
        }

        let mut lost = Vec::new();
        let mut migrating = Vec::new();
        if missing.values().any(|until| *until != Instant::NEVER) {
            for (id, entry) in self.connections.iter_mut() {
                let Some((ip, until)) = entry.exposed_ip().and_then(|ip| missing.get_key_value(&ip)) else { continue };
                if entry.can_migrate() && now < until.saturating_add(MIGRATION_TIMEOUT) {
                    migrating.push(*id);
                } else if *until <= now {
                    entry.has_lost_address = true;
                    lost.push((*id, format!("this machine no longer has the address {ip}")));
                }
            }
        }

        // A connection moves only when it misses an acknowledgement.
        for id in migrating {
            self.probe(id, Duration::ZERO);
        }

        // Relays first, so that no circuit is dialed again over a dead connection.
        sort_by_key(&mut lost, |(id, _)| self.is_relayed(*id));
        if !appeared.is_empty() {
            self.end_backoffs();
        }
        lost
    }

    /// Dials the peers that are waiting, because their failures happened on another network.
    pub(super) fn end_backoffs(&mut self) {
        let mut waiting = Vec::new();
        for (id, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.dial_state == DialState::Waiting) {
            peer.waits = 0;
            waiting.push(*id);
        }

        for id in waiting {
            let _ = self.step(id, Input::NewAddr);
            self.settle_peer(id);
        }
    }
}

impl Entry {
    /// Whether it can go on from another local address. A circuit moves with the connection to its relay.
    fn can_migrate(&self) -> bool {
        let is_quic = self.endpoints.local.transport() == Some(Transport::Quic);
        is_quic && self.counts_as_open() && (self.role == Role::Dialer || self.is_relayed)
    }

    /// The local IP, unless the peer has the same one: such a connection passes no interface that could be down.
    fn exposed_ip(&self) -> Option<IpAddr> {
        leading_ip(&self.endpoints.local).filter(|ip| leading_ip(&self.endpoints.remote) != Some(*ip))
    }
}

/// Whether other networks can be dialed from `ip`. An interface has a link-local address even without a network.
fn is_usable(ip: &IpAddr) -> bool {
    !ip.is_loopback()
        && match ip {
            IpAddr::V4(ip) => !ip.is_link_local(),
            IpAddr::V6(ip) => !ip.is_unicast_link_local(),
        }
}
