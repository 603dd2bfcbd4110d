//! Requests of a node under test.

use std::time::Duration;

use bytes::Bytes;
use septa_core::{
    PeerId, ProtocolId,
    machine::InboundLimits,
    requests::{self, CircuitBreaker, Event, OutboundId, RequestError, RequestOptions, RespondError},
};

use super::{
    hosted::Hosted,
    node::{Inner, Subject},
};

const NAME: &str = "contract";
const EXCHANGE: ProtocolId = ProtocolId::from_static("/test/exchange/1");

/// Whether requests share a stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::nodes) enum Mode {
    Multiplexed,
    Exchanges,
}

pub(in crate::nodes) enum Requests {
    Async(septa_driver::requests::Requests),
    Host(Hosted<requests::Requests>),
}

/// A request of a peer.
pub(in crate::nodes) enum Request {
    Async(septa_driver::requests::Request),
    Host(Hosted<requests::Requests>, requests::Request),
}

impl Subject {
    pub(in crate::nodes) fn requests(&self, mode: Mode, options: RequestOptions) -> Requests {
        match &self.inner {
            Inner::Async { node, .. } => Requests::Async(crate::requests::serving(match mode {
                Mode::Multiplexed => node.requests(NAME, options).unwrap(),
                Mode::Exchanges => node.exchanges(EXCHANGE, options).unwrap(),
            })),
            Inner::Host { embedded, .. } => {
                let machine = match mode {
                    Mode::Multiplexed => requests::Requests::named(self.id, NAME, options),
                    Mode::Exchanges => requests::Requests::exchanges(self.id, EXCHANGE, options),
                };
                Requests::Host(Hosted::run(embedded, |host, now| host.run(now, machine.unwrap()).unwrap()))
            }
        }
    }
}

impl Requests {
    pub(in crate::nodes) fn set_inbound_limits(&self, limits: InboundLimits) {
        match self {
            Self::Async(requests) => requests.set_inbound_limits(limits),
            Self::Host(hosted) => hosted.with(|requests, _| requests.set_inbound_limits(limits)),
        }
    }

    pub(in crate::nodes) fn set_circuit_breaker(&self, breaker: Option<CircuitBreaker>) {
        match self {
            Self::Async(requests) => requests.set_circuit_breaker(breaker),
            Self::Host(hosted) => hosted.with(|requests, _| requests.set_circuit_breaker(breaker)),
        }
    }

    /// Dropping the future cancels the request.
    pub(in crate::nodes) async fn request(
        &self,
        to: &Subject,
        body: &[u8],
        timeout: Duration,
    ) -> Result<Bytes, RequestError> {
        match self {
            Self::Async(requests) => requests.request(to.id, body, timeout).await,
            Self::Host(hosted) => {
                let own = hosted.with(|requests, now| requests.request(now, to.id, body, timeout))?;
                let _cancel = CancelOnDrop(hosted, own);
                let response = hosted.event(|event| match event {
                    Event::Response { id, result } if *id == own => Some(result.clone()),
                    _ => None,
                });
                response.await
            }
        }
    }

    pub(in crate::nodes) async fn next(&self) -> Request {
        match self {
            Self::Async(requests) => Request::Async(requests.next().await.unwrap()),
            Self::Host(hosted) => loop {
                match hosted.with(|requests, _| requests.next_request()) {
                    Some(request) => return Request::Host(hosted.clone(), request),
                    None => hosted.event(|event| matches!(event, Event::Incoming).then_some(())).await,
                }
            },
        }
    }
}

impl Request {
    pub(in crate::nodes) fn parts(&self) -> (PeerId, Bytes) {
        match self {
            Self::Async(request) => (request.peer(), request.body().clone()),
            Self::Host(_, request) => (request.peer, request.body.clone()),
        }
    }

    pub(in crate::nodes) fn respond(self, body: &[u8]) -> Result<(), RespondError> {
        match self {
            Self::Async(request) => request.respond(body),
            Self::Host(hosted, request) => hosted.with(|requests, _| requests.respond(request.id, body)),
        }
    }

    pub(in crate::nodes) fn refuse(self, reason: &str) -> Result<(), RespondError> {
        match self {
            Self::Async(request) => request.refuse(reason),
            Self::Host(hosted, request) => hosted.with(|requests, _| requests.refuse(request.id, reason)),
        }
    }

    /// Waits until the peer no longer wants a response.
    pub(in crate::nodes) async fn cancelled(&self) {
        match self {
            Self::Async(request) => request.cancelled().await,
            Self::Host(hosted, request) => {
                hosted.event(|event| matches!(event, Event::Cancelled(id) if *id == request.id).then_some(())).await;
            }
        }
    }
}

struct CancelOnDrop<'a>(&'a Hosted<requests::Requests>, OutboundId);

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        // After a panic, the lock may be poisoned.
        if !std::thread::panicking() {
            self.0.with(|requests, _| requests.cancel(self.1));
        }
    }
}
