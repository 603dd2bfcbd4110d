//! Measures two waits of a large node: its shutdown with many connections, and storing one change of its address book.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

use std::{
    fs::{self, File},
    io::Write,
    path::Path,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use septa_benches::measures;
use septa_core::{
    Multiaddr, PeerId,
    node::{Changes, Provenance, Snapshot},
};
use septa_driver::{
    FileStorage, Node, NodeBuilder, Storage,
    node::NodeLimits,
    storage::{Loaded, Recovered, StorageError, Update},
};
use tokio::runtime::{Builder, Runtime};

/// Far more than anything takes, so that only a hang fails.
const TIMEOUT: Duration = Duration::from_secs(60);

fn main() {
    let (connections, rounds, peers, changes) = if measures() { (1000, 7, 10_000, 1001) } else { (20, 1, 200, 5) };
    // Each peer takes a listener and two ends of a connection. Shells usually allow 1,024 descriptors.
    #[cfg(unix)]
    {
        use rustix::process::{Resource, getrlimit, setrlimit};
        let (mut limit, needed) = (getrlimit(Resource::Nofile), 4 * connections as u64);
        limit.current = limit.current.map(|current| current.max(needed));
        setrlimit(Resource::Nofile, limit).unwrap_or_else(|_| panic!("`ulimit -Hn` must be at least {needed}"));
    }
    let times = (0..rounds).map(|_| shut_down(connections)).collect();
    print(&format!("shutdown with {connections} connections"), times);

    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("chores-{}", std::process::id()));
    fs::create_dir_all(&folder).expect("a folder for the book");
    change_book(&folder, peers, changes);
    fs::remove_dir_all(&folder).expect("the folder is ours");
}

fn print(what: &str, mut times: Vec<Duration>) {
    times.sort();
    let [median, high, max] = [50, 99, 100].map(|percent| times[(times.len() - 1) * percent / 100].as_secs_f64() * 1e3);
    println!("{what}: median {median:.2} ms, 99th percentile {high:.2} ms, maximum {max:.2} ms of {}", times.len());
}

fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime")
}

fn builder() -> NodeBuilder {
    Node::builder(septa_driver::adapter::new_identity().expect("randomness"))
}

/// Returns the time of a graceful shutdown. The peers are nodes on another runtime.
fn shut_down(connections: usize) -> Duration {
    let (own, others) = (runtime(), runtime());
    let peers = others.block_on(async {
        let mut peers = Vec::new();
        for _ in 0..connections {
            let peer = septa_tokio::build_node(builder()).expect("a node");
            let address = peer.bind("/ip4/127.0.0.1/tcp/0").await.expect("a port");
            peers.push((peer, address));
        }
        peers
    });
    own.block_on(async {
        let node = septa_tokio::build_node(builder()).expect("a node");
        for (peer, address) in &peers {
            node.connect_to(address).await.expect("a connection");
            // Otherwise the node would trim its connections at 900.
            node.protect(peer.peer_id(), true).expect("there is room");
        }
        assert_eq!(node.stats().open, connections);
        let start = Instant::now();
        node.shutdown_gracefully(TIMEOUT).await.expect("nothing is lost");
        let time = start.elapsed();
        assert!(time < TIMEOUT, "connections were cut off");
        time
    })
}

/// A file that reports the end of each store.
struct Watched {
    file: FileStorage,
    stored: mpsc::Sender<Instant>,
}

impl Storage for Watched {
    fn load(&self) -> Result<Loaded, StorageError> {
        self.file.load()
    }

    fn recover(&self) -> Result<Recovered, StorageError> {
        self.file.recover()
    }

    fn store(&self, snapshot: &Snapshot) -> Result<(), StorageError> {
        self.file.store(snapshot).inspect(|()| _ = self.stored.send(Instant::now()))
    }

    fn store_changes(&self, changes: &Changes) -> Result<Update, StorageError> {
        let update = self.file.store_changes(changes)?;
        if update == Update::Stored {
            let _ = self.stored.send(Instant::now());
        }
        Ok(update)
    }
}

fn change_book(folder: &Path, peers: usize, changes: usize) {
    let (runtime, path) = (runtime(), folder.join("book"));
    let _entered = runtime.enter();
    let start_node = |store_interval| {
        let (stored, stores) = mpsc::channel();
        let storage = Arc::new(Watched { file: FileStorage::open(&path).expect("a file"), stored });
        let builder = builder().storage(storage).limits(NodeLimits { store_interval, ..NodeLimits::default() });
        (septa_tokio::build_node(builder).expect("a node"), stores)
    };
    let ids: Vec<PeerId> =
        (0..peers).map(|_| septa_driver::adapter::new_identity().expect("randomness").peer_id()).collect();
    // Nothing dials a peer that only has an address.
    let address: Multiaddr = "/ip4/127.0.0.1/tcp/4001".parse().expect("an address");
    let (node, _) = start_node(TIMEOUT);
    ids.iter().for_each(|id| node.add_addr(*id, &address, Provenance::Manual).expect("there is room"));
    runtime.block_on(node.shutdown_gracefully(TIMEOUT)).expect("the book is stored");
    drop(node);

    // The shortest interval that a node accepts.
    let (node, stores) = start_node(Duration::from_nanos(1));
    assert_eq!(node.known_peers().len(), peers);
    let len = || fs::metadata(&path).expect("the book").len();
    let mut plain = File::create(folder.join("plain")).expect("a file");
    let (mut times, mut plain_times) = (Vec::new(), Vec::new());
    for id in ids.iter().step_by(peers / changes).take(changes) {
        let (before, start) = (len(), Instant::now());
        node.set_metadata(*id, "role", b"web").expect("there is room");
        let end = stores.recv_timeout(TIMEOUT).expect("a store");
        assert!(end > start && len() != before, "the store was not that of this change");
        times.push(end - start);

        let (line, start) = (vec![b'x'; len().saturating_sub(before) as usize], Instant::now());
        plain.write_all(&line).and_then(|()| plain.sync_all()).expect("the disk works");
        plain_times.push(start.elapsed());
    }
    runtime.block_on(node.shutdown_gracefully(TIMEOUT)).expect("the book is stored");
    print(&format!("a change to a stored book of {peers} peers"), times);
    print("appending and syncing as many bytes to a plain file", plain_times);
}
