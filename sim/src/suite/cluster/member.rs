//! One life of a node, as the tasks of a scenario see it.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use septa_core::{Instant, PeerId};
use septa_driver::Node;

use super::shared::Shared;
use crate::{
    Referee,
    plan::Fault,
    suite::setup::{self, lock, other_end},
};

/// One life of a node of a cluster.
#[derive(Clone)]
pub(in crate::suite) struct Member {
    pub(in crate::suite) place: usize,
    /// Counted from 0.
    pub(in crate::suite) life: u32,
    pub(in crate::suite) node: Node,
    pub(super) shared: Arc<Shared>,
}

impl Member {
    /// Spawns a task on the node's host.
    pub(in crate::suite) fn spawn(&self, name: &str, task: impl Future<Output = ()> + Send + 'static) {
        self.node.runtime().spawn(name, Box::pin(task));
    }

    /// The nodes that want a connection to this one or that it wants one to: each once, by place.
    pub(in crate::suite) fn partners(&self) -> BTreeSet<usize> {
        self.edges().collect()
    }

    /// The other end of each edge that involves this node.
    pub(super) fn edges(&self) -> impl Iterator<Item = usize> {
        let place = self.place;
        self.shared.options.edges.iter().filter_map(move |pair| other_end(*pair, place))
    }

    /// The current or last peer at a place.
    pub(in crate::suite) fn peer_at(&self, place: usize) -> Option<PeerId> {
        lock(&self.shared.members[place]).as_ref().map(Node::peer_id)
    }

    /// Whether all partners have one connection that must not be lost.
    pub(in crate::suite) fn is_stable(&self) -> bool {
        self.shared.is_stable.load(Ordering::Relaxed)
    }

    /// Whether the peer is currently in the cluster.
    pub(in crate::suite) fn is_present(&self, peer: &PeerId) -> bool {
        (0..self.shared.members.len()).any(|place| self.peer_at(place).as_ref() == Some(peer))
    }

    /// Whether the peer is or was in the cluster.
    pub(in crate::suite) fn knows(&self, peer: &PeerId) -> bool {
        lock(&self.shared.known).contains(peer)
    }

    /// Whether data is changed in transit.
    pub(in crate::suite) fn is_tampered(&self) -> bool {
        self.shared.is_tampered
    }

    /// Whether no data is delayed and every clock runs.
    pub(in crate::suite) fn is_punctual(&self) -> bool {
        self.shared.is_punctual
    }

    /// Half of the time after which a node closes a connection that its peer should have closed.
    pub(in crate::suite) fn half_of_settling(&self) -> Duration {
        self.shared.options.config.settle_timeout / 2
    }

    /// Whether all faults have ended.
    pub(in crate::suite) fn is_healed(&self) -> bool {
        self.shared.is_healed.load(Ordering::Relaxed)
    }

    /// Whether the node must not start anything new.
    pub(in crate::suite) fn is_quiet(&self) -> bool {
        self.shared.is_quiet.load(Ordering::Relaxed) || self.node.live_tasks() == 0
    }

    pub(in crate::suite) fn referee(&self) -> &Referee {
        &self.shared.referee
    }

    /// Notes a ban that runs until `ends`.
    pub(in crate::suite) fn tell_ban(&self, ends: Instant) {
        let now = self.node.runtime().now();
        lock(&self.shared.kept).entry(self.node.peer_id()).or_default().tell_ban(now, ends);
    }

    /// All current and former peers of the cluster.
    pub(in crate::suite) fn all_peers(&self) -> Vec<PeerId> {
        lock(&self.shared.known).iter().copied().collect()
    }

    /// Whether no fault of the plan ever affects the link between this node and the one at a place.
    pub(in crate::suite) fn is_undisturbed(&self, other: usize) -> bool {
        let ends = [setup::number(self.place), setup::number(other)];
        let [one, other] = ends.map(|host| host.get());
        let is_between = |fault: &Fault| fault.hosts().all(|host| ends.contains(&host));
        let mut faults = self.shared.faults.iter().filter(|fault| **fault != Fault::UnevenLinks);
        !faults.any(|fault| is_between(fault) || fault.cuts(one, other) || fault.cuts(other, one))
    }

    /// Notes that the run has met a situation that its scenario expects.
    pub(in crate::suite) fn cover(&self, situation: &'static str) {
        self.shared.coverage.note(situation);
    }

    pub(in crate::suite) async fn sleep(&self, duration: Duration) {
        self.node.runtime().sleep(duration).await;
    }
}
