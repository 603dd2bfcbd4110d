//! The tracked peers, indexed by their deadlines.

use super::record::Peer;
use crate::{
    Instant, PeerId,
    collections::{OrdMap, OrdSet},
    room::GiveBack,
};

/// The peers that are persistent, connected, being dialed, or in backoff or cooldown.
#[derive(Default, Debug)]
pub(crate) struct Peers {
    records: OrdMap<PeerId, Peer>,
    timers: OrdSet<(Instant, PeerId)>,
    /// Peers that are tracked only for their cooldown, at most `Config::max_cooling`.
    cooling: OrdSet<(Instant, PeerId)>,
}

impl Peers {
    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn contains(&self, id: &PeerId) -> bool {
        self.records.contains_key(id)
    }

    pub(crate) fn get(&self, id: &PeerId) -> Option<&Peer> {
        self.records.get(id)
    }

    pub(crate) fn get_mut(&mut self, id: &PeerId) -> Option<&mut Peer> {
        self.records.get_mut(id)
    }

    pub(crate) fn get_or_insert_with(&mut self, id: PeerId, create: impl FnOnce() -> Peer) -> &mut Peer {
        self.records.entry(id).or_insert_with(create)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &PeerId> {
        self.records.keys()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&PeerId, &Peer)> {
        self.records.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&PeerId, &mut Peer)> {
        self.records.iter_mut()
    }

    /// The peers that have a deadline, the earliest first.
    pub(crate) fn timers(&self) -> &OrdSet<(Instant, PeerId)> {
        &self.timers
    }

    /// The peers that are tracked only for their cooldown, by its end.
    pub(crate) fn cooling(&self) -> &OrdSet<(Instant, PeerId)> {
        &self.cooling
    }

    /// Sets a peer's next deadline, and the end of the cooldown if it is tracked for nothing else.
    pub(super) fn set_timers(&mut self, id: PeerId, deadline: Option<Instant>, cooling: Option<Instant>) {
        if let Some(peer) = self.records.get_mut(&id) {
            reindex(&mut self.timers, id, &mut peer.armed, deadline);
            reindex(&mut self.cooling, id, &mut peer.cooling, cooling);
        }
    }

    /// Takes the timer of the oldest cooldown, if more than `max` are running.
    pub(super) fn pop_excess_cooldown(&mut self, max: usize) -> Option<PeerId> {
        if self.cooling.len() <= max {
            return None;
        }
        let (_, id) = self.cooling.pop_first()?;
        let peer = self.records.get_mut(&id)?;
        peer.cooling = None;
        peer.until = None;
        Some(id)
    }

    pub(super) fn remove(&mut self, id: PeerId) {
        self.set_timers(id, None, None);
        self.records.remove(&id);
    }

    pub(crate) fn release_memory(&mut self) {
        self.timers.give_back_if_empty();
        self.cooling.give_back_if_empty();
    }
}

/// Moves a peer within an index, from the time `key` to `new`.
fn reindex(index: &mut OrdSet<(Instant, PeerId)>, id: PeerId, key: &mut Option<Instant>, new: Option<Instant>) {
    if *key == new {
        return;
    }
    if let Some(old) = *key {
        index.remove(&(old, id));
    }
    if let Some(new) = new {
        index.insert((new, id));
    }
    *key = new;
}
