//! Schedules a connection's ping and identify, and matches their results with the callers that wait.

use std::{
    collections::VecDeque,
    sync::{Arc, OnceLock},
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{
    Connection as Core, Instant, Seed,
    connection::{CloseReason, ReadError, RefuseReason, StreamId},
    protocol::{identify::Received, ping},
    services::{Event, Failure, Services},
};

use super::{dispatch::Effects, inner::Inner, owner::Owner, shared::Shared};
use crate::error::{IdentifyError, OpenStreamError, PingError};

/// Maximum number of pings queued on one connection; further ones fail at once. Stops an application that pings a peer
/// faster than it answers from filling memory.
const MAX_WAITING_PINGS: usize = 256;

/// The place for a result. A caller that has given up no longer holds it.
type Response<T, E> = Arc<OnceLock<Result<T, E>>>;

/// The services of one connection, and their callers.
#[derive(Default)]
pub(super) struct Served {
    pub(super) core: Services,
    /// Boxed, because usually there are none.
    pings: Option<Box<Pings>>,
    query: Option<Response<Received, IdentifyError>>,
}

/// Callers take turns, so that each gets the round trip of a ping of its own.
struct Pings {
    seeds: Seed,
    /// With the time at which it began.
    current: Option<(Instant, Response<Duration, PingError>)>,
    /// With the times of the calls.
    waiting: VecDeque<(Instant, Response<Duration, PingError>)>,
}

impl Shared {
    pub(crate) async fn ping(self: &Arc<Self>) -> Result<Duration, PingError> {
        let now = self.now();
        let seeds = self.runtime().seed();
        let response = Response::default();

        self.update_and_wake(|inner| {
            let (served, _) = inner.served().map_err(OpenStreamError::ConnectionLost)?;
            let new = || Box::new(Pings { seeds, current: None, waiting: VecDeque::new() });
            let waiting = &mut served.pings.get_or_insert_with(new).waiting;
            if waiting.len() >= MAX_WAITING_PINGS {
                waiting.retain(|(_, response)| Arc::strong_count(response) > 1);
            }
            if waiting.len() >= MAX_WAITING_PINGS {
                return Err(PingError::TooManyWaiting { max: MAX_WAITING_PINGS });
            }

            waiting.push_back((now, response.clone()));
            Ok(())
        })?;
        self.await_response(&response).await
    }

    pub(crate) async fn identify(self: &Arc<Self>) -> Result<Received, IdentifyError> {
        let now = self.now();
        let response = self.update_and_wake(|inner| {
            let (served, core) = inner.served().map_err(OpenStreamError::ConnectionLost)?;
            served.core.identify(core, now);
            Ok::<_, OpenStreamError>(served.query.get_or_insert_default().clone())
        })?;
        self.await_response(&response).await
    }

    /// Calls `f` with the services, unless the core has panicked.
    pub(crate) fn with_services<T>(self: &Arc<Self>, f: impl FnOnce(&mut Services, &mut Core) -> T) -> Option<T> {
        self.update_and_wake(|inner| inner.served().ok().map(|(served, core)| f(&mut served.core, core)))
    }

    /// Lends the core to a pure part, which also returns its stream. If it is pending, an event of that wakes `cx`.
    ///
    /// An error means that the core has panicked.
    pub(crate) fn poll_core<T>(
        self: &Arc<Self>,
        cx: &Context<'_>,
        poll: impl FnOnce(&mut Core, Instant) -> (Poll<T>, Option<StreamId>),
    ) -> Poll<Result<T, CloseReason>> {
        let now = self.now();
        self.update_and_wake(|inner| {
            let (polled, stream) = poll(inner.core()?, now);
            if polled.is_pending()
                && let Some(id) = stream
            {
                let state = inner.stream_state(id);
                state.wait_to_read(cx.waker());
                state.wait_to_write(cx.waker());
            }
            polled.map(Ok)
        })
    }

    async fn await_response<T: Clone, E: Clone + From<OpenStreamError>>(
        self: &Arc<Self>,
        response: &Response<T, E>,
    ) -> Result<T, E> {
        let lost = |reason| Err(OpenStreamError::ConnectionLost(reason).into());
        self.wait(|inner| &mut inner.phase, |inner| response.get().cloned().or_else(|| inner.over().map(lost))).await
    }
}

impl Inner {
    pub(crate) fn services(&self) -> Option<&Services> {
        self.served.as_ref().map(|served| &served.core)
    }

    /// Borrows the services for a change. The next dispatch handles its results.
    pub(super) fn served(&mut self) -> Result<(&mut Served, &mut Core), CloseReason> {
        if self.broken {
            return Err(CloseReason::Io);
        }
        self.has_served = true;
        Ok((self.served.get_or_insert_default(), &mut self.core))
    }

    /// Passes the events of the services on, and begins the next ping.
    #[cold]
    pub(super) fn dispatch_services(&mut self, owner: &dyn Owner, effects: &mut Effects) {
        self.has_served = false;
        let Some(served) = &mut self.served else { return };
        let mut has_news = false;
        loop {
            has_news |= served.begin_ping(&mut self.core, owner);
            let Some(event) = served.core.poll_event() else { break };
            has_news |= !matches!(event, Event::Describe(_));
            match event {
                Event::Describe(id) => effects.report().to_describe.push(id),
                Event::Pinged(outcome) => served.end_ping(outcome),
                Event::Identified(outcome) => {
                    if let Some(response) = served.query.take() {
                        let _ = response.set(outcome.clone().map(|received| *received).map_err(identify_error));
                    }
                    effects.report().identified.extend(outcome.map(|received| *received));
                }
                Event::Pushed(received) => effects.report().identified.push(*received),
                _ => {}
            }
        }
        if has_news {
            self.phase.wake_into(&mut effects.woken);
        }
    }
}

impl Served {
    /// Begins the next ping that a caller waits for, unless one is under way. True if one has failed.
    fn begin_ping(&mut self, core: &mut Core, owner: &dyn Owner) -> bool {
        let mut has_failed = false;
        while let Some(pings) = self.pings.as_mut().filter(|pings| pings.current.is_none()) {
            match pings.waiting.pop_front() {
                None => self.pings = None,
                Some((_, response)) if Arc::strong_count(&response) == 1 => {}
                Some((_, response)) => {
                    let now = owner.now();
                    match self.core.ping(core, now, pings.seeds.child("ping")) {
                        Ok(()) => pings.current = Some((now, response)),
                        Err(error) => has_failed |= response.set(Err(PingError::Open(error.into()))).is_ok(),
                    }
                }
            }
        }
        has_failed
    }

    fn end_ping(&mut self, outcome: Result<Duration, Failure<ping::Error>>) {
        let Some(pings) = &mut self.pings else { return };
        let Some((started, response)) = pings.current.take() else { return };
        // The peer has not answered since then. Otherwise each caller would wait for a timeout of its own.
        if let Err(
            Failure::Protocol(ping::Error::Timeout) | Failure::Read(ReadError::Refused(RefuseReason::TimedOut)),
        ) = outcome
        {
            let expired = pings.waiting.partition_point(|(asked_at, _)| *asked_at <= started);
            for (_, response) in pings.waiting.drain(..expired) {
                let _ = response.set(Err(ping::Error::Timeout.into()));
            }
        }

        let _ = response.set(outcome.map_err(|failure| match failure {
            Failure::Open(error) => PingError::Open(error.into()),
            Failure::Read(ReadError::Refused(reason)) => OpenStreamError::Refused(reason).into(),
            Failure::Read(error) => error.into(),
            Failure::Write(error) => error.into(),
            Failure::Protocol(error) => error.into(),
        }));
    }
}

fn identify_error(failure: Failure<septa_core::protocol::identify::Error>) -> IdentifyError {
    match failure {
        Failure::Open(error) => IdentifyError::Open(error.into()),
        Failure::Read(ReadError::Refused(reason)) => OpenStreamError::Refused(reason).into(),
        Failure::Read(error) => error.into(),
        Failure::Protocol(error) => error.into(),
        // A query writes nothing.
        Failure::Write(_) => OpenStreamError::Closing.into(),
    }
}
