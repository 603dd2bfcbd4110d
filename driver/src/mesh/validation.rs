//! The task that calls the validator of one topic.

use std::{
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    sync::Arc,
    task::Poll,
};

use septa_core::Instant;
use septa_mesh::topics::{Mesh, Message, Verdict};

use super::{
    mailboxes::{Call, Joined},
    options::Validator,
};
use crate::{blocking::Blocking, machine::Running, runtime::Runtime, time::within};

pub(super) struct Validation {
    pub(super) runtime: Arc<dyn Runtime>,
    pub(super) machine: Running<Mesh>,
    pub(super) validator: Validator,
}

impl Validation {
    /// Runs until the topic is left. Does not wait for a call that blocks.
    pub(super) async fn run(self, topic: Arc<Joined>) {
        let mut calls = Vec::new();
        let mut next = pin!(topic.calls.next());
        poll_fn(|cx| {
            while let Poll::Ready(call) = next.as_mut().poll(cx) {
                let Some(call) = call else { return Poll::Ready(()) };
                calls.push(Box::pin(self.judge(call)));
                next.set(topic.calls.next());
            }
            calls.retain_mut(|call| call.as_mut().poll(cx).is_pending());
            Poll::Pending
        })
        .await;
    }

    async fn judge(&self, (ticket, message, deadline): Call) {
        match self.call(message, deadline).await {
            Some(verdict) => _ = self.machine.with(|mesh, now| mesh.judge(now, ticket, verdict)),
            None => self.machine.with(|mesh, now| mesh.handle_panic(now, ticket)),
        }
    }

    /// Returns `None` if the validator panics.
    async fn call(&self, message: Message, deadline: Instant) -> Option<Verdict> {
        let runtime = &*self.runtime;
        match self.validator.clone() {
            // Without a deadline: a validator that hangs would take another thread for each message.
            Validator::Blocking(validator) => {
                Blocking::new(runtime, move || catch_unwind(AssertUnwindSafe(|| validator(&message))).ok())
                    .done()
                    .await?
            }
            Validator::Async(validator) => {
                let mut call = pin!(async { Some(validator(message).await) });
                let contained = poll_fn(|cx| {
                    catch_unwind(AssertUnwindSafe(|| call.as_mut().poll(cx))).unwrap_or(Poll::Ready(None))
                });
                within(runtime, deadline, contained).await.unwrap_or(Some(Verdict::Ignore))
            }
        }
    }
}
