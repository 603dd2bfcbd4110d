//! The provider records that a server stores for others.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;

use septa_core::{Instant, PeerId, node::Prefix};

use super::{Config, Contact, key::Point};

const LIFETIME: Duration = Duration::from_secs(48 * 3600);
/// Maximum number of a key's providers in one public IP group. Stops one network from taking all places.
const MAX_OF_GROUP: usize = 3;

#[derive(Default, Debug)]
pub(super) struct Providers {
    by_key: BTreeMap<Point, Vec<Record>>,
    /// Each provider's latest addresses, and the number of its records.
    by_peer: BTreeMap<PeerId, (Contact, usize)>,
    by_expiry: BTreeSet<(Instant, Point, PeerId)>,
}

#[derive(Debug)]
struct Record {
    peer: PeerId,
    group: Option<Prefix>,
    expires: Instant,
}

impl Providers {
    pub(super) fn len(&self) -> usize {
        self.by_expiry.len()
    }

    pub(super) fn of(&self, key: Point) -> impl Iterator<Item = &Contact> {
        self.by_key.get(&key).into_iter().flatten().filter_map(|record| self.contact(&record.peer))
    }

    pub(super) fn contact(&self, peer: &PeerId) -> Option<&Contact> {
        self.by_peer.get(peer).map(|(contact, _)| contact)
    }

    /// Stores or renews a record. False if a limit forbids it.
    pub(super) fn insert(
        &mut self,
        now: Instant,
        config: &Config,
        key: Point,
        provider: Contact,
        group: Option<Prefix>,
    ) -> bool {
        let peer = provider.id;
        let expires = now.saturating_add(LIFETIME);
        // First, so that a full store still renews its records.
        self.remove(key, peer);

        let others = self.by_key.get(&key).map_or(&[][..], Vec::as_slice);
        let held = self.by_peer.get(&peer).map_or(0, |(_, held)| *held);
        let fits = self.len() < config.max_records
            && others.len() < config.max_records_per_key
            && held < config.max_records_per_peer
            && (group.is_none() || others.iter().filter(|other| other.group == group).count() < MAX_OF_GROUP);
        if fits {
            self.by_key.entry(key).or_insert_with(|| Vec::with_capacity(1)).push(Record { peer, group, expires });
            self.by_peer.insert(peer, (provider, held.saturating_add(1)));
            self.by_expiry.insert((expires, key, peer));
        }
        fits
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.by_expiry.first().map(|(at, ..)| *at)
    }

    pub(super) fn expire(&mut self, now: Instant) {
        while let Some(&(_, key, peer)) = self.by_expiry.first().filter(|(at, ..)| *at <= now) {
            self.remove(key, peer);
        }
    }

    fn remove(&mut self, key: Point, peer: PeerId) {
        let Some(records) = self.by_key.get_mut(&key) else { return };
        let Some(index) = records.iter().position(|record| record.peer == peer) else { return };
        self.by_expiry.remove(&(records.swap_remove(index).expires, key, peer));
        // Otherwise one record could keep the memory of a hundred.
        records.shrink_to(records.len().saturating_mul(2));
        if records.is_empty() {
            self.by_key.remove(&key);
        }
        match self.by_peer.get_mut(&peer) {
            Some((_, held @ 2..)) => *held = held.saturating_sub(1),
            _ => _ = self.by_peer.remove(&peer),
        }
    }
}
