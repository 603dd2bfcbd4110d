//! The state that the handles and tasks of a registry share.

use std::{
    future::poll_fn,
    iter,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::Poll,
};

use septa_core::{Instant, PeerId, ProtocolId, group::Gate, machine::Protocol};
use septa_mesh::{
    registry::{Access, Follower, Release},
    topics::Queue,
};

use super::{error::RegistryError, notice::Notice, store::Store};
use crate::{
    calls::Call,
    content::{Content, Fetch},
    machine::Running,
    mesh::inbox::Inbox,
    node::Node,
};

/// Maximum number of unread notices, and of publishers to look up. The oldest give way.
const MAX_QUEUED: usize = 256;

pub(super) struct Shared {
    pub(super) node: Node,
    pub(super) files: Content,
    pub(super) access: Access,
    pub(super) machine: Running<Gate<Follower>>,
    pub(super) notices: Inbox<Notice>,
    /// Publishers to look up in the DHT.
    pub(super) sought: Inbox<PeerId>,
    /// Has an item while the machine wants more followers.
    pub(super) lonely: Inbox<()>,
    /// Holds the store while no save runs.
    pub(super) store: Inbox<Store>,
    /// Whether the last save has failed.
    pub(super) has_unwritten: AtomicBool,
    /// Stays empty, and ends when the machine has stopped.
    pub(super) stopped: Inbox<()>,
    /// Stays empty, and ends when the registry can be followed again.
    pub(super) ended: Inbox<()>,
}

impl Shared {
    pub(super) fn new(
        node: Node,
        files: Content,
        access: Access,
        machine: Running<Gate<Follower>>,
        store: Store,
    ) -> Arc<Self> {
        let runtime = &node.runtime().clone();
        let notices = Inbox::new(runtime, Queue::new(MAX_QUEUED, 0));
        let sought = Inbox::new(runtime, Queue::new(MAX_QUEUED, 0));
        let [lonely, stopped, ended] = [(); 3].map(|()| Inbox::new(runtime, Queue::new(1, 0)));
        let shared = Self {
            node,
            files,
            access,
            machine,
            notices,
            sought,
            lonely,
            store: Inbox::new(runtime, Queue::new(1, 0)),
            has_unwritten: false.into(),
            stopped,
            ended,
        };
        shared.store.push(store, 0);
        Arc::new(shared)
    }

    pub(super) fn protocol(&self) -> ProtocolId {
        self.machine.without_waking(|gate, _| gate.served()[0].clone())
    }

    /// Makes the node's shutdown wait until the result is dropped.
    pub(super) fn begin_call(&self) -> Result<Call, RegistryError> {
        self.node.begin_call(self.protocol()).map_err(|_| RegistryError::Closed)
    }

    pub(super) fn with<T>(&self, command: impl FnOnce(&mut Follower, Instant) -> T) -> T {
        self.machine.with(|gate, now| command(gate.inner_mut(), now))
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&Follower) -> T) -> T {
        self.machine.without_waking(|gate, _| read(gate.inner()))
    }

    /// Waits until `take` returns something. `None` if the machine has stopped first.
    pub(super) async fn wait<T>(&self, mut take: impl FnMut(&Follower) -> Option<T>) -> Option<T> {
        let mut taken = None;
        let waiting = self.machine.until(|gate| {
            taken = take(gate.inner());
            taken.is_some()
        });
        waiting.await;
        taken
    }

    /// Runs `work`, unless the machine stops first.
    pub(super) async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Result<T, RegistryError> {
        let mut stopped = pin!(self.stopped.next());
        let mut work = pin!(work);
        poll_fn(|cx| match stopped.as_mut().poll(cx) {
            Poll::Ready(_) => Poll::Ready(Err(RegistryError::Closed)),
            Poll::Pending => work.as_mut().poll(cx).map(Ok),
        })
        .await
    }

    /// Spawns a task that ends with the machine.
    pub(super) fn spawn<F: Future<Output: Send> + Send + 'static>(self: &Arc<Self>, name: &str, task: F) {
        let shared = self.clone();
        self.node.spawn(name, async move { _ = shared.unless_stopped(task).await });
    }

    pub(super) fn notify(&self, notice: Notice) {
        self.notices.push(notice, 0);
    }

    /// Returns once all changes so far are on the disk.
    pub(super) async fn save(self: &Arc<Self>) -> Result<(), RegistryError> {
        let shared = self.clone();
        let mut store = self.store.next().await.ok_or(RegistryError::Closed)?;
        let changes = self.with(|follower, _| iter::from_fn(|| follower.poll_unsaved()).collect());
        let saving = self.files.disk().blocking(&**self.node.runtime(), move || {
            let result = store.write(changes);
            shared.has_unwritten.store(result.is_err(), Relaxed);
            shared.store.push(store, 0);
            shared.machine.wake();
            result
        });
        saving.done().await.ok_or(RegistryError::Closed)?
    }

    pub(super) fn fetch<'a>(&self, release: &Release) -> Fetch<'a> {
        let fetch = self.files.fetch(release.id).max_size(release.size).public(matches!(self.access, Access::Public));
        if release.key == self.node.peer_id() || self.files.has(release.id) {
            return fetch;
        }
        self.sought.push(release.key, 0);
        fetch.from(release.key)
    }
}
