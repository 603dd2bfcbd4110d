//! The application's handle to a mesh.

use std::{
    fmt,
    sync::{
        Arc, Mutex, PoisonError, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

#[cfg(feature = "packages")]
use septa_core::group::Group;
use septa_mesh::{
    gossip::{self, Gossip},
    topics::{self, Notice, PublishError},
};

use super::{discovery::Discovery, mailboxes::Mailboxes};
use crate::{
    machine::Running,
    metrics::Sources,
    node::{Closing, Node},
    tasks::yield_now,
};

/// Messages that a task publishes before it yields.
const MESSAGES_PER_TURN: usize = 32;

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
    pub(super) node: Node,
    pub(super) machine: Running<topics::Mesh>,
    pub(super) mailboxes: Arc<Mailboxes>,
    pub(super) discovery: Discovery,
    publications: AtomicUsize,
}

/// The mesh that was last built on a node.
type Latest = Mutex<Weak<Owner>>;

impl Mesh {
    pub(super) fn new(
        node: Node,
        machine: Running<topics::Mesh>,
        mailboxes: Arc<Mailboxes>,
        discovery: Discovery,
    ) -> Self {
        node.extension::<Sources>().add(&mailboxes);
        let sender = machine.clone();
        let closer = Closer(machine.clone(), mailboxes.clone());
        let hooked_node = node.clone();
        let hooked_mailboxes = mailboxes.clone();
        // The machine's own hook runs before this one, so no message of a banned peer is on its way to a mailbox.
        let hook = node.before_closing(move |closing| {
            sender.send_now();
            if closing == Closing::Banned {
                hooked_mailboxes.drop_banned(&hooked_node);
            }
        });

        // Keeps the machine and the hook while queued messages leave, which can be after the last handle is dropped.
        node.spawn("mesh", async move {
            let closer = closer;
            let _hook = hook;
            closer.1.ended.next().await;
        });

        let owner = Arc::new(Owner { node, machine, mailboxes, discovery, publications: AtomicUsize::new(0) });
        *owner.node.extension::<Latest>().lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(&owner);
        Self(owner)
    }

    #[cfg(feature = "packages")]
    pub(crate) fn running_on(node: &Node) -> Option<Self> {
        let latest = node.extension::<Latest>().lock().unwrap_or_else(PoisonError::into_inner).upgrade();
        latest.filter(|owner| !owner.machine.without_waking(|mesh, _| mesh.is_closed())).map(Self)
    }

    #[cfg(feature = "packages")]
    pub(crate) fn group(&self) -> Option<Group> {
        self.0.machine.without_waking(|mesh, _| mesh.group().cloned())
    }

    /// Publishes on a topic, which this node need not have joined. See [`Topic::publish`](super::Topic::publish).
    ///
    /// # Errors
    /// See [`PublishError`]. Nothing was sent.
    pub async fn publish(&self, topic: &str, data: impl AsRef<[u8]>) -> Result<usize, PublishError> {
        let machine = &self.0.machine;
        let data = data.as_ref();
        // Without subscribers a loop would never wait, and keep the node's tasks from finding any.
        if self.0.publications.fetch_add(1, Relaxed) % MESSAGES_PER_TURN == MESSAGES_PER_TURN - 1 {
            yield_now().await;
        }

        loop {
            match machine.with(|mesh, now| mesh.publish(now, topic, data)) {
                Err(PublishError::Refused(gossip::PublishError::QueuesFull)) => {}
                result => return result,
            }

            let has_room = |mesh: &topics::Mesh| {
                mesh.is_leaving() || mesh.is_closed() || mesh.gossip().can_publish(topic, data.len())
            };
            if !machine.until_room(topic, has_room).await {
                return Err(PublishError::Closed);
            }
        }
    }

    /// Waits until gossipsub begins or ceases to drop messages, or a stranger is refused. `None` after a shutdown.
    ///
    /// Each notice goes to one caller, and concerns a topic that this node has joined or publishes on. Unread notices of
    /// losses are never dropped: those of one peer, topic and cause are merged, and beyond 4,096 peers they are
    /// [counted](Notice::FurtherLosses). Of the others, the latest 256 are kept. Failures of discovery are
    /// [events of the node](crate::node::Event::Failing).
    pub async fn next_notice(&self) -> Option<Notice> {
        self.0.mailboxes.next_notice().await
    }

    /// Reads the state of gossipsub, such as its [counters](Gossip::stats).
    ///
    /// `read` runs under the machine's lock, so it must not block, or use the mesh or its node.
    pub fn inspect<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T {
        self.0.machine.without_waking(|mesh, _| read(mesh.gossip()))
    }

    /// Adds the metrics of the mesh to a registry, which reads them at each scrape and does not keep it running.
    #[cfg(feature = "metrics")]
    pub fn register_metrics(&self, registry: &mut prometheus_client::registry::Registry) {
        let sources = self.0.machine.source();
        sources.add(&self.0.mailboxes);
        crate::metrics::register(registry, crate::metrics::Part::Mesh, sources);
    }

    /// Sends the queued messages, and stops the mesh for all handles. The node runs on.
    ///
    /// Once no message has left for 2 s, the rest is [reported](crate::node::Event::Undelivered). When this returns,
    /// another mesh can be built on the node. Dropping the future does not undo it.
    /// [`Node::shutdown_gracefully`](crate::Node::shutdown_gracefully) needs no such call before it, and waits until its own deadline.
    ///
    /// Messages without a subscriber wait up to 2 s for peers that have just connected. Received messages that still
    /// wait for a validator are dropped, and [reported](crate::node::Event::Unread).
    pub async fn shutdown(&self) {
        self.0.close();
        self.0.discovery.stop().await;
        self.0.machine.until(|_| false).await;
    }
}

impl Owner {
    fn close(&self) {
        self.machine.with(|mesh, now| self.mailboxes.close(mesh, now)).wake();
        self.discovery.close();
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.close();
    }
}

/// Ends the queues after the machine or the runtime has ended, so that no reader waits forever.
struct Closer(Running<topics::Mesh>, Arc<Mailboxes>);

impl Drop for Closer {
    fn drop(&mut self) {
        self.0.with(|mesh, now| self.1.close(mesh, now)).wake();
    }
}

impl fmt::Debug for Mesh {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mesh").field("node", &self.0.node).finish_non_exhaustive()
    }
}
