//! A process, and how it starts.

use std::{collections::BTreeMap, time::Duration};

use septa_cluster::{
    Config, Event, Instance, MAX_MEMBERS, MemberEvent,
    cache::{Outcome, RequestId},
    snapshots::StoreCall,
    testing::MemoryStore,
};
use septa_core::{
    Multiaddr, PeerId,
    group::{Gate, Group, Key},
    testing::swarm::peer_id,
};

use super::Network;

/// The Unix time at the start, in seconds.
const START: i64 = 1_800_000_000;

/// A load balancer, which passes each connection to a random living process. Any other name stands for all of them.
pub(crate) fn balancer() -> Multiaddr {
    "/dns4/balancer.test/tcp/4001".parse().unwrap()
}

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
    pub(crate) max_members: usize,
    pub(crate) owners: usize,
    /// A store to use instead of the shared one.
    pub(crate) own_store: Option<MemoryStore>,
    /// Whether its snapshots lack the fingerprints of its keys, like those of older versions.
    pub(crate) leaves_no_mark: bool,
}

impl Default for Spec {
    fn default() -> Self {
        let config = Config { seeds: vec!["/dns4/shop.test/tcp/4001".parse().unwrap()], ..Config::default() };
        Self {
            config,
            group: group("shop", 1),
            identity_of: None,
            host_of: None,
            clock_offset: 0,
            max_members: MAX_MEMBERS,
            owners: 2,
            own_store: None,
            leaves_no_mark: false,
        }
    }
}

/// What a process has reported.
pub(crate) struct Process {
    pub(crate) id: PeerId,
    /// Every member that it has reported as lost.
    pub(crate) lost: Vec<PeerId>,
    /// Every change of the state, and whether the key had a value afterwards.
    pub(crate) changes: Vec<(String, bool)>,
    pub(super) outcomes: BTreeMap<RequestId, (Duration, Outcome)>,
    pub(super) host: usize,
    pub(super) store_call: Option<StoreCall>,
    pub(super) own_store: Option<MemoryStore>,
}

impl Process {
    pub(super) fn record(&mut self, instance: &Instance, event: Event) {
        match event {
            Event::Member(MemberEvent::Lost(member)) => self.lost.push(member.peer),
            Event::State(key) => {
                let is_set = instance.state().get(&key).is_some();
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
        let mut instance =
            Instance::new(spec.group.name(), id, spec.config, self.rng.seed(), self.swarm.now(), wall).unwrap();
        instance.set_size(self.swarm.now(), spec.max_members, spec.owners).unwrap();
        if self.store.is_some() {
            instance.enable_snapshots(self.swarm.now());
        }
        if !spec.leaves_no_mark {
            instance.mark_snapshots(&spec.group);
        }
        let host = spec.host_of.map_or(node, |old| self.processes[old].host);
        self.processes.push(Process {
            id,
            lost: Vec::new(),
            changes: Vec::new(),
            outcomes: BTreeMap::new(),
            host,
            store_call: None,
            own_store: spec.own_store,
        });
        self.trace(node, format_args!("STARTS as {id}, clock {:+} s", spec.clock_offset));
        self.swarm.add(Gate::new(instance, Some(spec.group)).unwrap(), id, host)
    }

    pub(super) fn wall_clock(&self, offset: i64) -> Duration {
        Duration::from_secs((START + offset) as u64) + self.time()
    }

    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.processes.len()).filter(|&node| self.swarm.condition(node).runs()).collect()
    }

    /// The latest node with this identity.
    pub(super) fn node_of(&self, id: &PeerId) -> usize {
        self.processes.iter().rposition(|process| process.id == *id).unwrap()
    }
}
