//! Tells a node whether the application still has one of its objects.

use std::sync::Arc;

/// A share in keeping a node running. Each object that the application gets from the node has one.
///
/// The default has no share. It is for the node's own tasks, which would otherwise keep it running for ever.
#[derive(Clone, Default)]
pub(crate) struct Lease {
    _on_last_drop: Option<Arc<OnDrop>>,
}

impl Lease {
    /// Creates the first share. `on_last_drop` can run under any lock.
    pub(crate) fn new(on_last_drop: impl Fn() + Send + Sync + 'static) -> Self {
        Self { _on_last_drop: Some(Arc::new(OnDrop(Box::new(on_last_drop)))) }
    }
}

struct OnDrop(Box<dyn Fn() + Send + Sync>);

impl Drop for OnDrop {
    fn drop(&mut self) {
        (self.0)();
    }
}
