//! Chooses the content to evict: the least recently used first, and never the node's own.

use std::collections::{BTreeMap, BTreeSet};

use septa_mesh::hash::ContentId;

use super::files::Standing;

/// The most fetched contents that a node remembers. Stops tiny ones from filling the memory and the inodes.
const MAX_FETCHED: usize = 100_000;

#[derive(Default)]
pub(super) struct Usage {
    /// Each with the bytes that it takes in the store.
    items: BTreeMap<ContentId, (Standing, u64)>,
    evictable: BTreeSet<(u64, ContentId)>,
    bytes: u64,
    last_use: u64,
}

impl Usage {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn get(&self, id: ContentId) -> (Standing, u64) {
        self.items.get(&id).copied().unwrap_or_default()
    }

    pub(super) fn insert(&mut self, id: ContentId, standing: Standing, size: u64) {
        self.remove(id);
        self.items.insert(id, (standing, size));
        self.evictable.extend((!standing.is_own).then_some((standing.used, id)));
        self.bytes += size;
        self.last_use = self.last_use.max(standing.used);
    }

    pub(super) fn remove(&mut self, id: ContentId) {
        if let Some((standing, size)) = self.items.remove(&id) {
            self.evictable.remove(&(standing.used, id));
            self.bytes -= size;
        }
    }

    /// Makes content the most recently used. It stays own, and keeps the room that it has.
    pub(super) fn renew(&mut self, id: ContentId, is_own: bool, size: u64) -> Standing {
        let (before, reserved) = self.get(id);
        let standing = Standing { used: self.last_use + 1, is_own: is_own || before.is_own };
        self.insert(id, standing, size.max(reserved));
        standing
    }

    /// Notes a use, and returns its number if the order has changed.
    pub(super) fn touch(&mut self, id: ContentId) -> Option<u64> {
        let (standing, _) = *self.items.get(&id)?;
        if standing.is_own || standing.used == self.last_use {
            return None;
        }
        Some(self.renew(id, false, 0).used)
    }

    /// Returns the content to evict so that at most `limit` bytes remain, and whether that suffices.
    pub(super) fn victims(&self, limit: u64, is_busy: impl Fn(&ContentId) -> bool) -> (Vec<ContentId>, bool) {
        let mut victims = Vec::new();
        let mut bytes = self.bytes;
        for &(_, id) in self.evictable.iter().filter(|(_, id)| !is_busy(id)) {
            let are_too_many = self.evictable.len() - victims.len() > MAX_FETCHED;
            let size = self.get(id).1;
            if !are_too_many && bytes <= limit {
                break;
            }

            if are_too_many || size > 0 {
                victims.push(id);
                bytes -= size;
            }
        }
        (victims, bytes <= limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_evicts_its_oldest_idle_entry() {
        let (mut usage, id) = (Usage::default(), |number: usize| ContentId::of(&number.to_be_bytes()));
        (0..=MAX_FETCHED).for_each(|number| _ = usage.renew(id(number), number == 0, 0));
        assert_eq!(usage.victims(0, |_| false), (vec![], true));
        usage.renew(id(usize::MAX), false, 0);
        assert_eq!(usage.victims(0, |busy| *busy == id(1)), (vec![id(2)], true));
    }
}
