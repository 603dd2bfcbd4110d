//! The state that all nodes of a cluster share with its checks.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64},
    },
};

use septa_core::PeerId;
use septa_driver::Node;

use super::{disk::Disks, options::Options};
use crate::{Coverage, Referee, plan::Fault, suite::setup::lock};

pub(super) struct Shared {
    pub(super) options: Options,
    pub(super) members: Vec<Mutex<Option<Node>>>,
    /// What the plan does.
    pub(super) faults: Vec<Fault>,
    /// Bytes are changed on their way.
    pub(super) is_tampered: bool,
    /// Nothing is held up, and every clock goes.
    pub(super) is_punctual: bool,
    /// One end of a connection may not hear of its end before a write has stalled for too long.
    pub(super) hides_ends: bool,
    /// A dial or an upgrade may find nobody who answers.
    pub(super) hangs: bool,
    /// Nothing goes wrong any more.
    pub(super) is_healed: AtomicBool,
    /// All who want each other have one connection, and nobody is to lose it.
    pub(super) is_stable: AtomicBool,
    /// The scenario wants to see whether everything comes to rest.
    pub(super) is_quiet: AtomicBool,
    /// Exchanges, by those who began them.
    pub(super) in_flight: Arc<AtomicU64>,
    /// How many have ended well, by the places of both ends, that of who began them first.
    pub(super) finished: Mutex<BTreeMap<(usize, usize), u64>>,
    /// The keys of what came whole.
    pub(super) arrived: Mutex<BTreeSet<u64>>,
    /// What is on the disks.
    pub(super) kept: Arc<Disks>,
    /// All who have lived here.
    pub(super) known: Mutex<BTreeSet<PeerId>>,
    pub(super) coverage: Coverage,
    pub(super) referee: Referee,
}

impl Shared {
    /// The latest life of each node that has been started.
    pub(super) fn nodes(&self) -> impl Iterator<Item = Node> {
        self.members.iter().filter_map(|member| lock(member).clone())
    }
}
