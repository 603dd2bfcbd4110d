//! The roles of the hosts, and the state that outlasts their crashes.

use std::{collections::BTreeSet, sync::Mutex};

use septa_core::{Identity, PeerId};

use crate::suite::security::Security;
use crate::{Coverage, Referee, Run, suite::setup::lock};

/// Runs only the DHT. The other nodes know no address but this one's.
pub(super) const SERVER: usize = 0;
/// Owns the registry.
pub(super) const ALICE: usize = 1;
pub(super) const BOB: usize = 2;
pub(super) const MIRROR: usize = 3;
/// Starts when the mirror is the only follower left.
pub(super) const NEWCOMER: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Publishing,
    Leaving,
    Newcomer,
    Ended,
}

pub(super) struct Team {
    pub(super) phase: Mutex<Phase>,
    pub(super) referee: Referee,
    pub(super) coverage: Coverage,
    pub(super) security: Security,
    /// The versions that a call has reported as published or saved, by the identity of the host that has the disk.
    pub(super) durable: Mutex<BTreeSet<(PeerId, &'static str)>>,
    /// By place.
    keys: Vec<[u8; 32]>,
    /// The thing that each node waits for; `None` once it is done.
    awaited: Mutex<Vec<Option<String>>>,
}

impl Team {
    pub(super) fn new(run: &Run<'_>, hosts: usize) -> Self {
        let mut rng = run.simulation.draw_seed("team").public_stream();
        Self {
            phase: Mutex::new(Phase::Publishing),
            referee: run.simulation.referee(),
            coverage: run.coverage.clone(),
            security: Security::of(run),
            keys: (0..hosts).map(|_| rng.next_key()).collect(),
            awaited: Mutex::new(vec![Some("its start".to_owned()); hosts]),
            durable: Mutex::default(),
        }
    }

    pub(super) fn identity(&self, place: usize) -> Identity {
        Identity::from_ed25519_seed(self.keys[place])
    }

    pub(super) fn set_awaited(&self, place: usize, awaited: Option<String>) {
        lock(&self.awaited)[place] = awaited;
    }

    pub(super) fn is_done(&self, place: usize) -> Result<(), String> {
        lock(&self.awaited)[place].as_ref().map_or(Ok(()), |it| Err(format!("node {} waits for {it}", place + 1)))
    }
}
