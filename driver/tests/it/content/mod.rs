//! Content on real files, between nodes in virtual time.
#![cfg(unix)]

mod changing;
mod faults;
mod forging;
mod manifests;
mod peers;
mod saving;
mod store;

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt, future::select};
use septa_contract::world::pattern;
use septa_core::{Multiaddr, PeerId, testing::identity};
use septa_driver::{
    Node,
    content::{Content, ContentBuilder, ContentError, ContentId, FetchError, PIECE_SIZE},
};
use septa_sim::{FastCrypto, LinkOptions, Simulation};
use tempfile::TempDir;

const SECOND: Duration = Duration::from_secs(1);
const PIECE: u64 = PIECE_SIZE as u64;

macro_rules! assert_fails {
    ($result:expr, $error:pat) => {{
        let result = $result;
        std::assert_matches!(result, Err($error));
    }};
}
use assert_fails;

/// Nodes in a row, each connected to the one before it.
struct Row {
    simulation: Simulation,
    nodes: Vec<Node>,
    root: TempDir,
}

impl Row {
    fn new(count: u8) -> Self {
        Self::with_bandwidth(count, None)
    }

    /// Links carry ten pieces a second, so that a fetch can be interrupted.
    fn slow(count: u8) -> Self {
        Self::with_bandwidth(count, Some(10 * PIECE))
    }

    fn with_bandwidth(count: u8, bandwidth: Option<u64>) -> Self {
        Self::with_link(count, LinkOptions { bandwidth, ..LinkOptions::default() })
    }

    fn with_link(count: u8, link: LinkOptions) -> Self {
        let simulation = Simulation::new(1);
        simulation.forbid_panics();
        simulation.set_provider(Arc::new(FastCrypto));
        simulation.set_link(link);
        // In memory where possible, because these tests wait for the disk thousands of times.
        let root = match is_full_run() {
            true => TempDir::new(),
            false => TempDir::new_in("/dev/shm").or_else(|_| TempDir::new()),
        };
        let mut row = Self { simulation, nodes: Vec::new(), root: root.unwrap() };
        for seed in 1..=count {
            let node = Node::builder(identity(seed)).build(row.simulation.host(&format!("node {seed}"))).unwrap();
            row.run(node.bind(&Multiaddr::from_socket_addr((row.simulation.ip(seed.into()), 1).into()))).unwrap();
            if let Some(previous) = row.nodes.last() {
                row.run(node.connect_to(&previous.listen_addrs()[0])).unwrap();
            }
            row.nodes.push(node);
        }
        row
    }

    /// Runs a future for at most `time`.
    fn run_for<F: IntoFuture>(&self, time: Duration, future: F) -> Option<F::Output> {
        let end = Box::pin(self.simulation.sleep(time).map(|()| None));
        self.simulation.block_on(select(Box::pin(future.into_future().map(Some)), end)).unwrap().factor_first().0
    }

    fn run<F: IntoFuture>(&self, future: F) -> F::Output {
        self.run_for(600 * SECOND, future).expect("the test hangs")
    }

    /// Runs a future, and calls `action` after a second, when about ten pieces have arrived.
    fn interrupt<F: Future>(&self, future: F, action: impl FnOnce()) -> F::Output {
        let mut future = Box::pin(future);
        assert!(self.run_for(SECOND, &mut future).is_none(), "it has ended too early");
        action();
        self.run(future)
    }

    fn open(&self, node: usize, configure: impl FnOnce(ContentBuilder) -> ContentBuilder) -> Content {
        self.run(configure(Content::builder(&self.nodes[node])).open()).unwrap()
    }

    fn without_store(&self, node: usize) -> Content {
        self.open(node, |builder| builder)
    }

    fn with_store(&self, node: usize, keep: u64) -> Content {
        self.open(node, |builder| builder.store(self.at("store")).keep(keep))
    }

    fn at(&self, path: &str) -> PathBuf {
        self.root.path().join(path)
    }

    /// Writes a file whose bytes depend on its path.
    fn write(&self, path: &str, len: u64) -> PathBuf {
        let mut bytes = [path.as_bytes(), &pattern(len as usize)].concat();
        bytes.truncate(len as usize);
        let path = self.at(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, bytes).unwrap();
        path
    }

    /// A file and a folder with each kind of entry. Both are a little longer than `pieces`.
    fn samples(&self, pieces: u64) -> [PathBuf; 2] {
        self.write("folder/big/data", pieces * PIECE);
        self.write("folder/empty", 0);
        fs::set_permissions(self.write("folder/ü/run", 20), PermissionsExt::from_mode(0o755)).unwrap();
        fs::create_dir_all(self.at("folder/no/files")).unwrap();
        [self.write("file", pieces * PIECE + 1), self.at("folder")]
    }

    fn names(&self, path: &str) -> Vec<String> {
        let children = fs::read_dir(self.at(path)).unwrap();
        let mut names: Vec<_> = children.map(|child| child.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    /// Checks that the folder `to` holds nothing but a `copy` of `source`, and deletes it.
    fn take_copy(&self, source: &Path) {
        assert_eq!(snapshot(&self.at("to/copy")), snapshot(source));
        assert_eq!(self.names("to"), ["copy"]);
        fs::remove_dir_all(self.at("to")).unwrap();
    }
}

fn is_full_run() -> bool {
    std::env::var("SEPTA_SWARM").is_ok_and(|value| value == "full")
}

#[derive(PartialEq, Debug)]
enum Snapshot {
    File { hash: ContentId, is_executable: bool },
    Folder(BTreeMap<PathBuf, Snapshot>),
}

fn snapshot(path: &Path) -> Snapshot {
    let metadata = fs::symlink_metadata(path).unwrap();
    if metadata.is_dir() {
        let children = fs::read_dir(path).unwrap().map(Result::unwrap);
        return Snapshot::Folder(children.map(|child| (child.file_name().into(), snapshot(&child.path()))).collect());
    }
    let is_executable = metadata.permissions().mode() & 0o100 != 0;
    Snapshot::File { hash: ContentId::of(&fs::read(path).unwrap()), is_executable }
}

/// Changes a byte in the middle of a file.
fn damage(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).unwrap();
}
