//! The state that all nodes of a cluster share with its checks.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64},
    },
};

use septa_core::{PeerId, multiaddr::Transport};
use septa_driver::Node;

use super::{disk::Disks, options::Options};
use crate::{Coverage, Referee, plan::Fault, suite::setup::lock};

pub(super) struct Shared {
    pub(super) options: Options,
    pub(super) transport: Transport,
    pub(super) members: Vec<Mutex<Option<Node>>>,
    /// The faults of the plan.
    pub(super) faults: Vec<Fault>,
    /// The plan corrupts data in transit.
    pub(super) is_tampered: bool,
    /// The plan delays no data and disturbs no clock.
    pub(super) is_punctual: bool,
    /// A node may only notice a lost connection through its write stall timeout.
    pub(super) hides_ends: bool,
    /// A dial or an upgrade may get no answer.
    pub(super) hangs: bool,
    /// All faults have ended.
    pub(super) is_healed: AtomicBool,
    /// All partners have one connection, which must not be lost.
    pub(super) is_stable: AtomicBool,
    /// Nodes must not start new work.
    pub(super) is_quiet: AtomicBool,
    /// The number of running exchanges, as their senders count them.
    pub(super) in_flight: Arc<AtomicU64>,
    /// The number of successful exchanges, by the places of sender and receiver.
    pub(super) finished: Mutex<BTreeMap<(usize, usize), u64>>,
    /// The keys of the completely received exchanges.
    pub(super) arrived: Mutex<BTreeSet<u64>>,
    pub(super) kept: Arc<Disks>,
    /// All current and former members.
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
