//! The connections of a host, in a table whose index is part of their id.

use alloc::{boxed::Box, vec::Vec};

use super::Entry;
use crate::{ConnectionId, PeerId, collections::sort_by_key, node::AttemptId};

/// Bits of a [`ConnectionId`] that are the index. The others count up, so that an id is never used twice, and ids are
/// ordered by age.
const INDEX_BITS: u32 = 24;
/// Maximum number of entries. The limits of a node are far lower.
const MAX_SLOTS: usize = 1 << INDEX_BITS;

#[derive(Debug, Default)]
pub(super) struct Slots {
    slots: Vec<Slot>,
    free: Vec<u32>,
    /// Ids given out so far.
    count: u64,
    next_serial: u32,
    /// Calls of [`at`](Self::at): a measure of work that does not depend on a clock.
    #[cfg(test)]
    pub(super) visits: usize,
}

#[derive(Debug)]
enum Slot {
    Free,
    Reserved(Box<Reserved>),
    Live(Box<Entry>),
    /// The entry is [lent](Slots::lend).
    Lent {
        id: ConnectionId,
        serial: u32,
    },
}

/// A socket that has no connection yet.
#[derive(Debug)]
pub(super) struct Reserved {
    id: ConnectionId,
    pub(super) attempt: Option<AttemptId>,
    /// The peer that a guest expects.
    pub(super) guest_of: Option<PeerId>,
    pub(super) tag: u64,
    /// Whether the caller was told to connect it.
    pub(super) is_started: bool,
}

impl Slots {
    /// Reserves an entry and returns its id. `None` if the table is full.
    pub(super) fn reserve(&mut self, attempt: Option<AttemptId>) -> Option<ConnectionId> {
        let index = match self.free.pop() {
            Some(index) => index,
            None if self.slots.len() >= MAX_SLOTS => return None,
            None => {
                let index = u32::try_from(self.slots.len()).ok()?;
                self.slots.push(Slot::Free);
                index
            }
        };
        self.count = self.count.saturating_add(1);
        let id = ConnectionId(self.count.wrapping_shl(INDEX_BITS) | u64::from(index));
        *self.slots.get_mut(index as usize)? =
            Slot::Reserved(Box::new(Reserved { id, attempt, guest_of: None, tag: 0, is_started: false }));
        Some(id)
    }

    pub(super) fn reserved(&mut self, id: ConnectionId) -> Option<&mut Reserved> {
        match self.slots.get_mut(index_of(id) as usize)? {
            Slot::Reserved(reserved) if reserved.id == id => Some(reserved),
            _ => None,
        }
    }

    /// Records that the caller is told to connect a socket. False if the dial was aborted in the meantime.
    pub(super) fn start_dial(&mut self, id: ConnectionId) -> bool {
        let Some(reserved) = self.reserved(id) else { return false };
        reserved.is_started = true;
        true
    }

    /// Takes an entry out of the table until [`fill`](Self::fill) puts it back.
    #[inline]
    pub(super) fn lend(&mut self, id: ConnectionId) -> Option<Box<Entry>> {
        let serial = self.get(id)?.serial;
        match core::mem::replace(self.slots.get_mut(index_of(id) as usize)?, Slot::Lent { id, serial }) {
            Slot::Live(entry) => Some(entry),
            _ => None,
        }
    }

    /// Puts an entry into the slot that is reserved for it.
    #[inline]
    pub(super) fn fill(&mut self, entry: Box<Entry>) {
        if let Some(slot) = self.slots.get_mut(index_of(entry.id) as usize) {
            *slot = Slot::Live(entry);
        }
    }

    /// Frees the entry. Its id names nothing from now on.
    pub(super) fn free(&mut self, id: ConnectionId) {
        let index = index_of(id);
        let is_known = self.get(id).is_some() || self.reserved(id).is_some();
        if is_known && let Some(slot) = self.slots.get_mut(index as usize) {
            *slot = Slot::Free;
            self.free.push(index);
            if self.free.len() == self.slots.len() {
                self.slots = Vec::new();
                self.free = Vec::new();
            }
        }
    }

    #[inline]
    pub(super) fn at(&mut self, index: u32) -> Option<&mut Entry> {
        #[cfg(test)]
        {
            self.visits = self.visits.saturating_add(1);
        }
        match self.slots.get_mut(index as usize) {
            Some(Slot::Live(entry)) => Some(entry),
            _ => None,
        }
    }

    #[inline]
    pub(super) fn get_mut(&mut self, id: ConnectionId) -> Option<&mut Entry> {
        self.at(index_of(id)).filter(|entry| entry.id == id)
    }

    #[inline]
    pub(super) fn get(&self, id: ConnectionId) -> Option<&Entry> {
        match self.slots.get(index_of(id) as usize) {
            Some(Slot::Live(entry)) if entry.id == id => Some(entry),
            _ => None,
        }
    }

    pub(super) fn next_serial(&mut self) -> u32 {
        let serial = self.next_serial;
        self.next_serial = serial.wrapping_add(1);
        serial
    }

    /// The ids of all connections, the oldest first.
    pub(super) fn connections(&self) -> Vec<ConnectionId> {
        let id = |slot: &Slot| match slot {
            Slot::Live(entry) => Some((entry.id, entry.serial)),
            Slot::Lent { id, serial } => Some((*id, *serial)),
            Slot::Free | Slot::Reserved(_) => None,
        };
        let mut all: Vec<_> = self.slots.iter().filter_map(id).collect();
        sort_by_key(&mut all, |(_, serial)| serial.wrapping_sub(self.next_serial));
        all.into_iter().map(|(id, _)| id).collect()
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.slots.iter().filter_map(|slot| if let Slot::Live(entry) = slot { Some(&**entry) } else { None })
    }

    pub(super) fn entries_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.slots.iter_mut().filter_map(|slot| if let Slot::Live(entry) = slot { Some(&mut **entry) } else { None })
    }

    /// Entries in use.
    pub(super) fn len(&self) -> usize {
        self.slots.len().saturating_sub(self.free.len())
    }
}

#[inline]
pub(super) fn index_of(id: ConnectionId) -> u32 {
    u32::try_from(id.0 & (MAX_SLOTS as u64).saturating_sub(1)).unwrap_or(u32::MAX)
}
