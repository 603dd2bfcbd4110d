//! The entries that a peer has yet to be sent.

use alloc::{
    collections::{BTreeSet, VecDeque},
    vec::Vec,
};

use super::map::{Id, Map};

/// Maximum number of single writes queued for a peer. Stops a peer that does not read from filling memory. At the
/// limit, a write marks its whole leaf instead.
pub(super) const MAX_QUEUED: usize = 1024;

/// Holds only ids, so each entry is sent as it is by then.
#[derive(Default, Debug)]
pub(super) struct Backlog {
    writes: BTreeSet<Id>,
    /// The elements of `writes`, oldest first.
    order: VecDeque<Id>,
    /// Each leaf at most once, oldest first.
    leaves: VecDeque<u8>,
    /// The rest of the leaf that is being sent.
    current: Vec<Id>,
}

impl Backlog {
    pub(super) fn push_write(&mut self, id: Id) {
        if self.writes.len() == MAX_QUEUED {
            self.push_leaf(id.leaf());
        } else if self.writes.insert(id) {
            self.order.push_back(id);
        }
    }

    pub(super) fn push_leaf(&mut self, leaf: u8) {
        if !self.leaves.contains(&leaf) {
            self.leaves.push_back(leaf);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty() && self.leaves.is_empty() && self.current.is_empty()
    }

    pub(super) fn pop(&mut self, map: &Map) -> Option<Id> {
        if let Some(id) = self.order.pop_front() {
            self.writes.remove(&id);
            return Some(id);
        }
        while self.current.is_empty() {
            self.current.extend(map.ids(self.leaves.pop_front()?));
        }
        self.current.pop()
    }
}
