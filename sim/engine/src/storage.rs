//! The storage of a simulated host, which survives its restarts.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use septa_core::node::{Changes, Snapshot};
use septa_driver::storage::{Loaded, Storage, StorageError, Update};

use crate::rng::LazyRng;

/// A disk that stores one snapshot, and that can fail during a write.
pub(crate) struct SimStorage {
    state: Mutex<State>,
}

struct State {
    rng: LazyRng,
    content: Content,
    /// The next store is interrupted.
    is_to_tear: bool,
    /// Number of corrupt snapshots that were set aside.
    corrupt: u32,
    on_torn: Arc<dyn Fn() + Send + Sync>,
}

enum Content {
    Nothing,
    Snapshot(Box<Snapshot>),
    /// An incomplete snapshot.
    Torn,
}

impl SimStorage {
    /// Creates an empty disk. `on_torn` is called for an interrupted store, while the host's code runs.
    pub(crate) fn new(rng: LazyRng, on_torn: Arc<dyn Fn() + Send + Sync>) -> Self {
        let state = State { rng, content: Content::Nothing, is_to_tear: false, corrupt: 0, on_torn };
        Self { state: Mutex::new(state) }
    }

    /// Interrupts the next store.
    pub(crate) fn tear_next(&self) {
        self.lock(|state| state.is_to_tear = true);
    }

    pub(crate) fn cancel_tear(&self) {
        self.lock(|state| state.is_to_tear = false);
    }

    pub(crate) fn erase(&self) {
        self.lock(|state| state.content = Content::Nothing);
    }

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Storage for SimStorage {
    fn load(&self) -> Result<Loaded, StorageError> {
        self.lock(|state| match &state.content {
            Content::Nothing => Ok(Loaded::Nothing),
            Content::Snapshot(snapshot) => Ok(Loaded::Snapshot(snapshot.clone())),
            Content::Torn => {
                state.content = Content::Nothing;
                state.corrupt += 1;
                let set_aside = PathBuf::from(format!("node.json.corrupt-{}", state.corrupt));
                Ok(Loaded::Corrupt { set_aside, why: "it ends in the middle".to_owned() })
            }
        })
    }

    /// Stores a snapshot. If interrupted, it leaves the previous snapshot, the new one, or an incomplete one, as disks
    /// differ in their guarantees.
    fn store(&self, snapshot: &Snapshot) -> Result<(), StorageError> {
        let on_torn = self.lock(|state| {
            if !std::mem::take(&mut state.is_to_tear) {
                state.content = Content::Snapshot(Box::new(snapshot.clone()));
                return None;
            }
            match state.rng.next_u64() % 3 {
                0 => {}
                1 => state.content = Content::Snapshot(Box::new(snapshot.clone())),
                _ => state.content = Content::Torn,
            }
            Some(state.on_torn.clone())
        });
        finish(on_torn)
    }

    /// Applies changes. If interrupted, it applies none, all, or only those that are written first.
    fn store_changes(&self, changes: &Changes) -> Result<Update, StorageError> {
        let on_torn = self.lock(|state| {
            let Content::Snapshot(snapshot) = &mut state.content else { return Err(Update::SnapshotNeeded) };
            if !std::mem::take(&mut state.is_to_tear) {
                snapshot.apply(changes);
                return Ok(None);
            }
            match state.rng.next_u64() % 3 {
                0 => {}
                1 => snapshot.apply(changes),
                _ => snapshot.apply(&without_peers(changes)),
            }
            Ok(Some(state.on_torn.clone()))
        });
        on_torn.map_or_else(Ok, |on_torn| finish(on_torn).map(|()| Update::Stored))
    }
}

/// The changes that a disk writes first: those of bans.
pub fn without_peers(changes: &Changes) -> Changes {
    let mut bans = changes.clone();
    bans.peers.clear();
    bans.removed_peers.clear();
    bans
}

fn finish(on_torn: Option<Arc<dyn Fn() + Send + Sync>>) -> Result<(), StorageError> {
    match on_torn {
        None => Ok(()),
        Some(on_torn) => {
            on_torn();
            Err(StorageError::Interrupted)
        }
    }
}

#[cfg(test)]
mod tests {
    use septa_core::{
        Seed,
        node::{BanPhase, BanReason, BanRecord, Intent, KnownPeer},
    };

    use super::*;

    fn storage(seed: u8, torn: &Arc<Mutex<u32>>) -> SimStorage {
        let torn = torn.clone();
        let on_torn = Arc::new(move || *torn.lock().unwrap() += 1);
        SimStorage::new(LazyRng::new(Seed::from_bytes([seed; 32])), on_torn)
    }

    #[test]
    fn what_was_stored_is_there_until_it_is_erased() {
        let storage = storage(1, &Arc::default());
        assert_eq!(storage.load().unwrap(), Loaded::Nothing);
        storage.store(&Snapshot::default()).unwrap();
        assert_eq!(storage.load().unwrap(), Loaded::Snapshot(Box::default()));
        storage.erase();
        assert_eq!(storage.load().unwrap(), Loaded::Nothing);
    }

    #[test]
    fn a_torn_store_leaves_any_of_three_and_is_torn_once() {
        let torn = Arc::default();
        let mut seen = [false; 3];
        for seed in 0..50 {
            let storage = storage(seed, &torn);
            storage.tear_next();
            assert_eq!(storage.store(&Snapshot::default()), Err(StorageError::Interrupted));
            match storage.load().unwrap() {
                Loaded::Nothing => seen[0] = true,
                Loaded::Snapshot(_) => seen[1] = true,
                Loaded::Corrupt { .. } => seen[2] = true,
            }
            storage.store(&Snapshot::default()).unwrap();
            assert_eq!(storage.load().unwrap(), Loaded::Snapshot(Box::default()));
        }
        assert_eq!((seen, *torn.lock().unwrap()), ([true; 3], 50));
    }
    #[test]
    fn torn_changes_leave_the_snapshot_whole() {
        let torn = Arc::default();
        let peer = septa_core::PeerId::from_bytes(&[0, 1, 7]).unwrap();
        let mut changes = Changes::default();
        changes.bans = vec![BanRecord {
            subject: peer.into(),
            reason: BanReason::Manual,
            offences: 0,
            saved: changes.saved,
            phase: BanPhase::ForEver,
        }];
        let known = KnownPeer {
            peer,
            addrs: Vec::new(),
            metadata: Default::default(),
            protected: false,
            intent: Intent::Dormant,
            last_seen: changes.saved,
        };
        changes.peers = vec![known];
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..50 {
            let storage = storage(seed, &torn);
            assert_eq!(storage.store_changes(&changes), Ok(Update::SnapshotNeeded));
            storage.store(&Snapshot::default()).unwrap();
            storage.tear_next();
            assert_eq!(storage.store_changes(&changes), Err(StorageError::Interrupted));
            let Loaded::Snapshot(left) = storage.load().unwrap() else { panic!("seed {seed}") };
            seen.insert((left.bans.len(), left.peers.len()));
            assert_eq!(storage.store_changes(&changes), Ok(Update::Stored));
            let Loaded::Snapshot(left) = storage.load().unwrap() else { panic!("seed {seed}") };
            assert_eq!((left.bans.len(), left.peers.len()), (1, 1));
        }
        assert_eq!((seen.into_iter().collect::<Vec<_>>(), *torn.lock().unwrap()), (vec![(0, 0), (1, 0), (1, 1)], 50));
    }
}
