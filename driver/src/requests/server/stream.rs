//! Shares one [`RequestStream`] between its task and the application, and wakes them.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

use septa_core::channel::rpc::{
    AnswerError, RequestId, ServerStats,
    answering::{Ending, RequestStream, Step, StreamKey, Wake},
};

use super::{
    super::{RespondError, transmit::write},
    InboundRequests,
};
use crate::{
    connection::Stream,
    runtime::Runtime,
    waiters::{Waiters, Woken},
};

/// One inbound stream of requests.
pub(super) struct SharedStream {
    pub(super) key: StreamKey,
    state: Mutex<State>,
}

pub(super) struct State {
    pub(super) requests: RequestStream,
    wakers: Wakers,
}

#[derive(Default)]
struct Wakers {
    task: Option<Waker>,
    /// Tasks that wait for a cancellation. A request has an entry only while its response is awaited.
    cancelled: BTreeMap<RequestId, Waiters>,
}

impl Wakers {
    /// Returns a callback that moves the wakers named by the core to `woken`.
    fn collect(&mut self, woken: &mut Woken) -> impl FnMut(Wake) {
        move |wake| match wake {
            Wake::Stream => woken.extend(self.task.take()),
            Wake::Cancelled(id) => self.cancelled.remove(&id).unwrap_or_default().wake_into(woken),
        }
    }
}

impl SharedStream {
    pub(super) fn new(requests: RequestStream) -> Arc<Self> {
        Arc::new(Self { key: requests.key(), state: Mutex::new(State { requests, wakers: Wakers::default() }) })
    }

    /// Runs `f` on the state, wakes the tasks concerned, and resumes the streams for which that made room.
    pub(super) fn with<T>(&self, inbound: &InboundRequests, f: impl FnOnce(&mut State) -> T) -> T {
        let result = self.settle(inbound, f);
        inbound.resume_stalled();
        result
    }

    /// Runs `f` on the state, then wakes the tasks concerned.
    pub(super) fn settle<T>(&self, inbound: &InboundRequests, f: impl FnOnce(&mut State) -> T) -> T {
        let mut woken = Woken::default();
        let (result, changes) = {
            let state = &mut *self.lock();
            (f(state), state.requests.settle(&mut state.wakers.collect(&mut woken)))
        };
        inbound.apply(&self.key, changes, &mut woken);
        woken.wake();
        result
    }

    /// Runs `f`, which answers or refuses the request `id`.
    pub(super) fn answer(
        &self,
        inbound: &InboundRequests,
        id: RequestId,
        f: impl FnOnce(&mut RequestStream, &mut dyn FnMut(Wake)) -> Result<(), AnswerError>,
    ) -> Result<(), RespondError> {
        let mut woken = Woken::default();
        let result = self.with(inbound, |state| {
            f(&mut state.requests, &mut state.wakers.collect(&mut woken))?;
            state.wakers.cancelled.remove(&id);
            Ok(())
        });
        woken.wake();
        result.map_err(|error| match error {
            AnswerError::TooLong(error) => RespondError::TooLong(error),
            _ => RespondError::Cancelled,
        })
    }

    pub(super) fn is_awaited(&self, id: RequestId) -> bool {
        self.lock().requests.is_awaited(id)
    }

    /// Ready when the response is no longer awaited.
    pub(super) fn poll_cancelled(&self, id: RequestId, key: &mut Option<u64>, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        if !state.requests.is_awaited(id) {
            return Poll::Ready(());
        }
        state.wakers.cancelled.entry(id).or_default().wait(key, cx.waker());
        Poll::Pending
    }

    pub(super) fn forget(&self, id: RequestId, key: Option<u64>) {
        if let Some(waiters) = self.lock().wakers.cancelled.get_mut(&id) {
            waiters.forget(key);
        }
    }

    /// Stops reading and answering on this stream. The first call decides how it ends.
    pub(super) fn end(&self, inbound: &InboundRequests, ending: Ending) {
        let mut woken = Woken::default();
        self.with(inbound, |state| state.requests.end(ending, &mut state.wakers.collect(&mut woken)));
        woken.wake();
    }

    /// Refuses every unanswered request. The task settles the stream when it wakes.
    pub(super) fn close(&self) {
        let mut woken = Woken::default();
        {
            let state = &mut *self.lock();
            state.requests.close(&mut state.wakers.collect(&mut woken));
        }
        woken.wake();
    }

    pub(super) fn stats(&self) -> ServerStats {
        self.lock().requests.stats()
    }

    /// Writes the remaining responses after the end. False if the stream was lost.
    pub(super) fn flush(&self, cx: &mut Context<'_>, stream: &Stream) -> Poll<bool> {
        write(cx, stream, &mut self.lock().requests).map(|written| written.is_ok())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Writes as much as the stream accepts, and returns the next step.
    pub(super) fn step(&mut self, cx: &mut Context<'_>, stream: &Stream, runtime: &dyn Runtime) -> Step {
        if let Some(ending) = self.requests.ending() {
            return Step::End(ending);
        }
        let step = match write(cx, stream, &mut self.requests) {
            Poll::Ready(Ok(())) => self.requests.next_step(None),
            Poll::Ready(Err(_)) => Step::End(Ending::Lost),
            Poll::Pending => self.requests.next_step(Some(runtime.now())),
        };
        if !matches!(step, Step::End(_)) {
            self.wakers.task = Some(cx.waker().clone());
        }
        step
    }
}
