//! Starts and stops one server.

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use septa::{Identity, Multiaddr, Node};
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
    sync::oneshot,
    task::{JoinHandle, JoinSet},
    time::timeout,
};

use crate::{http, peers::Peers, store::Store};

/// The time that a shutdown gives to the running requests of clients, and then to those of peers.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

pub struct Config {
    /// An existing folder for the key and the database.
    pub folder: PathBuf,
    pub http: SocketAddr,
    /// The Septa addresses of all servers, including this one.
    pub servers: Vec<Multiaddr>,
    /// SQLite's setting of this name. Default: `FULL`.
    pub synchronous: &'static str,
}

impl Config {
    pub fn new(folder: impl Into<PathBuf>, http: SocketAddr, servers: Vec<Multiaddr>) -> Self {
        Self { folder: folder.into(), http, servers, synchronous: "FULL" }
    }
}

/// Returns the identity of the server in `folder`, and creates it if necessary.
pub fn identity(folder: &Path) -> septa::Result<Identity> {
    Ok(septa::load_or_create_identity(folder.join("key"))?)
}

/// Runs a server until the process receives SIGTERM.
#[tokio::main]
pub async fn run(config: Config) -> septa::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let server = Server::start(config).await?;
    terminate.recv().await;
    server.stop().await
}

pub struct Server {
    pub store: Store,
    pub peers: Peers,
    node: Node,
    forwarders: JoinSet<()>,
    http: JoinHandle<io::Result<()>>,
    stop_http: oneshot::Sender<()>,
}

impl Server {
    pub async fn start(config: Config) -> septa::Result<Self> {
        let store = Store::open(&config.folder.join("votes.db"), config.synchronous)?;

        let node = septa::start_node(Node::builder(identity(&config.folder)?)).await?;
        let peers = Peers::join(&node, &config.servers, store.clone()).await?;
        let mut forwarders = JoinSet::new();
        for &peer in peers.ids() {
            forwarders.spawn(peers.clone().forward_to(peer));
        }

        let listener = TcpListener::bind(config.http).await?;
        let router = http::router(store.clone(), peers.ids().to_vec());
        let (stop_http, stopped) = oneshot::channel();
        let serving = axum::serve(listener, router).with_graceful_shutdown(async {
            let _ = stopped.await;
        });
        let http = tokio::spawn(serving.into_future());

        Ok(Self { store, peers, node, forwarders, http, stop_http })
    }

    /// Finishes the running requests. Votes that a peer has not confirmed stay in the outbox for the next start.
    pub async fn stop(mut self) -> septa::Result<()> {
        let _ = self.stop_http.send(());
        match timeout(GRACE_PERIOD, self.http).await {
            Ok(served) => served??,
            Err(_) => eprintln!("stopping with unfinished HTTP requests"),
        }

        self.forwarders.shutdown().await;
        if let Err(left) = self.node.shutdown_gracefully(GRACE_PERIOD).await {
            eprintln!("stopping with unconfirmed votes: {left}");
        }
        Ok(())
    }
}
