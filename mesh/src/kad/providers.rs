//! The provider records that a server stores for others.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{cmp::Reverse, mem, time::Duration};

use septa_core::{Instant, PeerId, SeedStream, log, metrics::Tally, node::Prefix};

use super::{Config, Contact, K, key::Point};
use crate::sample::shuffled;

const LIFETIME: Duration = Duration::from_secs(48 * 3600);
/// A provider that has not renewed its record for this long has probably left. Providers renew at least daily.
const RENEWAL_OVERDUE: Duration = Duration::from_secs(26 * 3600);
/// Maximum number of a key's providers in one public IP group. Stops one network from taking all places.
const MAX_OF_GROUP: usize = 3;
/// The number of records that a provider keeps in a full store. Stops a flood from displacing small providers.
const SHARE: usize = 1000;

/// Why a record was dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Loss {
    StoreFull,
    /// It has made room in a full store for the record of a smaller provider.
    Displaced,
    PeerLimit,
    /// Its key has enough providers, in all or from its IP group.
    KeyFull,
}

/// The labels of [`Loss`].
pub(super) const LOSSES: &[&str] = &["store_full", "displaced", "peer_limit", "key_full"];

#[derive(Default, Debug)]
pub(super) struct Providers {
    by_key: BTreeMap<Point, Vec<Record>>,
    /// Each provider's latest addresses, and the number of its records.
    by_peer: BTreeMap<PeerId, (Contact, usize)>,
    by_expiry: BTreeSet<(Instant, Point, PeerId)>,
    /// For each provider with more than [`SHARE`] records, as many of its keys as it has beyond that.
    surplus: BTreeMap<PeerId, BTreeSet<Point>>,
    pub(super) dropped: Tally,
    /// The log has told that the store is full, and a fifth of it has not been free since.
    is_full_logged: bool,
    is_peer_limit_logged: bool,
}

#[derive(Debug)]
struct Record {
    peer: PeerId,
    group: Option<Prefix>,
    /// When it was first stored. Renewals keep this.
    since: Instant,
    expires: Instant,
}

impl Providers {
    pub(super) fn len(&self) -> usize {
        self.by_expiry.len()
    }

    pub(super) fn of(&self, key: Point) -> impl Iterator<Item = &Contact> {
        self.by_key.get(&key).into_iter().flatten().filter_map(|record| self.contact(&record.peer))
    }

    /// Returns the providers of a key, and `own`. Those that are likely to be alive are among the first [`K`].
    ///
    /// A record outlives its provider by up to two days, so present providers come first, and then those that have
    /// announced last. They get only some places that way, or strangers could hide all others. The rest is random.
    pub(super) fn likeliest_first<'a>(
        &'a self,
        key: Point,
        own: Option<&'a Contact>,
        is_present: impl Fn(&PeerId) -> bool,
        rng: &mut SeedStream,
    ) -> Vec<&'a Contact> {
        let mut records = Vec::from_iter(self.by_key.get(&key).into_iter().flatten());
        records.sort_by_key(|record| Reverse(record.expires));
        let mut rest = Vec::from_iter(records.into_iter().filter_map(|record| self.contact(&record.peer)).chain(own));

        let present = rest.iter().copied().filter(|provider| is_present(&provider.id)).collect();
        let mut ordered = Vec::from_iter(shuffled(present, rng).take(K / 2));
        rest.retain(|provider| !ordered.contains(provider));
        if rest.len().saturating_add(ordered.len()) > K {
            ordered.extend(shuffled(rest.drain(..K / 4).collect(), rng));
        }
        ordered.extend(shuffled(rest, rng));
        ordered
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
        let known = self.by_key.get(&key).into_iter().flatten().find(|record| record.peer == peer);
        let since = known.map_or(now, |record| record.since);
        // First, so that a full store still renews its records.
        self.remove(key, peer);

        let others = self.by_key.get(&key).map_or(&[][..], Vec::as_slice);
        let held = self.by_peer.get(&peer).map_or(0, |(_, held)| *held);
        let is_key_full = others.len() >= config.max_records_per_key || is_group_full(others, group);
        let refusal = match () {
            () if is_key_full => Some(Loss::KeyFull),
            () if held >= config.max_records_per_peer => Some(Loss::PeerLimit),
            () if self.len() >= config.max_records && !self.make_room(config, held) => Some(Loss::StoreFull),
            () => None,
        };
        if let Some(loss) = refusal {
            self.report(config, loss, peer);
            return false;
        }

        self.by_key.entry(key).or_insert_with(|| Vec::with_capacity(1)).push(Record { peer, group, since, expires });
        self.by_peer.insert(peer, (provider, held.saturating_add(1)));
        self.by_expiry.insert((expires, key, peer));
        if held >= SHARE {
            self.surplus.entry(peer).or_default().insert(key);
        }
        true
    }

    /// If `key` has no place for `newcomer`, removes the oldest record of a provider that may have left.
    ///
    /// A connected provider stays. So does the older half of those that renew on time, which a flood of identities
    /// therefore cannot displace.
    pub(super) fn displace_departed(
        &mut self,
        now: Instant,
        config: &Config,
        key: Point,
        newcomer: PeerId,
        group: Option<Prefix>,
        is_connected: impl Fn(&PeerId) -> bool,
    ) {
        let Some(records) = self.by_key.get(&key) else { return };
        let is_group_full = is_group_full(records, group);
        let is_full = is_group_full || records.len() >= config.max_records_per_key;
        if !is_full || records.iter().any(|record| record.peer == newcomer) {
            return;
        }

        let overdue = now.saturating_add(LIFETIME.saturating_sub(RENEWAL_OVERDUE));
        let mut rivals = Vec::from_iter(records.iter().filter(|record| !is_group_full || record.group == group));
        rivals.sort_by_key(|record| record.since);
        let seniors = rivals.len().div_ceil(2);
        let gives_way = |(place, record): &(usize, &Record)| {
            (*place >= seniors || record.expires <= overdue) && !is_connected(&record.peer)
        };
        let departed = rivals.into_iter().enumerate().filter(gives_way).map(|(_, record)| record);
        if let Some(peer) = departed.min_by_key(|record| record.expires).map(|record| record.peer) {
            self.remove(key, peer);
            self.report(config, Loss::KeyFull, peer);
        }
    }

    /// Removes a record of the largest provider, for one that has `held` records. False if that would not be fairer.
    fn make_room(&mut self, config: &Config, held: usize) -> bool {
        let Some((&largest, keys)) = self.surplus.iter().max_by_key(|(_, keys)| keys.len()) else { return false };
        let is_fairer = keys.len().saturating_add(SHARE) > held.saturating_add(1);
        let Some(&key) = keys.first().filter(|_| is_fairer) else { return false };
        self.remove(key, largest);
        self.report(config, Loss::Displaced, largest);
        true
    }

    /// Counts a dropped record of `peer`, and logs the first of a lasting cause.
    fn report(&mut self, config: &Config, loss: Loss, peer: PeerId) {
        self.dropped.count(LOSSES.get(loss as usize).copied().unwrap_or_default());
        match loss {
            Loss::StoreFull | Loss::Displaced if !mem::replace(&mut self.is_full_logged, true) => {
                log!(
                    WARN,
                    "the DHT store is full and drops provider records; raise `max_records`",
                    limit = config.max_records,
                    peer = peer,
                );
            }
            Loss::PeerLimit if !mem::replace(&mut self.is_peer_limit_logged, true) => {
                log!(
                    WARN,
                    "the DHT store drops provider records of a peer; raise `max_records_per_peer`",
                    limit = config.max_records_per_peer,
                    peer = peer,
                );
            }
            // A popular key is found without its further providers.
            _ => {}
        }
    }

    pub(super) fn next_expiry(&self) -> Option<Instant> {
        self.by_expiry.first().map(|(at, ..)| *at)
    }

    pub(super) fn expire(&mut self, now: Instant, config: &Config) {
        while let Some(&(_, key, peer)) = self.by_expiry.first().filter(|(at, ..)| *at <= now) {
            self.remove(key, peer);
        }
        if self.is_full_logged && self.len().saturating_mul(5) < config.max_records.saturating_mul(4) {
            self.is_full_logged = false;
            log!(INFO, "the DHT store has room again");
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

        if let Some(keys) = self.surplus.get_mut(&peer) {
            if !keys.remove(&key) {
                keys.pop_first();
            }
            if keys.is_empty() {
                self.surplus.remove(&peer);
            }
        }
    }
}

fn is_group_full(records: &[Record], group: Option<Prefix>) -> bool {
    group.is_some() && records.iter().filter(|record| record.group == group).count() >= MAX_OF_GROUP
}
