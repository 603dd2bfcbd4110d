//! The task that makes an instance's calls to its store of snapshots.

use std::{future::poll_fn, sync::Arc, task::Poll};

use septa_cluster::{Cluster, snapshots::SnapshotStore};

use super::dispatcher::SharedOutput;
use crate::{machine::Running, waiters::set_waker};

/// Ends with the instance. A new call drops the previous one, for which the instance no longer waits.
///
/// It also runs without a store, because `machine` keeps the instance running while it leaves after its last handle.
pub(super) async fn run(store: Option<Arc<dyn SnapshotStore>>, output: SharedOutput, machine: Running<Cluster>) {
    let mut running = None;
    poll_fn(|cx| {
        let mut output = output.lock();
        if output.is_closed {
            return Poll::Ready(());
        }
        set_waker(&mut output.saver, cx.waker());
        let next = output.store_call.take();
        drop(output);
        if let (Some(call), Some(store)) = (next, &store) {
            running = Some(Box::pin(call.run(&**store)));
        }
        if let Some(Poll::Ready(reply)) = running.as_mut().map(|call| call.as_mut().poll(cx)) {
            running = None;
            machine.with(|cluster, now| cluster.instance_mut().handle_store(now, reply));
        }
        Poll::Pending
    })
    .await;
}
