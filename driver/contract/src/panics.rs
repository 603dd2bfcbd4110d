//! Panics in the application's callbacks and tasks.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use septa_core::{
    connection::ReadError,
    node::{Intent, Snapshot},
    noise::{KeyLog, TransportKeys},
};
use septa_driver::{
    node::{Node, NodeLimits},
    storage::{Loaded, Storage, StorageError},
};

use super::{
    ends::Ends,
    spawned::spawn,
    world::{LONG, World, exchange, identity, read},
};

/// Panics when it is called for the first time.
#[derive(Default)]
struct PanickingLog(AtomicBool);

impl KeyLog for PanickingLog {
    fn log(&self, _keys: &TransportKeys) {
        assert!(self.0.swap(true, Ordering::SeqCst), "on purpose");
    }
}

/// Counts each store and then panics.
#[derive(Default)]
struct PanickingStorage(AtomicUsize);

impl Storage for PanickingStorage {
    fn load(&self) -> Result<Loaded, StorageError> {
        Ok(Loaded::Nothing)
    }

    fn store(&self, _snapshot: &Snapshot) -> Result<(), StorageError> {
        self.0.fetch_add(1, Ordering::SeqCst);
        panic!("on purpose");
    }
}

/// A panic in a connection's task is counted and ends only that connection.
pub async fn a_key_log_that_panics_costs_its_connection_alone(ends: &Ends) {
    for dials in [true, false] {
        let (alices, bobs) = (Arc::new(PanickingLog::default()), Arc::new(PanickingLog::default()));
        let world = World::with(
            ends,
            |alice| if dials { alice.dangerous_key_log(alices) } else { alice },
            |bob| if dials { bob } else { bob.dangerous_key_log(bobs) },
        );
        let addr = world.listen().await;
        world.serve_echo();
        // The dialer's end can open before the listener's is lost.
        if let Ok(connection) = world.alice.connect_to(&addr).await {
            connection.closed().await;
            assert!(!dials);
        }
        world.disconnect(ends).await;
        exchange(&world.alice.connect_to(&addr).await.unwrap(), b"next").await;
        world.end_after_panics(u64::from(dials), u64::from(!dials)).await;
    }
}

/// A store that panics counts as failed and is retried.
pub async fn a_storage_that_panics_costs_a_store_alone(ends: &Ends) {
    let limits = NodeLimits { store_interval: Duration::from_millis(5), ..NodeLimits::default() };
    let storage = Arc::new(PanickingStorage::default());
    let builder = Node::builder(identity(1)).limits(limits).storage(storage.clone());
    let node = builder.build(ends.dialer.clone()).unwrap();
    node.add_peer(identity(2).peer_id(), &[], Intent::Dormant).unwrap();
    ends.eventually(|| storage.0.load(Ordering::SeqCst) > 2).await;
    ends.eventually(|| node.health().storage_error == Some(StorageError::Interrupted.to_string())).await;
    assert_eq!(node.shutdown_gracefully(LONG).await.unwrap_err().storage, Some(StorageError::Interrupted));
    assert_eq!((node.live_tasks(), node.health().panicked_tasks), (0, 0));
}

/// A panic resets the streams that it drops. The connection survives, even a panic in its own callback.
pub async fn a_task_of_the_application_that_panics_costs_its_streams_alone(ends: &Ends) {
    let world = World::with(ends, |alice| alice, |bob| bob.serve_perf(1_000_000));
    let (near, _far) = world.connected().await;
    let (stream, mut inbound) = world.stream(&near).await;
    let panicking = spawn(&*ends.dialer, "panicking", async move {
        let _stream = stream;
        panic!("on purpose");
    });
    assert_eq!(panicking.await, None::<()>);
    let error = read(&mut inbound, &mut [0]).await.unwrap_err();
    assert_eq!(error.get_ref().and_then(|source| source.downcast_ref()), Some(&ReadError::Reset(0)));

    let measured = near.clone();
    let panicking = spawn(&*ends.dialer, "panicking", async move {
        measured.perf(100_000, 100_000, |_| panic!("on purpose")).await.is_ok()
    });
    assert_eq!(panicking.await, None);
    world.serve_echo();
    exchange(&near, b"next").await;
    world.end().await;
}
