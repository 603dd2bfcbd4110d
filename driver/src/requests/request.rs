//! The application's handle to a request of a peer, and what futures of requests wait for.

use std::fmt;

use bytes::Bytes;
use septa_core::{
    PeerId,
    channel::IntoMessage,
    requests::{self, DROPPED, Event, InboundId, OutboundId, Requests as Machine, RespondError},
};

use crate::machine::{Effect, Handle, Handled};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Interest {
    Request,
    Response(OutboundId),
    Cancellation(InboundId),
    /// No event is needed, because a close wakes every future.
    Close,
}

impl Handled for Machine {
    type Interest = Interest;

    fn sort(event: &Event) -> Effect<Interest> {
        match *event {
            Event::Response { id, .. } => Effect::Completes(Interest::Response(id)),
            Event::Incoming => Effect::Wakes(Interest::Request),
            Event::Cancelled(id) => Effect::Wakes(Interest::Cancellation(id)),
            Event::Closed => Effect::Ends,
            _ => Effect::None,
        }
    }

    fn is_busy(&self) -> bool {
        self.is_busy()
    }

    fn close(&mut self) {
        self.close();
    }

    fn is_closed(&self) -> bool {
        self.is_closed()
    }
}

/// A request from a peer. Dropping it without a response refuses it.
#[doc(alias = "ResponseChannel")]
pub struct Request {
    machine: Handle<Machine>,
    request: requests::Request,
    is_answered: bool,
}

impl Request {
    pub(super) fn new(machine: Handle<Machine>, request: requests::Request) -> Self {
        Self { machine, request, is_answered: false }
    }

    /// The peer that sent the request.
    pub fn peer(&self) -> PeerId {
        self.request.peer
    }

    /// The body of the request.
    pub fn body(&self) -> &Bytes {
        &self.request.body
    }

    /// Returns the span `serve_request`, which lasts until the request is answered. Work on the request inside it.
    #[cfg(feature = "tracing")]
    pub fn span(&self) -> septa_core::logging::tracing::Span {
        self.machine.with(|requests| requests.span(self.request.id))
    }

    /// Answers the request. Does not wait: the response is queued and sent as the peer reads it.
    ///
    /// # Errors
    /// See [`RespondError`].
    #[doc(alias = "send_response")]
    pub fn respond<'m>(self, body: impl IntoMessage<'m>) -> Result<(), RespondError> {
        let body = body.into_message();
        self.end(|requests, id| requests.respond(id, body.payload()))
    }

    /// Refuses the request with a reason.
    ///
    /// With [`exchanges`](crate::Node::exchanges) the peer does not learn the reason: the stream is reset.
    ///
    /// # Errors
    /// See [`RespondError`].
    pub fn refuse(self, reason: &str) -> Result<(), RespondError> {
        self.end(|requests, id| requests.refuse(id, reason))
    }

    /// Ends the request with a command that answers or refuses it.
    pub(super) fn end<T>(mut self, command: impl FnOnce(&mut Machine, InboundId) -> T) -> T {
        self.is_answered = true;
        self.machine.with_round_if_idle(|requests, _| command(requests, self.request.id))
    }

    /// Whether the response is no longer awaited.
    pub fn is_cancelled(&self) -> bool {
        self.machine.with(|requests| requests.is_cancelled(self.request.id))
    }

    /// Waits until the response is no longer awaited.
    ///
    /// That is when the peer has cancelled the request or disconnected, or when this end was closed.
    pub async fn cancelled(&self) {
        let id = self.request.id;
        self.machine.wait(|requests| requests.is_cancelled(id).then_some(()).ok_or(Interest::Cancellation(id))).await;
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        if !self.is_answered {
            // Fails harmlessly if the request was cancelled.
            let _ = self.machine.with(|requests| requests.refuse(self.request.id, DROPPED));
        }
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("peer", &self.peer())
            .field("length", &self.body().len())
            .finish_non_exhaustive()
    }
}
