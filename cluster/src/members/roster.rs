//! The table of the other members, current and departed.

use alloc::vec::Vec;
use core::time::Duration;

use septa_core::{Instant, PeerId, machine::Peer};

use super::message::{LastHeard, Record};
use crate::view::MAX_MEMBERS;

/// Number of departed members at which each newcomer replaces the one that has been silent the longest. Stops years
/// of rolling updates from filling memory.
pub(super) const MAX_DEPARTED: usize = 64;

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) record: Record,
    /// False once it has left or is lost. The record stays, so that an older one cannot bring it back.
    pub(super) is_member: bool,
    /// When it last entered the view.
    pub(super) joined: Instant,
    /// The link on which this incarnation has said hello.
    pub(super) link: Option<Peer>,
    /// When this instance itself last heard it.
    pub(super) heard: Option<Instant>,
    /// When it is lost, unless there is another sign of life.
    pub(super) expires: Instant,
    pub(super) unlinked_since: Instant,
    pub(super) next_dial: Instant,
    /// The run that the current one has replaced. If that returns, both are running.
    pub(super) previous_run: Option<u64>,
}

impl Entry {
    pub(super) fn id(&self) -> PeerId {
        self.record.member.peer
    }

    pub(super) fn silence(&self, now: Instant) -> Duration {
        self.heard.map_or(Duration::MAX, |heard| now.saturating_duration_since(heard))
    }

    pub(super) fn last_heard(&self, now: Instant) -> LastHeard {
        LastHeard { run: self.record.run, revision: self.record.revision, silence: self.silence(now) }
    }

    /// Keeps the member for at least `time` after `from`.
    pub(super) fn keep(&mut self, from: Instant, time: Duration) {
        self.expires = self.expires.max(from.saturating_add(time));
    }

    pub(super) fn hear(&mut self, at: Instant, loss_timeout: Duration) {
        self.heard = self.heard.max(Some(at));
        self.keep(at, loss_timeout);
    }
}

/// Sorted by peer id.
#[derive(Default, Debug)]
pub(super) struct Roster(Vec<Entry>);

impl Roster {
    pub(super) fn get(&self, id: &PeerId) -> Option<&Entry> {
        self.0.get(self.search(id).ok()?)
    }

    pub(super) fn get_mut(&mut self, id: &PeerId) -> Option<&mut Entry> {
        self.search(id).ok().and_then(|index| self.0.get_mut(index))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.0.iter_mut()
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Entry> {
        self.0.iter().filter(|entry| entry.is_member)
    }

    pub(super) fn has_farewell(&self) -> bool {
        self.0.iter().any(|entry| entry.record.has_left)
    }

    /// Whether there is no room for another member. This instance counts, too.
    pub(super) fn is_full(&self) -> bool {
        self.members().count() >= MAX_MEMBERS - 1
    }

    /// Returns the entry with the record's peer id. A new one is no member yet.
    pub(super) fn entry(&mut self, now: Instant, record: &Record) -> Option<&mut Entry> {
        let id = record.member.peer;
        if self.get(&id).is_none() {
            self.make_room();
            let entry = Entry {
                record: record.clone(),
                is_member: false,
                joined: now,
                link: None,
                heard: None,
                expires: now,
                unlinked_since: now,
                next_dial: now,
                previous_run: None,
            };
            self.0.insert(self.search(&id).err()?, entry);
        }
        self.get_mut(&id)
    }

    fn make_room(&mut self) {
        let departed = self.0.iter().enumerate().filter(|(_, entry)| !entry.is_member);
        if departed.clone().count() >= MAX_DEPARTED
            && let Some((oldest, _)) = departed.min_by_key(|(_, entry)| entry.expires)
        {
            self.0.remove(oldest);
        }
    }

    fn search(&self, id: &PeerId) -> Result<usize, usize> {
        self.0.binary_search_by(|entry| entry.record.member.peer.cmp(id))
    }
}
