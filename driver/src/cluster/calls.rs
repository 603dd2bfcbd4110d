//! Requests to the cache as futures.

use std::{future::poll_fn, task::Poll};

use septa_cluster::{
    Error,
    cache::{Bucket, Command, Outcome, RequestId},
};

use super::shared::Shared;
use crate::waiters::{Woken, set_waker};

/// A caller's request. Dropping it cancels the request, and passes an unfinished load to the next caller.
pub(super) struct Call<'a> {
    shared: &'a Shared,
    bucket: &'a Bucket,
    /// Set while the machine knows the request.
    id: Option<RequestId>,
}

impl<'a> Call<'a> {
    pub(super) fn new(shared: &'a Shared, bucket: &'a Bucket) -> Self {
        Self { shared, bucket, id: None }
    }

    /// Gives a command and waits for its outcome. The machine enforces the deadline.
    pub(super) async fn run(&mut self, command: Command<'_>) -> Result<Outcome, Error> {
        let (id, is_immediate) = self.submit(command)?;
        self.id = Some(id);
        if is_immediate {
            self.shared.take_turn().await;
        }
        let outcome = self.wait(id).await?;
        if !matches!(outcome, Outcome::Load { .. }) {
            self.id = None;
        }
        if let Outcome::Failed(error) = outcome { Err(error.into()) } else { Ok(outcome) }
    }

    /// Stores the result of a load, if the machine has given this caller one.
    pub(super) async fn fill(mut self, value: &[u8]) -> Result<(), Error> {
        let Some(load) = self.id else { return Ok(()) };
        self.run(Command::Fill { load, value }).await.map(drop)
    }

    /// Reports that the source has failed.
    pub(super) fn fail(self) {
        if let Some(id) = self.id {
            let _ = self.shared.write(|cluster, _| cluster.instance_mut().fail_load(id));
        }
    }

    /// Returns the id of the request, and whether it has already ended.
    fn submit(&self, command: Command<'_>) -> Result<(RequestId, bool), Error> {
        let mut woken = Woken::default();
        let mut is_local_hit = false;
        let result = self.shared.machine.without_waking(|cluster, now| {
            let mut output = self.shared.output.lock();
            if output.is_closed {
                return Err(Error::Closed);
            }

            let id = cluster.request(now, self.bucket, command)?;
            output.slots.insert(id, Default::default());
            while let Some((id, outcome)) = cluster.instance_mut().poll_outcome() {
                output.deliver(id, outcome, &mut woken);
            }
            let outcome = &output.slots[&id].outcome;
            is_local_hit = matches!(outcome, Some(Outcome::Value(_)));
            Ok((id, outcome.is_some()))
        });

        woken.wake();
        if !is_local_hit {
            // Unlike a mere wake, this also makes a shutdown wait for the request.
            self.shared.machine.with(|_, _| ());
        }
        result
    }

    fn wait(&self, id: RequestId) -> impl Future<Output = Result<Outcome, Error>> {
        poll_fn(move |cx| {
            let output = &mut *self.shared.output.lock();
            match output.slots.get_mut(&id) {
                Some(slot) if slot.outcome.is_none() && !output.is_closed => {
                    set_waker(&mut slot.waker, cx.waker());
                    Poll::Pending
                }
                _ => Poll::Ready(output.slots.remove(&id).and_then(|slot| slot.outcome).ok_or(Error::Closed)),
            }
        })
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.shared.cancel(id);
        }
    }
}
