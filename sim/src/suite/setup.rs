//! Topologies, addresses and random values for scenarios with several nodes.

use std::{
    num::NonZeroU32,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use septa_core::{Identity, Multiaddr, SeedStream, multiaddr::Transport};

use crate::{Menu, ip_of, plan::FaultKind};

pub(super) const PORT: u16 = 4001;

/// For the scenarios that run over any of them.
pub(super) const TRANSPORTS: &[Transport] = &[Transport::Tcp, Transport::Quic, Transport::WebSocket];

/// All ordered pairs of places, so that both nodes dial each other.
pub(super) fn all_pairs(nodes: u32) -> impl Iterator<Item = (usize, usize)> {
    let places = move || 0..nodes as usize;
    places().flat_map(move |one| places().map(move |other| (one, other))).filter(|(one, other)| one != other)
}

/// All unordered pairs of places.
pub(super) fn once_each(nodes: u32) -> impl Iterator<Item = (usize, usize)> {
    all_pairs(nodes).filter(|(one, other)| one < other)
}

/// The number of the host at a place.
pub(super) fn number(place: usize) -> NonZeroU32 {
    NonZeroU32::MIN.saturating_add(u32::try_from(place).unwrap_or(u32::MAX))
}

/// Returns a menu with faults between these pairs and on every node, over random links.
pub(super) fn menu(
    nodes: u32,
    pairs: impl IntoIterator<Item = (usize, usize)>,
    faults: &[FaultKind],
    most: u32,
    length: Duration,
) -> Menu {
    Menu {
        length,
        faults: faults.to_vec(),
        most,
        pairs: pairs.into_iter().map(|(one, other)| (number(one), number(other))).collect(),
        hosts: (0..nodes as usize).map(number).collect(),
        links: true,
        crypto: None,
    }
}

/// Returns the other end of an edge, if `place` is one of its ends.
pub(super) fn other_end((one, other): (usize, usize), place: usize) -> Option<usize> {
    match place {
        _ if one == place => Some(other),
        _ if other == place => Some(one),
        _ => None,
    }
}

/// Draws a number less than `below`, or 0 if that is 0.
pub(super) fn draw(rng: &mut SeedStream, below: u64) -> u64 {
    rng.next_u64() % below.max(1)
}

/// Draws a length of at most `most`, usually a short one.
pub(super) fn draw_length(rng: &mut SeedStream, most: u64) -> u64 {
    let bound = most >> draw(rng, 8);
    draw(rng, bound.saturating_add(1))
}

/// The listen address of the node at a place.
pub(super) fn addr(transport: Transport, place: usize) -> Multiaddr {
    transport.at((ip_of(number(place).get(), false), PORT).into())
}

/// An address of the same host without a listener, so that dials have more than one candidate.
pub(super) fn closed_addr(transport: Transport, place: usize) -> Multiaddr {
    transport.at((ip_of(number(place).get(), true), PORT).into())
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the identity of a place, which is the same in every life.
pub(super) fn identity(place: usize) -> Identity {
    let mut seed = [1; 32];
    seed[..8].copy_from_slice(&(place as u64).to_be_bytes());
    Identity::from_ed25519_seed(seed)
}
