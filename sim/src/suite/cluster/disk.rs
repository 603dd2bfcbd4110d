//! Checks from outside that the disk of a node keeps its content, and that the node restores it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::{
    Instant, PeerId,
    node::{BanPhase, BanRecord, BanSubject, Changes, Intent, KnownPeer, Restored, Snapshot, WallTime},
};
use septa_driver::{
    Node,
    storage::{Loaded, Storage, StorageError, Update},
};

use crate::{Referee, suite::setup::lock, without_peers};

const KEPT: &str = "stored data survives a restart";
const STORED: &str = "a node stores changes in time";
const TAKEN_UP: &str = "a node restores its stored state";

/// A node stores changes within 5 s. The rest allows for late clocks and for the time between two steps.
const STORING: Duration = Duration::from_secs(9);

/// The expected content of all disks, by owner.
pub(super) type Disks = Mutex<BTreeMap<PeerId, Kept>>;

/// The expected content of a node's disk.
#[derive(Default)]
pub(super) struct Kept {
    whole: Option<Snapshot>,
    /// Other possible contents, after an interrupted store.
    torn: Vec<Snapshot>,
    told: Told,
}

/// The changes that the owner of a disk received during one life, with times of its own clock.
#[derive(Default)]
struct Told {
    /// The peers that it must keep connected, and since when.
    peers: BTreeMap<PeerId, Instant>,
    /// The start and the end of a ban.
    ban: Option<(Instant, Instant)>,
    /// When the owner was last seen alive.
    alive: Option<Instant>,
}

impl Kept {
    /// Replaces the list of peers that the owner must keep connected.
    pub(super) fn tell_peers(&mut self, peers: impl Iterator<Item = PeerId>, now: Instant) {
        let before = std::mem::take(&mut self.told.peers);
        self.told.peers = peers.map(|peer| (peer, before.get(&peer).copied().unwrap_or(now))).collect();
        self.told.alive = Some(now);
    }

    /// Notes that the owner has a ban until `ends`.
    pub(super) fn tell_ban(&mut self, now: Instant, ends: Instant) {
        self.told.ban = Some((now, ends));
    }

    /// Returns a change that is missing from the snapshot found after the end of a life, although there was time to
    /// store it.
    ///
    /// After an interrupted store, nothing can be expected.
    fn missing(&self, found: Option<&Snapshot>) -> Option<String> {
        let alive = self.told.alive.filter(|_| self.torn.is_empty())?;
        let is_due = |since: Instant| since.saturating_add(STORING) <= alive;
        let has_peer = |peer: PeerId| {
            let mut known = found.into_iter().flat_map(|found| &found.peers);
            known.any(|known| known.peer == peer && known.intent == Intent::Persistent)
        };
        let due = self.told.peers.iter().filter(|(_, since)| is_due(**since));
        if let Some((peer, since)) = due.map(|(peer, since)| (*peer, *since)).find(|(peer, _)| !has_peer(*peer)) {
            return Some(format!("{peer}, added at {since:?} to a node that was still up at {alive:?}"));
        }
        let runs = |record: &BanRecord| matches!(record.phase, BanPhase::Running { .. });
        let has_ban = found.is_some_and(|found| found.bans.iter().any(runs));
        // The owner may have died some time later.
        let ban = self.told.ban.filter(|(since, ends)| is_due(*since) && *ends > alive.saturating_add(STORING));
        ban.filter(|_| !has_ban)
            .map(|(since, ends)| format!("a ban from {since:?} to {ends:?}, on a node that was still up at {alive:?}"))
    }
}

/// The disk of one life of a node.
pub(super) struct Disk {
    disk: Arc<dyn Storage>,
    owner: PeerId,
    kept: Arc<Disks>,
    referee: Referee,
    given: Mutex<Option<Loaded>>,
}

impl Disk {
    pub(super) fn new(disk: Arc<dyn Storage>, owner: PeerId, kept: Arc<Disks>, referee: Referee) -> Self {
        Self { disk, owner, kept, referee, given: Mutex::default() }
    }

    /// Checks a node right after its creation. Returns the peers that it must keep connected according to its disk.
    pub(super) fn check(&self, node: &Node) -> Vec<KnownPeer> {
        let given = lock(&self.given).take();
        let (found, referee) = (node.recollection(), &self.referee);
        let (snapshot, set_aside) = match given {
            Some(Loaded::Snapshot(snapshot)) => (*snapshot, None),
            Some(Loaded::Corrupt { set_aside, why }) => (Snapshot::default(), Some((set_aside, why))),
            Some(Loaded::Nothing) => (Snapshot::default(), None),
            None => {
                referee.blame(TAKEN_UP, format!("{} did not load its storage", self.owner));
                return Vec::new();
            }
        };
        if found.set_aside != set_aside {
            referee.blame(TAKEN_UP, format!("{} says that {:?} was set aside", self.owner, found.set_aside));
        }
        let peers: Vec<PeerId> = snapshot.peers.iter().map(|known| known.peer).collect();
        let all = Restored { peers: peers.len(), ..Restored::default() };
        if found.restored != all || node.known_peers() != peers {
            referee.blame(TAKEN_UP, format!("{} knows {:?} of {}", self.owner, found.restored, peers.len()));
        }
        let runtime = node.runtime();
        let wall = WallTime::from_secs(i64::try_from(runtime.unix_time().as_secs()).unwrap_or(i64::MAX));
        let (expected, found) = (left(&snapshot, runtime.now(), wall), bans_of(node));
        if expected != found {
            referee.blame(TAKEN_UP, format!("{} knows the bans {found:?} of {expected:?}", self.owner));
        }
        snapshot.peers.into_iter().filter(|known| known.intent == Intent::Persistent).collect()
    }
}

impl Storage for Disk {
    fn load(&self) -> Result<Loaded, StorageError> {
        let loaded = self.disk.load()?;
        let mut all = lock(&self.kept);
        let kept = all.entry(self.owner).or_default();
        let is_right = match &loaded {
            Loaded::Nothing => kept.whole.is_none(),
            Loaded::Snapshot(found) => kept.whole.iter().chain(&kept.torn).any(|kept| *kept == **found),
            Loaded::Corrupt { .. } => !kept.torn.is_empty(),
        };
        if !is_right {
            self.referee.blame(KEPT, format!("{} finds {loaded:?}", self.owner));
        }
        let whole = if let Loaded::Snapshot(found) = &loaded { Some((**found).clone()) } else { None };
        if let Some(missing) = kept.missing(whole.as_ref()) {
            self.referee.blame(STORED, format!("{} does not find {missing}", self.owner));
        }
        *kept = Kept { whole, ..Kept::default() };
        *lock(&self.given) = Some(loaded.clone());
        Ok(loaded)
    }

    fn store(&self, snapshot: &Snapshot) -> Result<(), StorageError> {
        let outcome = self.disk.store(snapshot);
        let mut all = lock(&self.kept);
        let kept = all.entry(self.owner).or_default();
        match outcome {
            Ok(()) => (kept.whole, kept.torn) = (Some(snapshot.clone()), Vec::new()),
            Err(_) => kept.torn = vec![snapshot.clone()],
        }
        outcome
    }

    fn store_changes(&self, changes: &Changes) -> Result<Update, StorageError> {
        let outcome = self.disk.store_changes(changes);
        let mut all = lock(&self.kept);
        let kept = all.entry(self.owner).or_default();
        let after = |changes: &Changes| {
            let mut snapshot = kept.whole.clone().unwrap_or_default();
            snapshot.apply(changes);
            snapshot
        };
        match outcome {
            Ok(Update::Stored) => (kept.whole, kept.torn) = (Some(after(changes)), Vec::new()),
            Ok(Update::SnapshotNeeded) => {}
            Err(_) => kept.torn = vec![after(changes), after(&without_peers(changes))],
        }
        outcome
    }
}

/// Returns the bans of a snapshot that are still running, with their ends.
///
/// The time since the snapshot was stored, by the time of day, counts for them. A clock that was set back does not
/// lengthen bans.
fn left(snapshot: &Snapshot, now: Instant, wall: WallTime) -> BTreeMap<BanSubject, Option<Instant>> {
    let bans = snapshot.bans.iter().filter_map(|record| {
        let passed = wall.saturating_duration_since(record.saved);
        match record.phase {
            BanPhase::ForEver => Some((record.subject, None)),
            BanPhase::Running { rest } if rest > passed => {
                Some((record.subject, Some(now.saturating_add(rest - passed))))
            }
            BanPhase::Running { .. } | BanPhase::Over { .. } => None,
        }
    });
    bans.collect()
}

fn bans_of(node: &Node) -> BTreeMap<BanSubject, Option<Instant>> {
    node.bans().into_iter().map(|ban| (ban.subject, ban.ends)).collect()
}
