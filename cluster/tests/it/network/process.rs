//! A process, and how it starts.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use septa_cluster::{
    Config, Event, Instance, MemberEvent,
    cache::{Outcome, RequestId},
};
use septa_core::{
    Instant, PeerId,
    group::{Gate, Group, Key},
    testing::swarm::peer_id,
};

use super::{
    Network,
    dials::{Dial, Target, service_name},
};

/// The Unix time at the start, in seconds.
const START: i64 = 1_800_000_000;

pub(crate) fn group(name: &str, key: u8) -> Group {
    Group::new(name, Key::from_bytes([key; 32]))
}

#[derive(Clone)]
pub(crate) struct Spec {
    pub(crate) config: Config,
    pub(crate) group: Group,
    /// The node whose identity is reused.
    pub(crate) identity_of: Option<usize>,
    /// The node whose host and address are reused.
    pub(crate) host_of: Option<usize>,
    /// Seconds by which the wall clock is ahead.
    pub(crate) clock_offset: i64,
}

impl Default for Spec {
    fn default() -> Self {
        let config = Config { seeds: vec![service_name()], ..Config::default() };
        Self { config, group: group("shop", 1), identity_of: None, host_of: None, clock_offset: 0 }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Life {
    Running,
    Paused,
    /// Its host refuses connections.
    Killed,
    /// Its host is silent.
    Crashed,
}

pub(crate) struct Process {
    pub(crate) id: PeerId,
    pub(crate) gate: Gate<Instance>,
    /// Every member that it has reported as lost.
    pub(crate) lost: Vec<PeerId>,
    /// Every change of the state, and whether the key had a value afterwards.
    pub(crate) changes: Vec<(String, bool)>,
    /// Whether it denies new connections in both directions, as a node at its limit does.
    pub(crate) is_full: bool,
    pub(super) outcomes: BTreeMap<RequestId, (Duration, Outcome)>,
    pub(super) host: usize,
    pub(super) life: Life,
    /// Its open ends, by peer id and by the machine's number for the peer.
    pub(super) ends: BTreeMap<PeerId, usize>,
    pub(super) slots: Vec<Option<usize>>,
    pub(super) book: BTreeMap<PeerId, BTreeSet<usize>>,
    pub(super) dials: BTreeMap<Target, Dial>,
    /// Its earliest timer on the agenda.
    pub(super) armed: Option<Instant>,
}

impl Process {
    pub(crate) fn is_alive(&self) -> bool {
        matches!(self.life, Life::Running | Life::Paused)
    }

    pub(super) fn name(&self) -> String {
        format!("#{}", self.host)
    }

    pub(super) fn record(&mut self, event: Event) {
        match event {
            Event::Member(MemberEvent::Lost(member)) => self.lost.push(member.peer),
            Event::State(key) => {
                let is_set = self.gate.inner().state().get(&key).is_some();
                self.changes.push((key, is_set));
            }
            _ => {}
        }
    }
}

impl Network {
    /// Starts a process with a new identity on a new host.
    pub(crate) fn start(&mut self) -> usize {
        self.start_with(|_| {})
    }

    /// Starts a process with the identity and the address of a dead one.
    pub(crate) fn restart(&mut self, node: usize) -> usize {
        self.start_with(|spec| (spec.identity_of, spec.host_of) = (Some(node), Some(node)))
    }

    pub(crate) fn start_with(&mut self, change: impl FnOnce(&mut Spec)) -> usize {
        let (node, mut spec) = (self.processes.len(), self.spec.clone());
        change(&mut spec);
        let id = spec.identity_of.map_or(peer_id(self.rng.below(1 << 20) << 12 | node), |old| self.processes[old].id);
        let wall = self.wall_clock(spec.clock_offset);
        let instance = Instance::new(spec.group.name(), id, spec.config, self.rng.seed(), self.now, wall).unwrap();
        self.processes.push(Process {
            id,
            gate: Gate::new(instance, Some(spec.group)).unwrap(),
            lost: Vec::new(),
            changes: Vec::new(),
            is_full: false,
            outcomes: BTreeMap::new(),
            host: spec.host_of.map_or(node, |old| self.processes[old].host),
            life: Life::Running,
            ends: BTreeMap::new(),
            slots: Vec::new(),
            book: BTreeMap::new(),
            dials: BTreeMap::new(),
            armed: None,
        });
        self.trace(node, format_args!("STARTS as {id}, clock {:+} s", spec.clock_offset));
        self.touched.push(node);
        node
    }

    pub(super) fn wall_clock(&self, offset: i64) -> Duration {
        Duration::from_secs((START + offset) as u64) + self.time()
    }

    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.processes.len()).filter(|&node| self.processes[node].life == Life::Running).collect()
    }

    /// The latest node with this identity.
    pub(super) fn node_of(&self, id: &PeerId) -> usize {
        self.processes.iter().rposition(|process| process.id == *id).unwrap()
    }
}
