//! The peers of one fetch: those in use, those that are yet to be asked, and those that have lied.

use alloc::{
    collections::{BTreeSet, VecDeque},
    vec::Vec,
};

use septa_core::PeerId;

use super::source::Source;

/// Maximum number of peers that a fetch follows. Bounds its memory, and its work for each piece.
pub(super) const MAX_SOURCES: usize = 32;
/// Peers that other peers bring in are added only below this number. Stops them from crowding out the neighbours.
pub(super) const MAX_REFERRED: usize = 20;
/// Maximum number of peers that wait to be asked, and of excluded ones. Stops fresh identities from filling memory.
pub(super) const MAX_LISTED: usize = 4096;

#[derive(Default, Debug)]
pub(super) struct Sources {
    /// A source stays until its requests have ended.
    pub(super) active: Vec<Source>,
    /// Each with whether the application has named it.
    candidates: VecDeque<(PeerId, bool)>,
    excluded: BTreeSet<PeerId>,
}

impl Sources {
    pub(super) fn get_mut(&mut self, peer: &PeerId) -> Option<&mut Source> {
        self.active.iter_mut().find(|source| source.peer == *peer)
    }

    pub(super) fn is_excluded(&self, peer: &PeerId) -> bool {
        self.excluded.contains(peer)
    }

    pub(super) fn has_candidates(&self) -> bool {
        !self.candidates.is_empty()
    }

    pub(super) fn wants_referrals(&self) -> bool {
        self.active.len() < MAX_REFERRED
    }

    /// Adds a peer that the application has named, ahead of all others.
    pub(super) fn add_named(&mut self, peer: PeerId) {
        self.candidates.push_front((peer, true));
        self.candidates.truncate(MAX_LISTED);
    }

    pub(super) fn add_neighbour(&mut self, peer: PeerId) {
        if let Some(source) = self.get_mut(&peer) {
            source.paused_until = None;
        } else if self.candidates.len() < MAX_LISTED {
            self.candidates.push_back((peer, false));
        }
    }

    pub(super) fn remove_neighbour(&mut self, peer: &PeerId) {
        self.candidates.retain(|(other, is_named)| *is_named || other != peer);
    }

    /// Adds a peer that is said to fetch or hold the content. False if it is known, or there is no room.
    pub(super) fn add_referred(&mut self, peer: PeerId) -> bool {
        let is_new = self.wants_referrals() && self.insert(peer, false);
        if let Some(source) = self.get_mut(&peer) {
            source.knows_id = true;
        }
        is_new
    }

    /// Makes the next candidate a source, if there is room, and returns its index.
    pub(super) fn promote(&mut self) -> Option<usize> {
        let index = self.active.len();
        if index >= MAX_SOURCES {
            return None;
        }
        loop {
            let (peer, is_named) = self.candidates.pop_front()?;
            if self.insert(peer, is_named) {
                return Some(index);
            }
        }
    }

    pub(super) fn exclude(&mut self, peer: PeerId) {
        if self.excluded.len() >= MAX_LISTED {
            self.excluded.pop_first();
        }
        self.excluded.insert(peer);
        if let Some(source) = self.get_mut(&peer) {
            source.offer = None;
        }
        self.remove_if_idle(&peer);
    }

    pub(super) fn remove_if_idle(&mut self, peer: &PeerId) {
        self.active.retain(|source| source.peer != *peer || !source.is_idle());
    }

    /// Makes room for new peers in a full table: the dead go, and with `is_starved` half of all.
    pub(super) fn thin_out(&mut self, is_starved: bool) {
        if self.wants_referrals() {
            return;
        }
        // Kept peers go last: the only provider may be about to return.
        for spares_kept in [true, false] {
            let mut excess = self.active.len().saturating_sub(MAX_SOURCES / 2);
            self.active.retain(|source| {
                let is_useless = source.is_idle() && (is_starved || source.failures > 0);
                let goes = excess > 0 && is_useless && !(spares_kept && source.is_kept);
                excess = excess.saturating_sub(goes.into());
                !goes
            });
        }
    }

    /// Makes the fetch look at every offer again, because it wants other parts than before.
    pub(super) fn reconsider(&mut self) {
        for source in &mut self.active {
            source.is_exhausted = false;
        }
    }

    fn insert(&mut self, peer: PeerId, is_kept: bool) -> bool {
        let is_new = !self.is_excluded(&peer) && self.get_mut(&peer).is_none();
        if is_new {
            self.active.push(Source::new(peer, is_kept));
        }
        is_new
    }
}
