//! One instance's copy of the state.

use alloc::{collections::BTreeSet, string::String, vec::Vec};

use bytes::Bytes;
use septa_core::{
    Instant,
    machine::{Out, Peer, Violation},
};

use super::{
    config::{Config, Error, MAX_CLEARED, MAX_KEY_LEN, MAX_VALUE_LEN},
    entries::{self, Versions},
    links::Links,
    map::{Change, Id, Map, Stats, Write},
    message::Message,
};
use crate::{
    clock::{Clock, Stamp},
    wire::Writer,
};

/// One instance's copy of the shared map. Reading never waits for the network.
#[derive(Debug)]
pub struct State {
    config: Config,
    map: Map,
    links: Links,
    next_round: Instant,
    /// Whether new entries of peers are passed on, because not all members are linked.
    pub(crate) forwards: bool,
    /// Keys whose changes have not been polled. A set, so it has no more elements than the map.
    changed: BTreeSet<String>,
    /// Buckets whose new stamps have not been polled.
    cleared: BTreeSet<String>,
    writer: Writer,
}

impl State {
    pub(crate) fn new(config: Config, now: Instant) -> Self {
        Self {
            next_round: now.saturating_add(config.compare_interval),
            config,
            forwards: false,
            map: Map::default(),
            links: Links::default(),
            changed: BTreeSet::new(),
            cleared: BTreeSet::new(),
            writer: Writer::default(),
        }
    }

    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<&Bytes> {
        self.map.get(key)
    }

    /// Returns all keys with their values. Each call sorts them by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Bytes)> {
        let mut entries: Vec<_> = self.map.values().collect();
        entries.sort_unstable_by_key(|&(key, _)| key);
        entries.into_iter()
    }

    /// A hash that is equal on two instances if they hold the same writes and deletions.
    pub fn digest(&self) -> u128 {
        self.map.digest()
    }

    /// Returns the current size.
    pub fn stats(&self) -> Stats {
        self.map.stats()
    }

    /// Returns the quota that a write of a new key, or of the largest size, would exceed.
    pub(crate) fn exhausted_quota(&self) -> Option<Error> {
        let stats = self.stats();
        let Config { max_keys, max_bytes, .. } = &self.config;
        // A small quota is not exhausted just because the largest value would not fit.
        let reserve = (MAX_KEY_LEN + MAX_VALUE_LEN).min(max_bytes / 8);
        if stats.keys.saturating_add(stats.tombstones) >= *max_keys {
            Some(Error::TooManyKeys(*max_keys))
        } else {
            (stats.bytes.saturating_add(reserve) > *max_bytes).then_some(Error::TooManyBytes(*max_bytes))
        }
    }

    pub(crate) fn set(&mut self, now: Instant, clock: &mut Clock, key: &str, value: &[u8]) -> Result<(), Error> {
        if value.len() > MAX_VALUE_LEN {
            return Err(Error::ValueTooLong(value.len()));
        }
        self.write(now, clock, Write::Set { key: checked(key)?, value }).map(drop)
    }

    /// Leaves a tombstone even for an unknown key, because an earlier write may still be on its way.
    pub(crate) fn delete(&mut self, now: Instant, clock: &mut Clock, key: &str) -> Result<(), Error> {
        self.write(now, clock, Write::Delete(Id::of_key(checked(key)?))).map(drop)
    }

    /// Records that the bucket's entries with stamps below the returned one are void.
    pub(crate) fn clear(&mut self, now: Instant, clock: &mut Clock, bucket: &str) -> Result<Stamp, Error> {
        self.write(now, clock, Write::Clear { bucket: checked(bucket)? })
    }

    /// Records a clear whose stamp the clock has already made.
    pub(crate) fn clear_at(&mut self, bucket: &str, stamp: Stamp) {
        self.merge(stamp, Write::Clear { bucket });
        self.links.broadcast(Id::of_bucket(bucket));
    }

    /// The stamp of the bucket's latest [`clear`](Self::clear), or zero.
    pub(crate) fn cleared(&self, bucket: &str) -> Stamp {
        self.map.stamp(Id::of_bucket(bucket)).unwrap_or(Stamp::ZERO)
    }

    /// Returns a key that this or another instance has set or deleted.
    pub(crate) fn poll_changed(&mut self) -> Option<String> {
        self.changed.pop_first()
    }

    /// Returns a bucket that this or another instance has cleared.
    pub(crate) fn poll_cleared(&mut self) -> Option<(String, Stamp)> {
        let bucket = self.cleared.pop_first()?;
        let stamp = self.cleared(&bucket);
        Some((bucket, stamp))
    }

    /// Returns the entries that `known` lacks, including deletions and clears, for a snapshot with this `note`.
    pub(crate) fn export(&self, known: &Versions, note: &[u8]) -> Vec<u8> {
        entries::encode(&self.map, known, note)
    }

    /// Whether a merge of these writes would change nothing.
    pub(crate) fn includes(&self, versions: &Versions) -> bool {
        versions.are_in(&self.map)
    }

    /// Merges the result of [`export`](Self::export), and tells the peers what is new.
    pub(crate) fn import(&mut self, now: Instant, clock: &mut Clock, entries: &[u8]) {
        for (stamp, write) in entries::decode(entries).map_while(Result::ok) {
            clock.observe(now, stamp);
            if self.merge(stamp, write) {
                self.links.broadcast(write.id());
            }
        }
    }

    /// Whether this instance has everything that the peer had when the link began.
    pub(crate) fn is_synced_with(&self, peer: Peer) -> bool {
        self.links.get(peer).is_some_and(|link| link.is_synced)
    }

    /// Asks all peers, including later ones, to fetch what they lack and to confirm it.
    pub(crate) fn leave(&mut self) {
        self.links.leave();
    }

    /// Whether the peer has all writes from before [`leave`](Self::leave), and later ones have been sent.
    pub(crate) fn is_confirmed_by(&self, peer: Peer) -> bool {
        self.links.get(peer).is_some_and(|link| link.is_confirmed && link.backlog.is_empty())
    }

    pub(crate) fn handle_peer(&mut self, peer: Peer) {
        self.links.insert(peer);
    }

    pub(crate) fn handle_gone(&mut self, now: Instant, clock: &mut Clock, peer: Peer) {
        self.links.remove(peer, &self.map);
        clock.handle_gone(now, peer);
    }

    /// Handles a whole message, including the byte for its part.
    pub(crate) fn handle_message(
        &mut self,
        now: Instant,
        clock: &mut Clock,
        peer: Peer,
        message: &[u8],
    ) -> Result<(), Violation> {
        let Some(message) = Message::decode(message)?.filter(|_| self.links.get(peer).is_some()) else { return Ok(()) };
        match message {
            Message::Summary { clock: reading, digest, is_leaving } => {
                clock.handle_reading(now, peer, reading);
                self.links.handle_summary(peer, digest, is_leaving, &self.map);
            }
            Message::Ask(sums) => self.links.handle_ask(peer, &sums, &self.map),
            Message::Entry(stamp, write) => {
                clock.observe(now, stamp);
                if self.merge(stamp, write) && self.forwards {
                    self.links.forward(write.id(), peer);
                }
            }
            Message::End { is_leaving } => self.links.handle_end(peer, is_leaving, &self.map),
            Message::Confirm => self.links.handle_confirm(peer),
        }
        Ok(())
    }

    pub(crate) fn poll_peer(&mut self) -> Option<Peer> {
        self.links.poll_peer()
    }

    /// Writes the next message for the peer. False if there is none.
    pub(crate) fn poll_message(&mut self, now: Instant, clock: &Clock, peer: Peer, out: &mut Out) -> bool {
        let Some(message) = self.links.poll_message(peer, clock.reading(now), &self.map) else { return false };
        out.write(message.encode(&mut self.writer));
        true
    }

    pub(crate) fn poll_timeout(&self) -> Instant {
        self.next_round
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        if now >= self.next_round {
            self.next_round = now.saturating_add(self.config.compare_interval);
            self.links.begin_round(&self.map);
        }
    }

    fn write(&mut self, now: Instant, clock: &mut Clock, write: Write<'_>) -> Result<Stamp, Error> {
        let id = write.id();
        self.check_quotas(id, write)?;
        let stamp = clock.stamp(now)?;
        self.merge(stamp, write);
        self.links.broadcast(id);
        Ok(stamp)
    }

    /// Refuses only growth, so that a state that a merge has taken past its quotas can still be changed and shrunk.
    fn check_quotas(&self, id: Id, write: Write<'_>) -> Result<(), Error> {
        let stats = self.stats();
        let is_new = self.map.stamp(id).is_none();
        let Config { max_keys, max_bytes, .. } = self.config;
        match write {
            Write::Clear { .. } if is_new && stats.cleared >= MAX_CLEARED => Err(Error::TooManyCleared),
            Write::Clear { .. } => Ok(()),
            _ if is_new && stats.keys.saturating_add(stats.tombstones) >= max_keys => Err(Error::TooManyKeys(max_keys)),
            _ if self.map.bytes_after(id, write) > max_bytes.max(stats.bytes) => Err(Error::TooManyBytes(max_bytes)),
            _ => Ok(()),
        }
    }

    /// Returns whether the entry is new.
    fn merge(&mut self, stamp: Stamp, write: Write<'_>) -> bool {
        let before = self.map.digest();
        match self.map.merge(stamp, write) {
            Some(Change::Key(key)) => _ = self.changed.insert(key),
            Some(Change::Cleared(bucket)) => _ = self.cleared.insert(bucket),
            None => {}
        }
        self.map.digest() != before
    }
}

fn checked(key: &str) -> Result<&str, Error> {
    if key.len() > MAX_KEY_LEN { Err(Error::KeyTooLong(key.len())) } else { Ok(key) }
}
