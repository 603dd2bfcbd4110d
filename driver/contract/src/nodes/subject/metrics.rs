//! The numbers of a node under test.

use septa_core::{
    metrics::Value,
    node::{Misbehaviour, PeerTotals},
};

use super::node::{Inner, Subject};

impl Subject {
    /// Returns a count, or the number of a histogram's observations.
    pub(in crate::nodes) fn count(&self, name: &str, labels: &[(&str, &str)]) -> u64 {
        let metrics = match &self.inner {
            Inner::Async { node, .. } => node.metrics(),
            Inner::Host { embedded, .. } => embedded.with(|host, now, _| host.metrics(now)),
        };
        match metrics.get(name, labels) {
            Some(Value::Count(count)) => count,
            Some(Value::Histogram(histogram)) => histogram.count(),
            other => panic!("{name} {labels:?} is {other:?}"),
        }
    }

    pub(in crate::nodes) fn totals(&self, other: &Self) -> PeerTotals {
        match &self.inner {
            Inner::Async { node, .. } => node.peer_totals()[&other.id],
            Inner::Host { embedded, .. } => embedded.with(|host, _, _| host.peer_totals()[&other.id]),
        }
    }

    /// The numbers of messages received from `other`, and sent to it.
    pub(in crate::nodes) fn messages(&self, other: &Self) -> (u64, u64) {
        let totals = self.totals(other);
        (totals.messages_received, totals.messages_sent)
    }

    pub(in crate::nodes) fn ban_cause(&self, other: &Self) -> Option<Misbehaviour> {
        match &self.inner {
            Inner::Async { node, .. } => node.ban_cause(other.id),
            Inner::Host { embedded, .. } => embedded.with(|host, _, _| host.node().ban_cause(other.id.into())),
        }
    }

    pub(in crate::nodes) fn report(&self, other: &Self, misbehaviour: Misbehaviour) {
        match &self.inner {
            Inner::Async { node, .. } => node.report(other.id, misbehaviour).unwrap(),
            Inner::Host { embedded, .. } => {
                embedded.with(|host, now, _| host.node_mut().report(now, other.id, misbehaviour))
            }
        }
    }
}
