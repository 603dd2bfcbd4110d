//! The ids of recent messages whose signature held.

use alloc::collections::{BTreeMap, VecDeque, btree_map::Entry};

use septa_core::Instant;

use super::{cache::Serial, keys::IdKey};
use crate::gossip::{Config, Ticket};

/// The reserve is cut into at least this many shares, so that some remain for peers that connect later.
const MIN_SHARES: usize = 16;

/// The first valid copy under an id.
#[derive(Clone, Copy)]
pub(crate) struct FirstCopy {
    /// The hash of its bytes.
    pub(crate) fingerprint: u64,
    pub(crate) outcome: Outcome,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It waits for a verdict, or was ignored if the ticket has ended.
    Unaccepted(Ticket),
    Rejected,
    /// It was delivered. Holds its place in the cache, if it got one.
    Accepted(Option<Serial>),
}

/// Never forgets an id early: a flood would otherwise let old messages go round again.
#[derive(Default)]
pub(crate) struct Seen {
    ids: BTreeMap<IdKey, FirstCopy>,
    /// When each id expires, and the hash of the peer that brought it.
    expiries: VecDeque<(Instant, IdKey, u64)>,
    /// The number of ids that each peer has brought.
    shares: BTreeMap<u64, usize>,
}

impl Seen {
    pub(crate) fn len(&self) -> usize {
        self.ids.len()
    }

    pub(crate) fn get(&self, id: IdKey) -> Option<FirstCopy> {
        self.ids.get(&id).copied()
    }

    pub(crate) fn get_mut(&mut self, id: IdKey) -> Option<&mut FirstCopy> {
        self.ids.get_mut(&id)
    }

    /// Whether `forwarder`, one of `peers`, can add an id. The last quarter is for peers that have brought few.
    pub(crate) fn has_room(&self, config: &Config, forwarder: u64, peers: usize) -> bool {
        let free = config.max_seen.saturating_sub(self.len());
        let reserve = config.max_seen / 4;
        let share = reserve.div_ceil(peers.max(MIN_SHARES));
        free > reserve || (free > 0 && self.shares.get(&forwarder).is_none_or(|used| *used < share))
    }

    /// Adds an id until `expiry`, unless it is known.
    pub(crate) fn insert(&mut self, expiry: Instant, id: IdKey, forwarder: u64, copy: FirstCopy) {
        let Entry::Vacant(entry) = self.ids.entry(id) else { return };
        entry.insert(copy);
        self.expiries.push_back((expiry, id, forwarder));
        let used = self.shares.entry(forwarder).or_default();
        *used = used.saturating_add(1);
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        while let Some(&(_, id, forwarder)) = self.expiries.front().filter(|(expiry, ..)| *expiry <= now) {
            self.expiries.pop_front();
            self.ids.remove(&id);
            match self.shares.get_mut(&forwarder) {
                Some(used) if *used > 1 => *used = used.saturating_sub(1),
                _ => _ = self.shares.remove(&forwarder),
            }
        }
        self.expiries.shrink_to(self.expiries.len().saturating_mul(4));
    }
}
