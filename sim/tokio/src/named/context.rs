//! The handle through which a program uses its simulated host.

use std::{
    collections::BTreeMap,
    fmt,
    ops::Range,
    pin::Pin,
    sync::{Arc, Mutex, OnceLock, PoisonError, Weak},
    task::{self, Poll},
    time::Duration,
};

use septa_core::{AnyError, Instant, Multiaddr, PeerId, SeedStream};
use septa_driver::{Disk, Node, Storage, runtime::Elapsed};

use super::{progress::Progress, shared::Shared, signal::Signal};
use septa_sim_engine::Boot;

/// The state that all hosts of one run have in common.
pub(super) struct Common {
    pub(super) peers: BTreeMap<String, (PeerId, Multiaddr)>,
    pub(super) progress: Progress,
    /// Weak, because a shared value can hold a [`Context`].
    pub(super) shared: Weak<Shared>,
}

/// The node, clocks, randomness and disk of one host in a [`Test`](crate::Test). Clones are cheap.
///
/// Take time, tasks and randomness only from here, or from [`Node::runtime`], which also works outside the simulator.
/// The timers and tasks of tokio fail the run. `std::time::Instant` does not follow virtual time, so a bug that depends
/// on it stays hidden.
#[derive(Clone)]
pub struct Context(Arc<Life>);

/// A host from its start until it crashes.
struct Life {
    name: String,
    boot: Boot,
    node: OnceLock<Node>,
    disk: Disk,
    rng: Mutex<SeedStream>,
    common: Arc<Common>,
}

impl Context {
    pub(super) fn new(name: String, boot: Boot, common: Arc<Common>) -> Self {
        let disk = Disk::new(boot.runtime.clone());
        let rng = Mutex::new(boot.runtime.seed().public_stream());
        Self(Arc::new(Life { name, boot, node: OnceLock::new(), disk, rng, common }))
    }

    pub(super) fn set_node(&self, node: Node) {
        self.0.node.get_or_init(|| node);
    }

    pub(super) fn progress(&self) -> &Progress {
        &self.0.common.progress
    }

    /// Returns the name of this host.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns the node of this host, which already listens at its [address](Self::address).
    ///
    /// # Panics
    /// Panics within [`Test::configure`](crate::Test::configure), which runs before the node exists.
    #[track_caller]
    pub fn node(&self) -> &Node {
        self.0.node.get().expect("`Test::configure` runs before the node exists")
    }

    /// Returns the address of a host or a client, with its peer ID. It stays the same after a crash.
    ///
    /// # Panics
    /// Panics if the test has no such name.
    #[track_caller]
    pub fn address(&self, name: &str) -> Multiaddr {
        let (_, address) = self.find(name);
        address.clone()
    }

    /// Returns the peer ID of a host or a client. It depends on the seed, and stays the same after a crash.
    ///
    /// # Panics
    /// Panics if the test has no such name.
    #[track_caller]
    pub fn peer_id(&self, name: &str) -> PeerId {
        let (peer, _) = self.find(name);
        *peer
    }

    #[track_caller]
    fn find(&self, name: &str) -> &(PeerId, Multiaddr) {
        let peers = &self.0.common.peers;
        match peers.get(name) {
            Some(found) => found,
            None => panic!("the test has no host named {name:?}; its names are {:?}", peers.keys()),
        }
    }

    /// Starts the faults, unless they have begun, and waits until they have ended.
    ///
    /// Afterwards every host is up and the network works. Connections may be gone, and a node whose dials have failed
    /// may still wait before the next one.
    pub async fn chaos(&self) {
        self.progress().chaos_requested.set();
        self.progress().chaos_ended.wait().await;
    }

    /// Works like [`chaos`](Self::chaos), but waits at most for `duration`. Returns true if the faults go on.
    ///
    /// To work while faults strike, write `while cx.chaos_for(interval).await { .. }`.
    pub async fn chaos_for(&self, duration: Duration) -> bool {
        // Without any wait, such a loop could keep virtual time from advancing.
        let duration = duration.max(Duration::from_millis(1));
        self.timeout(duration, self.chaos()).await.is_err()
    }

    /// Returns the time of this host's monotonic clock, which faults can stop or make drift.
    pub fn now(&self) -> Instant {
        self.0.boot.runtime.now()
    }

    /// Returns the time since 1970 by this host's wall clock, which faults can also set forwards and backwards.
    pub fn unix_time(&self) -> Duration {
        self.0.boot.runtime.unix_time()
    }

    /// Waits in virtual time.
    pub async fn sleep(&self, duration: Duration) {
        self.0.boot.runtime.sleep(duration).await;
    }

    /// Runs `future` for at most `duration` of virtual time.
    ///
    /// # Errors
    /// The time has passed. The future is dropped.
    pub async fn timeout<F: Future>(&self, duration: Duration, future: F) -> Result<F::Output, Elapsed> {
        self.0.boot.runtime.timeout(duration, future).await
    }

    /// Spawns a task, which ends if this host crashes. Its error or panic fails the run.
    ///
    /// The run waits for the task only if a client awaits the returned handle.
    pub fn spawn(&self, task: impl Future<Output = Result<(), AnyError>> + Send + 'static) -> Task {
        let finished = Arc::new(Signal::default());
        let handle = Task(finished.clone());
        let cx = self.clone();
        let watched = async move {
            match task.await {
                Ok(()) => finished.set(),
                Err(error) => cx.fail(error),
            }
        };
        self.0.boot.runtime.spawn("task", Box::pin(watched));
        handle
    }

    /// Fails the run, as if this host's program had returned the error. It is for code that cannot return one.
    pub fn fail(&self, error: impl Into<AnyError>) {
        self.progress().fail(self.name(), &*error.into());
    }

    /// Returns a random number in `range`, which the seed determines.
    ///
    /// # Panics
    /// Panics if the range is empty.
    #[track_caller]
    pub fn random(&self, range: Range<u64>) -> u64 {
        assert!(!range.is_empty(), "there is no number in {range:?}");
        let drawn = self.0.rng.lock().unwrap_or_else(PoisonError::into_inner).next_u64();
        range.start + drawn % (range.end - range.start)
    }

    /// Returns the disk of this host. Its files survive a crash, but writes that were not synced can be lost or torn.
    pub fn disk(&self) -> &Disk {
        &self.0.disk
    }

    /// Returns a place for the node's address book and bans that survives a crash.
    ///
    /// The node uses it only if [`Test::configure`](crate::Test::configure) passes it to the builder.
    pub fn storage(&self) -> Arc<dyn Storage> {
        self.0.boot.storage.clone()
    }

    /// Returns how often this host has crashed and restarted in this run.
    pub fn restarts(&self) -> u32 {
        self.0.boot.restarts
    }

    /// Adds a line to this host's lane in the timeline of the run.
    #[doc(alias = "log")]
    pub fn note(&self, text: &str) {
        self.0.boot.journal.note(text);
    }

    /// Calls `access` with the value of type `T` that all hosts of this run share.
    ///
    /// Each run starts with `T::default()`, and the value survives crashes. Record in it what the hosts have done, and
    /// check that in a client. There is one value of each type, so define a struct for it. Do not capture a mutex
    /// instead: all seeds would share it, and they run in parallel.
    ///
    /// # Panics
    /// Panics if `access` asks for the same type again, or if the run has ended.
    #[track_caller]
    pub fn shared<T: Default + Send + 'static, R>(&self, access: impl FnOnce(&mut T) -> R) -> R {
        self.0.common.shared.upgrade().expect("a context cannot be used after its run").with(access)
    }
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context").field("name", &self.name()).finish_non_exhaustive()
    }
}

/// A future that waits until a [spawned](Context::spawn) task has returned. Dropping it lets the task run on.
#[derive(Debug)]
#[doc(alias = "JoinHandle")]
pub struct Task(Arc<Signal>);

impl Future for Task {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<()> {
        self.0.poll(cx)
    }
}
