//! What operators and applications do with a cluster, and what they can see of it.

use std::time::Duration;

use septa_cluster::{
    Instance, MAX_MEMBERS,
    cache::{Command, Error, Outcome, RequestId},
};

use super::{Network, SECOND};

/// The tag of all values.
pub(crate) const TAG: u64 = 7;

impl Network {
    /// Starts processes within about a second, and waits until they are one cluster.
    #[track_caller]
    pub(crate) fn form(&mut self, count: u32) {
        for _ in 0..count {
            self.start();
            self.run_up_to(2 * SECOND / count);
        }
        self.settle();
    }

    /// Waits until all running nodes are one cluster. The limit allows for the slowest dial of a lost member.
    #[track_caller]
    pub(crate) fn settle(&mut self) {
        self.wait("one view, one state and all copies in place", 90 * SECOND, |net| net.is_cluster(&net.running()));
    }

    /// Whether the nodes are ready, see exactly each other, hold the same state, and have nothing left to copy.
    pub(crate) fn is_cluster(&self, nodes: &[usize]) -> bool {
        nodes.iter().all(|&node| {
            let (instance, first) = (&self[node], &self[nodes[0]]);
            instance.is_ready()
                && instance.members().len() == nodes.len()
                && (nodes.len() > MAX_MEMBERS || instance.stats().members.linked == nodes.len() - 1)
                && instance.view() == first.view()
                && instance.state().digest() == first.state().digest()
                && instance.is_settled()
        })
    }

    pub(crate) fn sees(&self, node: usize, other: usize) -> bool {
        self[node].view().get(&self.processes[other].id).is_some()
    }

    /// The members that these nodes have ever reported as lost.
    pub(crate) fn lost_by(&self, nodes: &[usize]) -> Vec<usize> {
        nodes.iter().flat_map(|&node| &self.processes[node].lost).map(|id| self.node_of(id)).collect()
    }

    /// Begins to leave. The process ends as soon as it has left.
    pub(crate) fn leave(&mut self, node: usize) {
        self.trace(node, format_args!("LEAVES"));
        self.call(node, Instance::leave);
    }

    pub(crate) fn set_state(&mut self, node: usize, key: &str, value: &str) {
        self.call(node, |instance, now| instance.set_state(now, key, value.as_bytes())).unwrap();
    }

    pub(crate) fn delete_state(&mut self, node: usize, key: &str) {
        self.call(node, |instance, now| instance.delete_state(now, key)).unwrap();
    }

    #[track_caller]
    pub(crate) fn assert_state(&self, key: &str, value: Option<&str>) {
        for node in self.running() {
            let found = self[node].state().get(key).map(|value| str::from_utf8(value).unwrap());
            assert_eq!(found, value, "the state's key {key} on node {node}");
        }
    }

    /// The owners of a key, as a node sees them.
    pub(crate) fn owners(&self, node: usize, key: &str) -> Vec<usize> {
        self[node].owners(&self.bucket.name, key.as_bytes()).iter().map(|id| self.node_of(id)).collect()
    }

    /// A key that these two nodes own.
    pub(crate) fn key_of(&self, owners: [usize; 2]) -> String {
        let mut keys = (0..10_000).map(|number| format!("sku-{number}"));
        keys.find(|key| self.owners(owners[0], key).iter().all(|node| owners.contains(node)))
            .expect("each pair owns a key")
    }

    /// The running nodes that have a value for the key in memory.
    pub(crate) fn holders(&self, key: &str) -> Vec<usize> {
        let holds = |&node: &usize| self[node].holds(self.swarm.now(), &self.bucket.name, key.as_bytes());
        self.running().into_iter().filter(holds).collect()
    }

    pub(crate) fn request(&mut self, node: usize, command: Command<'_>) -> Result<RequestId, Error> {
        if let Command::Fill { load, .. } = command {
            self.processes[node].outcomes.remove(&load);
        }
        let bucket = self.bucket.clone();
        self.call(node, |instance, now| instance.request(now, &bucket, command))
    }

    /// The outcome of a request with its time, if it has ended.
    pub(crate) fn outcome(&self, node: usize, id: RequestId) -> Option<&(Duration, Outcome)> {
        self.processes[node].outcomes.get(&id)
    }

    #[track_caller]
    pub(crate) fn finish(&mut self, node: usize, id: RequestId) -> Outcome {
        self.wait("a request ends", 60 * SECOND, |net| net.outcome(node, id).is_some());
        self.outcome(node, id).unwrap().1.clone()
    }

    #[track_caller]
    pub(crate) fn execute(&mut self, node: usize, command: Command<'_>) -> Outcome {
        self.request(node, command).map_or_else(Outcome::Failed, |id| self.finish(node, id))
    }

    #[track_caller]
    pub(crate) fn put(&mut self, node: usize, key: &str, value: &str) {
        let command = Command::Put { key: key.as_bytes(), tag: TAG, value: value.as_bytes() };
        assert_eq!(self.execute(node, command), Outcome::Done);
    }

    #[track_caller]
    pub(crate) fn remove(&mut self, node: usize, key: &str) {
        assert_eq!(self.execute(node, Command::Remove { key: key.as_bytes() }), Outcome::Done);
    }

    #[track_caller]
    pub(crate) fn get(&mut self, node: usize, key: &str) -> Option<String> {
        match self.execute(node, Command::Get { key: key.as_bytes(), tag: TAG }) {
            Outcome::Value(value) => Some(String::from_utf8(value.into()).unwrap()),
            Outcome::Miss => None,
            outcome => panic!("a read of {key} on node {node} ends in {outcome:?}"),
        }
    }

    /// Reads a key on every running node.
    #[track_caller]
    pub(crate) fn assert_cached(&mut self, key: &str, value: Option<&str>) {
        for node in self.running() {
            assert_eq!(self.get(node, key).as_deref(), value, "the cache's key {key} on node {node}");
        }
    }
}
