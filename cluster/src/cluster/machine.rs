//! Passes the carrier's calls to the gate.

use bytes::Bytes;
use septa_core::{
    Instant, ProtocolId,
    machine::{Arrival, Machine, Out, Peer, Protocol, Violation},
    metrics::Metrics,
};

use super::membership::{Cluster, Output};

#[deny(clippy::missing_trait_methods, reason = "a default would hide the gate's method")]
impl Protocol for Cluster {
    type Event = Output;

    septa_core::forward_protocol! { gate:
        protocols served limits handle_connected handle_identified handle_disconnected handle_moving
        handle_shutdown drop_banned
    }

    fn collect_metrics(&self, now: Instant, metrics: &mut Metrics) {
        self.gate.collect_metrics(now, metrics);
        metrics.add("septa_cluster_problems", "Current problems of the cluster.", &[], self.problems().len());
    }

    fn poll_event(&mut self) -> Option<Output> {
        let instance = self.instance_mut();
        let outcome = instance.poll_outcome().map(|(id, outcome)| Output::Outcome(id, outcome));
        outcome
            .or_else(|| instance.poll_event().map(Output::Event))
            .or_else(|| instance.poll_store().map(Output::Store))
            .or_else(|| instance.poll_readable().map(Output::Topic))
            .or_else(|| self.poll_result())
    }

    /// An application that takes no events must not look dead to the other members.
    fn bounds_events(&self) -> bool {
        true
    }

    fn poll_timeout(&self) -> Option<Instant> {
        [self.gate.poll_timeout(), self.joining.deadline, self.leaving.deadline].into_iter().flatten().min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.review_refusals(now);
        self.gate.handle_timeout(now);
        self.take_verdicts(now);
        self.handle_deadlines(now);
    }
}

impl Machine for Cluster {
    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        self.review_refusals(now);
        let result = self.gate.handle_message(now, peer, message);
        self.take_verdicts(now);
        result
    }

    fn handle_peer(&mut self, now: Instant, peer: Peer, protocol: &ProtocolId, connection_info: &Arrival) {
        self.gate.handle_peer(now, peer, protocol, connection_info);
    }

    fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        self.gate.handle_reopened(now, peer);
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.gate.handle_gone(now, peer);
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.gate.poll_peer()
    }

    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        self.gate.poll_message(now, peer, out);
    }
}
