//! The task that calls the validator of one topic.

use std::{
    collections::VecDeque,
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    task::Poll,
    time::Duration,
};

use septa_core::Instant;
use septa_mesh::gossip::Verdict;

use super::{
    message::Message,
    options::Validator,
    shared::{Joined, Shared, Unjudged},
};
use crate::{blocking::Blocking, time::within};

/// Maximum number of concurrent calls of an async validator.
const MAX_CALLS: usize = 32;
/// Time that a message waits for its turn before the validator counts as slow.
const SLOW: Duration = Duration::from_secs(1);
/// Maximum number of messages that wait for a slow validator. Stops it from filling the table that all topics share.
const MAX_SLOW_BACKLOG: usize = 64;

pub(super) struct Validation {
    pub(super) shared: Arc<Shared>,
    pub(super) topic: Arc<Joined>,
    pub(super) validator: Validator,
    pub(super) timeout: Duration,
}

impl Validation {
    /// Runs until the topic is left. Does not wait for a call that blocks.
    pub(super) async fn run(self) {
        let runtime = self.shared.node.runtime();
        let max_calls = if matches!(self.validator, Validator::Async(_)) { MAX_CALLS } else { 1 };
        let (mut backlog, mut calls, mut timer) = (VecDeque::new(), Vec::new(), runtime.timer());
        let mut next = pin!(self.topic.unjudged.next());
        poll_fn(|cx| {
            while let Poll::Ready(unjudged) = next.as_mut().poll(cx) {
                let Some(unjudged) = unjudged else { return Poll::Ready(()) };
                backlog.push_back(unjudged);
                next.set(self.topic.unjudged.next());
            }
            timer.reset(self.shed(runtime.now(), &mut backlog));
            let starting = backlog.len().min(max_calls - calls.len());
            calls.extend(backlog.drain(..starting).map(|unjudged| Box::pin(self.judge(unjudged))));
            calls.retain_mut(|call| call.as_mut().poll(cx).is_pending());
            if timer.poll_expired(cx).is_ready() || (calls.len() < max_calls && !backlog.is_empty()) {
                cx.waker().wake_by_ref();
            }
            Poll::Pending
        })
        .await;
    }

    /// Ignores the messages that the validator is too slow for. Returns when to look again.
    fn shed(&self, now: Instant, backlog: &mut VecDeque<Unjudged>) -> Option<Instant> {
        let ignore = |unjudged: Unjudged| {
            self.topic.too_slow.fetch_add(1, Relaxed);
            self.shared.with(|gossip, now| gossip.judge(now, unjudged.ticket, Verdict::Ignore));
        };
        let expired = backlog.partition_point(|unjudged| unjudged.since.saturating_add(self.timeout) <= now);
        backlog.drain(..expired).for_each(ignore);
        let slow_at = backlog.front().filter(|_| backlog.len() > MAX_SLOW_BACKLOG)?.since.saturating_add(SLOW);
        if now < slow_at {
            return Some(slow_at);
        }
        backlog.drain(MAX_SLOW_BACKLOG..).for_each(ignore);
        None
    }

    async fn judge(&self, Unjudged { ticket, message, since }: Unjudged) {
        let verdict = self.call(message.clone(), since.saturating_add(self.timeout)).await.unwrap_or_else(|| {
            self.topic.panics.fetch_add(1, Relaxed);
            Verdict::Ignore
        });
        // An accepted message is dropped if the verdict is late, or another message with its id came first.
        let is_delivered = self.shared.with(|gossip, now| {
            let before = gossip.stats().delivered;
            gossip.judge(now, ticket, verdict);
            gossip.stats().delivered > before
        });
        if is_delivered {
            self.topic.deliver(message);
        }
    }

    /// Returns `None` if the validator panics.
    async fn call(&self, message: Message, deadline: Instant) -> Option<Verdict> {
        let runtime = &**self.shared.node.runtime();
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
                within(runtime, deadline, contained).await.unwrap_or_else(|| {
                    self.topic.too_slow.fetch_add(1, Relaxed);
                    Some(Verdict::Ignore)
                })
            }
        }
    }
}
