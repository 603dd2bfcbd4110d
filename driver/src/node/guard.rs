//! A node that shuts down when its last handle is dropped.

use std::{ops::Deref, sync::Arc, time::Duration};

use super::Node;

/// How long the work has to end, and the messages to be delivered, after the last [`NodeGuard`] was dropped.
const DEADLINE: Duration = Duration::from_secs(10);

/// A [`Node`] that shuts down when the last clone of this is dropped; see [`Node::shutdown_on_drop`].
///
/// Use it like the node. A [`Node`] cloned from it does not delay the shutdown: once the last guard is dropped its methods
/// fail, as after [`shutdown_gracefully`](Node::shutdown_gracefully).
#[derive(Clone, Debug)]
pub struct NodeGuard(Arc<Ending>);

#[derive(Debug)]
struct Ending(Node);

/// # Shutting down on drop
impl Node {
    /// Ties the node to the returned handle: it shuts down when the last clone of the handle is dropped.
    ///
    /// When the drop returns, listening has stopped and the addresses are free. The rest of the shutdown has 10 s in
    /// the background, as long as the runtime runs, and prints a failure to stderr. To wait for it or to give it more time, call
    /// [`shutdown_gracefully`](Self::shutdown_gracefully).
    #[must_use = "the node shuts down at once if the guard is dropped"]
    pub fn shutdown_on_drop(self) -> NodeGuard {
        NodeGuard(Arc::new(Ending(self)))
    }
}

impl Deref for NodeGuard {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.0.0
    }
}

impl Drop for Ending {
    fn drop(&mut self) {
        self.0.begin_shutdown(DEADLINE);
    }
}
