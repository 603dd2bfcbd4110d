//! The numbers of a node and its machines, as plain data or in a registry of `prometheus-client`.
//!
//! [`Node::metrics`](crate::Node::metrics) returns all of them, and needs no feature. With the feature `metrics`, a node,
//! a mesh, a DHT, content and a cluster each have `register_metrics`.

#[cfg(feature = "metrics")]
mod registry;

use std::sync::{Arc, Mutex, PoisonError, Weak};

#[cfg(feature = "metrics")]
pub(crate) use registry::{Part, register};
pub use septa_core::metrics::{Family, Histogram, Metrics, Value};

/// Something that has numbers, and a lock of its own.
pub(crate) trait Source: Send + Sync {
    fn collect(&self, metrics: &mut Metrics);
}

/// Sources that are not kept alive. Bounded by the machines that the application runs.
#[derive(Default)]
pub(crate) struct Sources(Mutex<Vec<Weak<dyn Source>>>);

impl Sources {
    pub(crate) fn add(&self, source: &Arc<impl Source + 'static>) {
        let mut sources = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        sources.retain(|source| source.strong_count() > 0);
        sources.push(Arc::downgrade(source) as Weak<dyn Source>);
    }
}

impl Source for Sources {
    fn collect(&self, metrics: &mut Metrics) {
        let sources = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for source in sources.iter().filter_map(Weak::upgrade) {
            source.collect(metrics);
        }
    }
}
