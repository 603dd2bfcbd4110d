//! The handle through which a program uses its simulated host.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::IpAddr,
    num::NonZeroU32,
    ops::Range,
    pin::{Pin, pin},
    sync::{
        Arc, Mutex, OnceLock, PoisonError, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{self, Poll, Waker},
    time::Duration,
};

use septa_core::{AnyError, Identity, Instant, Multiaddr, PeerId, SeedStream, multiaddr::Transport};
use septa_driver::{Disk, Node, NodeBuilder, Runtime, Storage, adapter::SimulatedHost, runtime::Elapsed};
use septa_sim_engine::{
    Boot, Command,
    history::{Checkable, History},
};

use super::{
    progress::{Progress, STARTUP},
    shared::Shared,
    signal::Signal,
};
use crate::host::Host;

/// The port of each [`Context::node`].
pub(super) const PORT: u16 = 4001;

pub(super) type Configure = Arc<dyn Fn(&Context, NodeBuilder) -> NodeBuilder + Send + Sync>;

/// The state that all hosts of one run have in common.
pub(super) struct Common {
    pub(super) peers: BTreeMap<String, (PeerId, IpAddr)>,
    pub(super) transport: Transport,
    /// The hosts whose peer IDs a program has asked for.
    pub(super) looked_up: Mutex<BTreeSet<String>>,
    /// The name of each member, beginning with host 1, and whether it can go down.
    pub(super) roster: Vec<(String, bool)>,
    pub(super) configure: Configure,
    pub(super) progress: Progress,
    /// Weak, because a shared value can hold a [`Context`].
    pub(super) shared: Weak<Shared>,
}

/// The handle of one host in a [`Test`](crate::Test), for addresses, faults and shared records. Clones are cheap.
///
/// A program can use tokio, std's clocks and `rand` as it does in production. The tasks, clocks and randomness of this type
/// are for tests that must also replay on systems other than Linux.
#[derive(Clone)]
pub struct Context(Arc<Life>);

/// A host from its start until it crashes.
struct Life {
    host: Arc<Host>,
    boot: Boot,
    node: OnceLock<Node>,
    has_spawned: AtomicBool,
    disk: Disk,
    rng: Mutex<SeedStream>,
    common: Arc<Common>,
}

impl Context {
    pub(super) fn new(host: Arc<Host>, boot: Boot, common: Arc<Common>) -> Self {
        let disk = Disk::new(boot.runtime.clone());
        let rng = Mutex::new(boot.runtime.seed().public_stream());
        let has_spawned = AtomicBool::new(false);
        Self(Arc::new(Life { host, boot, node: OnceLock::new(), has_spawned, disk, rng, common }))
    }

    /// Whether the host has neither a node, nor a task that could start one.
    pub(super) fn is_empty(&self) -> bool {
        let tokio_tasks = tokio::runtime::Handle::current().metrics().num_alive_tasks();
        !self.0.host.has_node() && !self.0.has_spawned.load(Ordering::Relaxed) && tokio_tasks == 0
    }

    /// Records that the function of the host has returned. One that uses this context's node or tasks is no `main`.
    pub(super) fn record_return(&self) {
        self.progress().returned(self.name());
        if self.0.node.get().is_some() || self.0.has_spawned.load(Ordering::Relaxed) {
            return;
        }
        let profile = &self.0.host.profile;
        profile.has_returned_with_node.store(self.0.host.has_node(), Ordering::Relaxed);
        if tokio::runtime::Handle::current().metrics().num_alive_tasks() > 0 {
            profile.has_left_tasks.store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn progress(&self) -> &Progress {
        &self.0.common.progress
    }

    /// Returns the name of this host.
    pub fn name(&self) -> &str {
        &self.0.host.name
    }

    /// Returns a node that listens at this host's [address](Self::address), for a program that starts none itself.
    ///
    /// The first call starts it. It keeps running after the program has returned.
    ///
    /// # Panics
    /// Panics if the program has started its own node before, and within [`Test::configure`](crate::Test::configure).
    #[track_caller]
    pub fn node(&self) -> &Node {
        if let Some(node) = self.0.node.get() {
            return node;
        }
        assert!(!self.0.host.has_node(), "`cx.node()` would be a second node; use the one that this host is starting");
        match self.start_node() {
            Ok(node) => self.0.node.get_or_init(|| node),
            Err(error) => panic!("cannot start the node: {error}"),
        }
    }

    fn start_node(&self) -> Result<Node, AnyError> {
        let runtime = self.0.host.runtime_for_node();
        let node = (self.0.common.configure)(self, Node::builder(self.identity())).build(runtime)?;
        if node.peer_id() != self.peer_id(self.name()) {
            return Err("`Test::configure` must return the builder that it was given, which has the identity".into());
        }

        let address = self.address(self.name()).without_peer().expect("it begins with an IP address");
        match pin!(node.bind(&address)).poll(&mut task::Context::from_waker(Waker::noop())) {
            Poll::Ready(listening) => listening?,
            Poll::Pending => unreachable!("a simulated socket is bound at once"),
        };
        Ok(node)
    }

    /// Returns the identity of this host, for a program that takes one as a parameter. It stays the same after a crash.
    ///
    /// `septa::load_or_create_identity` returns the same, and the host's first `septa::start` uses it. In a
    /// [process](crate::Test::process), only the first key file gets it.
    pub fn identity(&self) -> Identity {
        self.0.host.identity()
    }

    /// Returns the sockets, timers and tasks of this host.
    pub fn runtime(&self) -> Arc<dyn Runtime> {
        self.0.boot.runtime.clone()
    }

    /// Returns the address of a host or a client, with its peer ID. It stays the same after a crash.
    ///
    /// Its port is 4001. If the host listens elsewhere, TCP connections are forwarded to its lowest port. Nothing is
    /// forwarded to a [process](crate::Test::process), so use [`address_at`](Self::address_at) for its port.
    ///
    /// # Panics
    /// Panics if the test has no such name.
    #[track_caller]
    pub fn address(&self, name: &str) -> Multiaddr {
        self.address_at(name, PORT)
    }

    /// Returns the [address](Self::address) of a host with another port, such as the fixed one of a program.
    ///
    /// # Panics
    /// Panics if the test has no such name.
    #[track_caller]
    pub fn address_at(&self, name: &str, port: u16) -> Multiaddr {
        let (peer, ip) = *self.find(name);
        self.0.common.transport.at((ip, port).into()).with_peer(peer).expect("it names no other peer")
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
    fn find(&self, name: &str) -> &(PeerId, IpAddr) {
        self.0.common.looked_up.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned());
        match self.0.common.peers.get(name) {
            Some(found) => found,
            None => self.unknown(name),
        }
    }

    #[track_caller]
    fn unknown(&self, name: &str) -> ! {
        panic!("the test has no host named {name:?}; its names are {:?}", self.0.common.peers.keys())
    }

    /// Starts the faults, unless they have begun, and waits until they have ended.
    ///
    /// Afterwards every host is up and the network works. Connections may be gone, and a node whose dials have failed
    /// may still wait before the next one. The exceptions are the [minority](Self::minority), hosts that have exited,
    /// and those that a program has [stopped](Self::crash) or [isolated](Self::isolate).
    pub async fn chaos(&self) {
        self.0.boot.control().allow_early_faults();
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

    /// Returns the names of the hosts that [`Test::heal_majority_of`](crate::Test::heal_majority_of) has not healed.
    ///
    /// It is empty until the faults have ended, and after [`heal`](Self::heal). Shrinking also tries runs without any.
    pub fn minority(&self) -> Vec<&str> {
        self.progress().minority().iter().map(String::as_str).collect()
    }

    /// Waits like [`chaos`](Self::chaos), and then heals the [minority](Self::minority) too, for all programs.
    pub async fn heal(&self) {
        self.chaos().await;
        self.progress().heal_requested.set();
        self.progress().healed.wait().await;
    }

    /// Cuts the power of a host, which can lose its unsynced writes. It stays down until [`restart`](Self::restart).
    ///
    /// This and the methods that follow work at any time, also with `.faults([])`. They return when they have taken
    /// effect. The end of the drawn faults does not undo them, and shrinking does not remove them.
    ///
    /// # Panics
    /// Panics if the test has no such name, or if it is that of a client.
    pub async fn crash(&self, host: &str) {
        self.command(host, Command::Crash, "cuts the power of").await;
    }

    /// Kills the process of a host, which keeps its unsynced writes. It stays down until [`restart`](Self::restart).
    ///
    /// # Panics
    /// Panics if the test has no such name, or if it is that of a client.
    #[doc(alias = "SIGKILL")]
    pub async fn kill(&self, host: &str) {
        self.command(host, Command::Kill, "kills").await;
    }

    /// Sends SIGTERM to a host, and waits until it has ended. It stays down until [`restart`](Self::restart).
    ///
    /// A program without a handler ends at once. One that still runs after 30 s is killed.
    ///
    /// # Panics
    /// Panics if the test has no such name, or if it is that of a client.
    #[doc(alias = "SIGTERM")]
    pub async fn terminate(&self, host: &str) {
        self.command(host, Command::Terminate, "sends SIGTERM to").await;
    }

    /// Starts a host again, and waits 100 ms so that it can listen. A running host is [killed](Self::kill) first.
    ///
    /// If a drawn fault keeps the host down, it starts only when that fault ends.
    ///
    /// # Panics
    /// Panics if the test has no such name, or if it is that of a client.
    #[doc(alias = "bounce")]
    pub async fn restart(&self, host: &str) {
        self.command(host, Command::Restart, "restarts").await;
        self.sleep(STARTUP).await;
    }

    /// Silently cuts off a host or a client from all others, until [`reconnect`](Self::reconnect).
    ///
    /// # Panics
    /// Panics if the test has no such name.
    #[doc(alias = "partition")]
    pub async fn isolate(&self, name: &str) {
        self.command(name, Command::Isolate, "isolates").await;
    }

    /// Undoes all calls of [`isolate`](Self::isolate) for this name. Drawn partitions go on.
    ///
    /// # Panics
    /// Panics if the test has no such name.
    #[doc(alias = "repair")]
    pub async fn reconnect(&self, name: &str) {
        self.command(name, Command::Reconnect, "reconnects").await;
    }

    async fn command(&self, name: &str, command: Command, verb: &str) {
        let mut roster = (1..).filter_map(NonZeroU32::new).zip(&self.0.common.roster);
        let Some((number, (_, can_go_down))) = roster.find(|(_, (other, _))| other == name) else { self.unknown(name) };
        let is_of_network = matches!(command, Command::Isolate | Command::Reconnect);
        assert!(*can_go_down || is_of_network, "{name:?} is a client, which never goes down; make it a host");

        self.note(&format!("{verb} {name}"));
        let done = Arc::new(Signal::default());
        let waiting = done.clone();
        self.0.boot.control().command(number, command, move || done.set());
        waiting.wait().await;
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
        self.0.has_spawned.store(true, Ordering::Relaxed);
        self.0.host.lend_tokio();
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
        let error = error.into();
        self.0.host.suspect_statics(&error.to_string());
        self.progress().fail(self.name(), &*error);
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

    /// Returns the history of type `C` that all hosts of this run share. The run checks it when it ends.
    pub fn history<C: Checkable>(&self) -> History<C> {
        self.0.boot.history()
    }

    /// Calls `access` with the value of type `T` that all hosts of this run share.
    ///
    /// Each run starts with `T::default()`, and the value survives crashes. Record in it what the hosts have done, and
    /// check that in a client. There is one value of each type, so define a struct for it.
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
