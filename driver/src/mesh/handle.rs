//! The application's handle to a mesh.

use std::{
    fmt,
    sync::{
        Arc, Mutex, PoisonError, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

#[cfg(feature = "packages")]
use septa_core::group::Group;
use septa_mesh::gossip::Gossip;

use super::{
    diagnosis::Notice,
    discovery::Discovery,
    error::PublishError,
    shared::{MESSAGES_PER_TURN, Shared},
};
#[cfg(feature = "packages")]
use crate::node::Node;
use crate::{
    tasks::yield_now,
    time::{after, within},
};

/// Time that queued messages have to leave when the mesh ends. Stops a peer that does not read from delaying the end.
const LINGER: Duration = Duration::from_secs(2);

/// Gossipsub and peer discovery on one node. Cheap to clone.
///
/// It runs until it or its node is shut down, or until all its clones and [`Topic`](super::Topic)s are dropped. Every
/// method is cancel safe.
#[derive(Clone)]
#[must_use = "dropping the mesh stops it"]
#[doc(alias("gossipsub", "pubsub"))]
pub struct Mesh(pub(super) Arc<Owner>);

/// Stops the mesh when the last handle is dropped.
pub(super) struct Owner {
    pub(super) shared: Arc<Shared>,
    pub(super) discovery: Arc<Discovery>,
    publications: AtomicUsize,
}

/// The mesh that was last built on a node.
type Latest = Mutex<Weak<Owner>>;

impl Mesh {
    pub(super) fn new(shared: Arc<Shared>, discovery: Discovery) -> Self {
        let (task, discovery) = (shared.clone(), Arc::new(discovery));
        shared.node.spawn("mesh", stop_when_closed(task, discovery.clone()));
        let owner = Arc::new(Owner { shared, discovery, publications: AtomicUsize::new(0) });
        *owner.shared.node.extension::<Latest>().lock().unwrap_or_else(PoisonError::into_inner) =
            Arc::downgrade(&owner);
        Self(owner)
    }

    #[cfg(feature = "packages")]
    pub(crate) fn running_on(node: &Node) -> Option<Self> {
        let latest = node.extension::<Latest>().lock().unwrap_or_else(PoisonError::into_inner).upgrade();
        latest.filter(|owner| !owner.shared.is_closed()).map(Self)
    }

    #[cfg(feature = "packages")]
    pub(crate) fn group(&self) -> Option<Group> {
        self.0.shared.machine.without_waking(|gate, _| gate.group().cloned())
    }

    /// Publishes on a topic, which this node need not have joined. See [`Topic::publish`](super::Topic::publish).
    ///
    /// # Errors
    /// See [`PublishError`]. Nothing was sent.
    pub async fn publish(&self, topic: &str, data: impl AsRef<[u8]>) -> Result<usize, PublishError> {
        let (shared, data) = (&self.0.shared, data.as_ref());
        // Without subscribers a loop would never wait, and keep the node's tasks from finding any.
        if self.0.publications.fetch_add(1, Relaxed) % MESSAGES_PER_TURN == MESSAGES_PER_TURN - 1 {
            yield_now().await;
        }
        let has_room = |gossip: &Gossip| gossip.can_publish(topic, data.len());
        while !shared.is_closed() {
            match shared.with(|gossip, now| has_room(gossip).then(|| gossip.publish(now, topic, data))) {
                Some(result) => return Ok(result?),
                None if shared.machine.until(|gate| has_room(gate.inner())).await => {}
                None => break,
            }
        }
        Err(PublishError::Closed)
    }

    /// Waits until gossipsub begins or ceases to drop messages, or a stranger is refused. `None` after a shutdown.
    ///
    /// The latest 256 notices are kept, and each goes to one caller. Failures of discovery are
    /// [events of the node](crate::node::Event::Failing).
    pub async fn next_notice(&self) -> Option<Notice> {
        self.0.shared.notices.next().await
    }

    /// Reads the state of gossipsub, such as its [counters](Gossip::stats).
    ///
    /// `read` runs under the machine's lock, so it must not block, or use the mesh or its node.
    pub fn inspect<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T {
        self.0.shared.with(|gossip, _| read(gossip))
    }

    /// Gives queued messages up to 2 s to leave, and stops the mesh for all handles. The node runs on.
    ///
    /// Call this before [`Node::shutdown`](crate::Node::shutdown), which sends only what streams take at once. When it
    /// returns, another mesh can be built on the node. Dropping the future does not undo it.
    pub async fn shutdown(&self) {
        self.0.shared.close();
        self.0.shared.machine.until(|_| false).await;
    }
}

/// Stops the machines, gossip last. No topic is left: a PRUNE would keep a restarted node out of its peers' meshes.
async fn stop_when_closed(shared: Arc<Shared>, discovery: Arc<Discovery>) {
    let machine = shared.machine.clone();
    let _hook = shared.node.before_shutdown(move || machine.send_now());
    shared.closing.next().await;
    let runtime = &**shared.node.runtime();
    let sent = shared.machine.until_flushed(|gate| gate.inner().is_flushed());
    within(runtime, after(runtime, LINGER), sent).await;
    discovery.stop().await;
    shared.machine.stop().await;
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.shared.close();
    }
}

impl fmt::Debug for Mesh {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mesh").field("node", &self.0.shared.node).finish_non_exhaustive()
    }
}
