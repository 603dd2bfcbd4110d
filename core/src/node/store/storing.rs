//! Takes a snapshot of a node, and creates a node from one.

use alloc::vec::Vec;

use super::ban_age::BanAge;
use crate::{
    Instant, InvalidConfig, PeerId, Seed,
    node::{Book, Config, Intent, Node, Restored, Snapshot, WallTime},
};

impl Node {
    /// Creates a node from a [`snapshot`](Self::snapshot), and reports how much of it could be used. `wall` is the
    /// current time.
    ///
    /// Persistent peers are dialed at once, or spread over [`Config::dial_spread`].
    ///
    /// # Errors
    /// Returns the invalid values of `config`.
    pub fn restored(
        config: Config,
        local: PeerId,
        now: Instant,
        seed: Seed,
        snapshot: Snapshot,
        wall: WallTime,
    ) -> Result<(Self, Restored), InvalidConfig> {
        let mut node = Self::new(config, local, now, seed)?;
        node.ban_age = BanAge::restored(&snapshot, now, wall);
        let (book, restored) = Book::restore(node.config.book, snapshot.peers, now, wall);
        node.book = book;
        for record in &snapshot.bans {
            // If there is no room, the earlier bans stay.
            let _ = node.bans.restore(now, wall, record);
        }

        let persistent: Vec<PeerId> =
            node.book.peers().filter(|peer| node.book.intent(peer) == Some(Intent::Persistent)).copied().collect();
        for peer in persistent {
            node.resume(peer);
        }

        // Everything so far is in the snapshot.
        node.book.changed.begin();
        node.bans.changed.begin();
        Ok((node, restored))
    }

    /// Returns the state to store: the book and the bans. `wall` is the current time.
    pub fn snapshot(&self, now: Instant, wall: WallTime) -> Snapshot {
        let now = now.max(self.now);
        Snapshot { peers: self.book.snapshot(now, wall), bans: self.bans.to_records(now, wall).collect() }
    }

    /// A counter that increases when the content of [`snapshot`](Self::snapshot) may have changed, apart from the
    /// passing of time.
    ///
    /// Store a new snapshot when the value has changed since the last one. It never decreases, and values from
    /// different nodes cannot be compared.
    pub fn revision(&self) -> u64 {
        self.book.revision().saturating_add(self.bans.revision())
    }
}
