//! Chooses the lookups that fill the table and make this node known.

use core::{iter, time::Duration};

use septa_core::{Instant, PeerId, SeedStream};

use super::{K, Key, key::Distance, lookup::BETA, table::Table};

const INTERVAL: Duration = Duration::from_secs(600);
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The last bucket that gets a lookup. A key in it takes about 8,000 hashes to find.
const MAX_BUCKET: u32 = 12;

/// A round looks up this node's id, and then a random key in each bucket that lies beyond the `K` closest peers.
#[derive(Default, Debug)]
pub(super) struct Refresh {
    /// The start of the next round. `None` during a round, and before the first peer.
    pub(super) due: Option<Instant>,
    /// `None` between rounds.
    next_bucket: Option<u32>,
    pause: Duration,
    /// The number and the radius of the closest peers after the last round.
    closest: (usize, Option<Distance>),
}

impl Refresh {
    pub(super) fn joining(now: Instant) -> Self {
        Self { due: Some(now), pause: FIRST_PAUSE, ..Self::default() }
    }

    /// Returns the key of the next lookup, and how many servers it has to find. Called while none is running.
    pub(super) fn poll(
        &mut self,
        now: Instant,
        local: PeerId,
        table: &Table,
        rng: &mut SeedStream,
    ) -> Option<(Key, usize)> {
        if self.due.take_if(|due| *due <= now).is_some() {
            self.next_bucket = Some(0);
            return Some((local.into(), K));
        }
        let next = self.next_bucket?;
        let last = table.radius().map(|radius| radius.bucket().min(MAX_BUCKET));
        // Nodes that start together ask servers that know nothing yet. So rounds repeat until they bring no change.
        let closest = (table.len().min(K), table.radius());
        // With an empty table the node has not joined, and a server that has stalled may respond again.
        let has_settled = closest == self.closest && table.len() > 0;
        // While the node joins, its entries are fresh, and only the last round fills the buckets.
        let wanted = if has_settled { K } else { 1 };
        let needs_lookup = |bucket: &u32| self.pause == INTERVAL || table.bucket_len(*bucket) < wanted;
        if let Some(bucket) = (next..).take_while(|bucket| Some(*bucket) <= last).find(needs_lookup) {
            self.next_bucket = bucket.checked_add(1);
            // A SHA-256 multihash is also a peer id, which js-libp2p expects here.
            let mut keys = iter::repeat_with(|| Key::sha256(&rng.next_key()));
            return keys.find(|key| table.bucket_of(key.point()) == bucket).map(|key| (key, BETA));
        }
        let pause = if has_settled { INTERVAL } else { self.pause };
        let due = Some(now.saturating_add(pause));
        *self = Self { due, next_bucket: None, pause: pause.saturating_mul(2).min(INTERVAL), closest };
        None
    }
}
