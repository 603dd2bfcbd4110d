//! Many requests to the cache as one future.

use std::{future::poll_fn, task::Poll};

use septa_cluster::{
    Error,
    cache::{self, Bucket, Command, Outcome, RequestId},
};

use super::shared::Shared;
use crate::waiters::set_waker;

/// Maximum number of a caller's requests that run at once. Keeps a long list from holding the lock, or using up
/// `max_requests`.
const MAX_RUNNING: usize = 256;

/// Dropping it cancels the requests that still run.
struct Batch<'s> {
    shared: &'s Shared,
    running: std::vec::IntoIter<RequestId>,
}

/// Returns the outcomes in the order of the commands. Those that begin under one lock share their messages.
pub(super) async fn run(shared: &Shared, bucket: &Bucket, commands: &[Command<'_>]) -> Result<Vec<Outcome>, Error> {
    // Between two batches, the machine has no request for which a shutdown would wait.
    let _work = shared.node.begin_work();
    let mut outcomes = Vec::with_capacity(commands.len());
    while let rest @ [_, ..] = &commands[outcomes.len()..] {
        let mut ids = Vec::with_capacity(rest.len().min(MAX_RUNNING));
        let begun = shared.write(|cluster, now| {
            let mut output = shared.output.lock();
            rest.iter().take(MAX_RUNNING).try_for_each(|command| {
                let id = cluster.request(now, bucket, *command)?;
                output.slots.insert(id, Default::default());
                ids.push(id);
                Ok(())
            })
        })?;
        let mut batch = Batch { shared, running: ids.into_iter() };
        match begun {
            Err(Error::Cache(cache::Error::Busy)) if batch.running.len() > 0 => {}
            begun => begun?,
        }
        batch.collect(&mut outcomes).await?;
    }
    Ok(outcomes)
}

impl Batch<'_> {
    async fn collect(&mut self, outcomes: &mut Vec<Outcome>) -> Result<(), Error> {
        poll_fn(|cx| {
            let output = &mut *self.shared.output.lock();
            while let Some(&id) = self.running.as_slice().first() {
                if let Some(slot) = output.slots.get_mut(&id).filter(|slot| slot.outcome.is_none() && !output.is_closed)
                {
                    set_waker(&mut slot.waker, cx.waker());
                    return Poll::Pending;
                }
                self.running.next();
                match output.slots.remove(&id).and_then(|slot| slot.outcome).ok_or(Error::Closed)? {
                    Outcome::Failed(error) => return Poll::Ready(Err(error.into())),
                    outcome => outcomes.push(outcome),
                }
            }
            Poll::Ready(Ok(()))
        })
        .await
    }
}

impl Drop for Batch<'_> {
    fn drop(&mut self) {
        for id in self.running.by_ref() {
            self.shared.cancel(id);
        }
    }
}
