//! The task that makes an instance's calls to its store of snapshots.

use std::{
    future::poll_fn,
    sync::{Arc, Weak},
    task::Poll,
};

use septa_cluster::snapshots::SnapshotStore;

use super::{dispatcher::SharedOutput, shared::Shared};
use crate::waiters::set_waker;

/// Ends with the instance. A new call drops the previous one, for which the instance no longer waits.
pub(super) async fn run(store: Arc<dyn SnapshotStore>, output: SharedOutput, shared: Weak<Shared>) {
    let mut running = None;
    poll_fn(|cx| {
        let mut output = output.lock();
        if output.is_closed {
            return Poll::Ready(());
        }
        set_waker(&mut output.saver, cx.waker());
        let next = output.store_call.take();
        drop(output);
        if let Some(call) = next {
            running = Some(Box::pin(call.run(&*store)));
        }
        if let Some(Poll::Ready(reply)) = running.as_mut().map(|call| call.as_mut().poll(cx)) {
            running = None;
            if let Some(shared) = shared.upgrade() {
                let _ = shared.write(|cluster, now| cluster.instance_mut().handle_store(now, reply));
            }
        }
        Poll::Pending
    })
    .await;
}
