//! The metrics of a failing storage. On tokio, because a simulated disk takes no time.

use std::{
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use septa_core::{Identity, node::Snapshot};
use septa_driver::{
    Node, Storage,
    metrics::Value,
    storage::{Loaded, StorageError},
};

/// Hangs until the sender is dropped.
struct BadDisk(Mutex<mpsc::Receiver<()>>);

impl Storage for BadDisk {
    fn load(&self) -> Result<Loaded, StorageError> {
        Ok(Loaded::Corrupt { set_aside: "book.old".into(), why: "torn".to_owned() })
    }

    fn store(&self, _: &Snapshot) -> Result<(), StorageError> {
        let _ = self.0.lock().unwrap().recv();
        Err(StorageError::DiskFull { path: "book".into() })
    }
}

#[tokio::test]
async fn a_damaged_hanging_and_failing_storage_shows_in_the_metrics() {
    let (release, held) = mpsc::channel();
    let identity = |number| Identity::from_ed25519_seed([number; 32]);
    let limits = septa_driver::node::NodeLimits { store_interval: Duration::from_millis(1), ..Default::default() };
    let builder = || Node::builder(identity(1)).limits(limits);
    let is_set = |node: &Node, name| {
        ![Value::Count(0), Value::Time(Duration::ZERO)].contains(&node.metrics().get(name, &[]).unwrap())
    };
    let names = ["septa_storage_damaged", "septa_storing_seconds", "septa_storage_failing"];
    let without_disk = septa_tokio::build_node(builder()).unwrap();
    assert_eq!(names.map(|name| is_set(&without_disk, name)), [false; 3]);

    let node = septa_tokio::build_node(builder().storage(Arc::new(BadDisk(held.into())))).unwrap();
    let until_set = async |name| {
        while !is_set(&node, name) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    node.ban(identity(2).peer_id(), None).unwrap();
    let scene = async {
        until_set(names[0]).await;
        until_set(names[1]).await;
        drop(release);
        until_set(names[2]).await;
    };
    tokio::time::timeout(Duration::from_secs(60), scene).await.unwrap();
}
