//! The context of every command: the runtime and the output.

use std::{
    cell::{Cell, RefCell},
    path::Path,
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use septa_core::{Identity, Seed, SwarmKey, connection::Congestion, node::Restored};
use septa_driver::{Node, NodeBuilder, node::BuildError, runtime::Runtime, storage::StorageError};
use septa_tokio::TokioRuntime;

use crate::{
    failure::Failure,
    identity_file,
    key_log::KeyLogFile,
    key_mismatch::KeyMismatch,
    log, otlp,
    output::{Output, warn},
};

/// The agent version that identify reports.
pub(crate) const AGENT: &str = concat!("septa/", env!("CARGO_PKG_VERSION"));

/// How long connections have to close when a command is done or told to stop.
pub(crate) const SHUTDOWN: Duration = Duration::from_secs(3);

/// Time before a typed address is also tried over the other transport. One lost packet must not change the transport,
/// which a measurement or a hole punch depends on.
pub(crate) const FALLBACK: Duration = Duration::from_secs(2);
/// That time where either transport is as good as the other.
pub(crate) const QUICK_FALLBACK: Duration = Duration::from_millis(250);

/// The context of a command.
pub(crate) struct Context {
    runtime: Arc<TokioRuntime>,
    pub(crate) output: Output,
    congestion: Cell<Option<Congestion>>,
    swarm_key: RefCell<Option<SwarmKey>>,
    pub(crate) key_mismatch: KeyMismatch,
    /// Shut down when the command is done.
    nodes: RefCell<Vec<Node>>,
}

impl Context {
    /// Creates the context. Must be called within a tokio runtime.
    pub(crate) fn new(output: Output) -> Result<Self, Failure> {
        let runtime = TokioRuntime::current()
            .map_err(|error| Failure::new(format_args!("cannot start: {error}"), "check the limits of this process"))?;
        Ok(Self {
            runtime: Arc::new(runtime),
            output,
            congestion: Cell::new(None),
            swarm_key: RefCell::default(),
            key_mismatch: KeyMismatch::default(),
            nodes: RefCell::default(),
        })
    }

    /// Chooses the congestion control of the nodes that are configured afterwards.
    pub(crate) fn set_congestion(&self, congestion: Option<Congestion>) {
        self.congestion.set(congestion);
    }

    /// Returns the chosen congestion control, and makes sure that a refusal by the system will be shown.
    fn congestion(&self) -> Option<Congestion> {
        let congestion = self.congestion.get()?;
        log::show_warnings();
        Some(congestion)
    }

    /// Chooses the private network of the nodes that are configured afterwards.
    pub(crate) fn set_swarm_key(&self, key: Option<SwarmKey>) {
        self.swarm_key.replace(key);
    }

    pub(crate) fn swarm_key(&self) -> Option<SwarmKey> {
        self.swarm_key.borrow().clone()
    }

    /// A seed from the operating system.
    pub(crate) fn seed(&self) -> Seed {
        self.runtime.seed()
    }

    #[cfg(feature = "ssh")]
    pub(crate) fn runtime(&self) -> &dyn Runtime {
        &*self.runtime
    }

    /// Reads the identity in `file`, or creates one for this process.
    pub(crate) fn identity(&self, file: Option<&Path>) -> Result<Identity, Failure> {
        match file {
            Some(file) => identity_file::load(file),
            None => Ok(Identity::generate(self.seed())),
        }
    }

    /// Configures a node with `identity`, whose connection keys go to `keylog`, if given.
    pub(crate) fn node(&self, identity: Identity, keylog: Option<&Path>) -> Result<NodeBuilder, Failure> {
        let mut builder = otlp::configure(Node::builder(identity).agent_version(AGENT));
        if let Some(congestion) = self.congestion() {
            builder = builder.congestion(congestion);
        }
        if let Some(key) = self.swarm_key() {
            builder = builder.swarm_key(key);
        }
        Ok(match keylog {
            Some(file) => builder.dangerous_key_log(KeyLogFile::open(file)?),
            None => builder,
        })
    }

    pub(crate) fn build_node(&self, builder: NodeBuilder) -> Result<Node, Failure> {
        self.build_node_with(builder, |_| ()).map(|(node, ())| node)
    }

    /// Creates a node. `setup` runs before its first dial, so a subscription that is made there misses no event.
    pub(crate) fn build_node_with<T>(
        &self,
        builder: NodeBuilder,
        setup: impl FnOnce(&Node) -> T,
    ) -> Result<(Node, T), Failure> {
        let setup = |node: &Node| {
            self.register(node);
            setup(node)
        };
        builder.build_with(self.runtime.clone(), setup).map_err(Failure::bug)
    }

    /// Works like [`build_node_with`](Self::build_node_with), for a node whose storage may take a while to read.
    /// `explain` converts the errors of the storage.
    pub(crate) async fn start_node<T>(
        &self,
        builder: NodeBuilder,
        explain: fn(StorageError) -> Failure,
        setup: impl FnOnce(&Node) -> T,
    ) -> Result<(Node, T), Failure> {
        let setup = |node: &Node| {
            self.register(node);
            warn_of_dropped_entries(&node.recollection().restored);
            setup(node)
        };
        builder.start_with(self.runtime.clone(), setup).await.map_err(|error| match error {
            BuildError::Storage(error) => explain(error),
            _ => Failure::bug(error),
        })
    }

    fn register(&self, node: &Node) {
        self.key_mismatch.watch(node);
        self.nodes.borrow_mut().push(node.clone());
    }

    /// Shuts down each node that the command has left running.
    pub(crate) async fn end(self) -> Result<(), Failure> {
        let nodes = self.nodes.into_inner();
        join_all(nodes.iter().map(shut_down)).await.into_iter().collect()
    }
}

/// Shuts a node down gracefully. Fails if its address book was not stored.
///
/// Undelivered data is no failure here, because each command has already confirmed the user's data end to end: by the
/// receipts of a chat, the verdict of a receiver, the quorum of a DHT or the handover of a cluster. The rest is the
/// program's own traffic, such as a farewell that no peer hears, and the circuits and downloads of peers, which resume.
pub(crate) async fn shut_down(node: &Node) -> Result<(), Failure> {
    match node.shutdown_gracefully(SHUTDOWN).await.err().and_then(|error| error.storage) {
        None => Ok(()),
        Some(error) => Err(Failure::new(
            format_args!("the book is not up to date: {error}"),
            "the next run starts from the last stored version",
        )),
    }
}

/// The node rewrites its address book without the entries that it has not restored.
fn warn_of_dropped_entries(restored: &Restored) {
    for (entries, count) in [
        ("peers beyond --book-peers or --book-memory", restored.peers_left_out),
        ("addresses beyond the limit for a peer", restored.addrs_left_out),
        ("metadata beyond the limit for a peer", restored.metadata_left_out),
        ("duplicate or invalid entries", restored.invalid),
    ] {
        if count > 0 {
            warn(format_args!("the address book drops {entries}: {count}"));
        }
    }
}
