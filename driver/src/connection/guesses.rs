//! The connection's part of the guesses of `shutdown` and `shutdown_checked`. It is frozen, as they are.
//!
//! It tells the accepted streams that can end during a shutdown from those that its caller merely holds.

use std::{collections::BTreeSet, sync::atomic::AtomicUsize, task::Waker, time::Duration};

use septa_core::{
    Instant,
    connection::{PeerReads, StreamId},
};

use super::{
    inner::{Inner, StreamState},
    loan::Loan,
    stream::Stream,
};

/// How long a stream can be on its way from the task that has accepted it to the one that handles it.
const HANDOVER_TIME: Duration = Duration::from_secs(3);

/// The task that has last accepted, read or written a stream.
pub(super) struct User {
    /// `None` if a handler has passed the stream on, and no task has used it since.
    pub(super) task: Option<Waker>,
    /// When the stream was accepted or passed on, until its first read or write.
    pub(super) unused_since: Option<Instant>,
    /// Whether the application has said that it holds the stream only while it works on it.
    pub(super) delays_shutdown: bool,
}

impl Stream {
    /// Makes a shutdown wait for the task that uses the stream.
    pub(crate) fn count_as_work(&mut self, acceptor: Waker, delays_shutdown: bool) {
        let user = User { task: Some(acceptor), unused_since: Some(self.shared.runtime().now()), delays_shutdown };
        self.shared.with_lock(|inner| {
            if delays_shutdown && let Ok(core) = inner.core() {
                core.stream(self.id).set_draining();
            }
            inner.stream_state(self.id).user.replace(Box::new(user))
        });
        self.user = Some(AtomicUsize::new(0));
    }
}

impl Loan {
    /// Returns until when a shutdown waits for the borrower, unless more input comes.
    pub(crate) fn busy_until(&self, now: Instant) -> Instant {
        self.shared.with_lock(|inner| {
            let state = inner.stream_state(self.id);
            let awaits_input = state.reader.is_some() && state.writer.is_none();
            inner.core().map_or(Instant::NEVER, |core| core.stream(self.id).busy_until(now, awaits_input))
        })
    }

    /// Makes a shutdown wait for the stream if it outlives the borrower, which has ended.
    pub(crate) fn count_rest_as_work(&self) {
        if self.returned.get().is_none() {
            let user = User { task: None, unused_since: Some(self.shared.runtime().now()), delays_shutdown: false };
            self.shared.with_lock(|inner| {
                inner.stream_state(self.id).user.get_or_insert(Box::new(user));
            });
        }
    }
}

impl StreamState {
    /// Returns the earlier user, whose waker must not be dropped under the lock.
    pub(super) fn replace_user(&mut self, task: Waker) -> Option<Box<User>> {
        let delays_shutdown = self.user.as_ref().is_some_and(|user| user.delays_shutdown);
        self.user.replace(Box::new(User { task: Some(task), unused_since: None, delays_shutdown }))
    }

    /// Whether the stream can end while the tasks `callers` await a shutdown.
    fn can_end(&self, now: Instant, callers: &[Waker]) -> bool {
        let Some(user) = &self.user else { return false };
        let is_awaited = self.reader.is_some() || self.writer.is_some();
        let is_new = user.unused_since.is_some_and(|since| now < since.saturating_add(HANDOVER_TIME));
        let is_other_than = |caller: &Waker| user.task.as_ref().is_some_and(|task| task.data() != caller.data());
        user.delays_shutdown || is_awaited || is_new || callers.iter().all(is_other_than)
    }

    fn is_unused(&self) -> bool {
        self.user.as_ref().is_some_and(|user| user.unused_since.is_some())
    }
}

impl Inner {
    /// Whether a shutdown that the tasks `callers` await has to wait for a stream.
    pub(crate) fn delays_shutdown(&mut self, now: Instant, callers: &[Waker]) -> bool {
        self.has_busy_stream(now, |_, stream| stream.can_end(now, callers))
    }

    /// Asks the peer whether it waits, if a busy stream is in the hands of `callers`. True if there can be output.
    pub(crate) fn update_peer_reads(&mut self, now: Instant, callers: &[Waker], reads: &mut PeerReads) -> bool {
        let is_in_doubt = self.has_busy_stream(now, |_, stream| stream.user.is_some() && !stream.can_end(now, callers));
        if is_in_doubt {
            reads.update(&mut self.core, now);
        }
        is_in_doubt
    }

    /// Whether the peer may wait for a busy stream.
    pub(crate) fn is_awaited(&mut self, now: Instant, reads: &PeerReads) -> bool {
        self.has_busy_stream(now, |id, stream| stream.user.is_some() && reads.may_await(id))
    }

    /// Whether a shutdown cuts off work if it waits no longer.
    pub(crate) fn has_work(&mut self, now: Instant, callers: &[Waker]) -> bool {
        let ids = self.streams.keys().copied();
        let unread: BTreeSet<_> = ids.filter(|id| !self.broken && self.core.stream(*id).has_unread_input()).collect();

        self.has_busy_stream(now, |id, stream| {
            let has_input_left = stream.user.is_some() && unread.contains(&id);
            stream.can_end(now, callers) || stream.is_unused() || has_input_left
        })
    }

    fn has_busy_stream(&mut self, now: Instant, counts: impl Fn(StreamId, &StreamState) -> bool) -> bool {
        let is_work = |id| self.streams.get(&id).is_some_and(|stream| counts(id, stream));
        !self.broken && self.core.busy_until(now, &is_work) > now
    }
}
