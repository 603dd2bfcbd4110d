//! The machine's knowledge of peers, for all contents: addresses, speeds and forgeries.

use alloc::{collections::BTreeMap, vec::Vec};
use core::{cmp::Reverse, time::Duration};

use septa_core::{
    Instant, Multiaddr, PeerId, Role, SeedStream,
    machine::Arrival,
    node::{Scope, leading_ip},
};

use super::wire::MAX_REFERRALS;
use crate::sample::shuffled;

/// The number of forgeries within [`STRIKE_TIME`] for which a peer is reported. Fewer can be faulty memory.
const STRIKES: usize = 3;
const STRIKE_TIME: Duration = Duration::from_secs(60 * 60);
/// Maximum number of remembered forgeries; the oldest goes first. Stops fresh identities from filling memory.
pub(super) const MAX_STRIKES: usize = 1024;

#[derive(Default, Debug)]
pub(super) struct Neighbours {
    connected: BTreeMap<PeerId, Neighbour>,
    /// The oldest first. They outlast connections.
    strikes: Vec<(PeerId, Instant)>,
}

#[derive(Debug)]
struct Neighbour {
    remote: Multiaddr,
    scope: Scope,
    /// The address that other peers are told.
    listens_on: Option<Multiaddr>,
    /// Bytes per second of the latest piece.
    speed: Option<u128>,
}

impl Neighbours {
    pub(super) fn insert(&mut self, connection_info: &Arrival) {
        let dialed = connection_info.remote.socket().filter(|_| connection_info.role == Role::Dialer);
        let listens_on = dialed.map(|(transport, addr)| transport.at(addr));
        self.connected.insert(
            connection_info.id,
            Neighbour {
                remote: connection_info.remote.clone(),
                scope: connection_info.scope(),
                listens_on,
                speed: None,
            },
        );
        self.identify(&connection_info.id, connection_info.addrs());
    }

    /// Takes only an address on the IP that the peer has connected from. With others, it could aim a crowd at a victim.
    pub(super) fn identify(&mut self, peer: &PeerId, addrs: &[Multiaddr]) {
        let Some(neighbour) = self.connected.get_mut(peer) else { return };
        let ip = leading_ip(&neighbour.remote);
        let own = neighbour.listens_on.iter().chain(addrs.iter().filter(|addr| leading_ip(addr) == ip));
        // TCP first, because not every peer has QUIC.
        let best = own.filter_map(Multiaddr::socket).min_by_key(|(transport, _)| *transport);
        neighbour.listens_on = best.map(|(transport, addr)| transport.at(addr));
    }

    pub(super) fn remove(&mut self, peer: &PeerId) {
        self.connected.remove(peer);
    }

    pub(super) fn contains(&self, peer: &PeerId) -> bool {
        self.connected.contains_key(peer)
    }

    pub(super) fn peers(&self) -> impl Iterator<Item = PeerId> {
        self.connected.keys().copied()
    }

    pub(super) fn measure(&mut self, peer: PeerId, bytes: usize, took: Duration) {
        let speed = (bytes as u128).saturating_mul(1_000_000_000).checked_div(took.as_nanos().max(1));
        self.connected.entry(peer).and_modify(|neighbour| neighbour.speed = speed);
    }

    /// The fastest first, ties by peer id. Every fourth is one that was never measured, so that it gets its chance.
    pub(super) fn ranked(&self, rng: &mut SeedStream) -> Vec<PeerId> {
        let all = self.connected.iter().map(|(peer, neighbour)| (Reverse(neighbour.speed), *peer));
        let (mut known, unknown): (Vec<_>, _) = all.partition(|(speed, _)| speed.0.is_some());
        known.sort_unstable();

        let mut ranked = Vec::new();
        let mut unknown = shuffled(unknown, rng);
        for three in known.chunks(3) {
            ranked.extend(three.iter().copied().chain(unknown.next()));
        }
        ranked.into_iter().chain(unknown).map(|(_, peer)| peer).collect()
    }

    /// Chooses members of `crowd` to name to a peer. A distant peer is told no private address.
    pub(super) fn refer(&self, to: &PeerId, crowd: &[PeerId], rng: &mut SeedStream) -> Vec<(PeerId, Multiaddr)> {
        let scope = self.connected.get(to).map_or(Scope::Global, |requester| requester.scope);
        let others = shuffled(crowd.iter().filter(|peer| *peer != to).collect(), rng);
        let reachable = others.filter_map(|peer| Some((*peer, self.connected.get(peer)?.listens_on.clone()?)));
        reachable.filter(|(_, addr)| scope.allows(addr)).take(MAX_REFERRALS).collect()
    }

    /// Records a forgery, and returns whether to report the peer.
    pub(super) fn strike(&mut self, now: Instant, peer: PeerId) -> bool {
        self.strikes.retain(|(_, at)| now.saturating_duration_since(*at) < STRIKE_TIME);
        if self.strikes.len() >= MAX_STRIKES {
            self.strikes.remove(0);
        }
        self.strikes.push((peer, now));
        let is_out = self.strikes.iter().filter(|(other, _)| *other == peer).count() >= STRIKES;
        self.strikes.retain(|(other, _)| !is_out || *other != peer);
        is_out
    }
}
