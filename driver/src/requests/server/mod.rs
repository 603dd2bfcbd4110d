//! The answering side: peers' requests, and the application's handles to them.

mod inbound;
mod stream;
mod task;

use std::{fmt, future::poll_fn, sync::Arc, task::Poll};

use bytes::Bytes;
use septa_core::{
    PeerId,
    channel::{IntoMessage, rpc::RequestId},
};

use self::stream::SharedStream;
pub(super) use self::{inbound::InboundRequests, task::accept};
use super::RespondError;

/// The reason sent for requests that the application dropped.
const DROPPED: &str = "the request was dropped";

/// A request from a peer. Dropping it without a response refuses it.
#[doc(alias = "ResponseChannel")]
pub struct Request {
    inbound: Arc<InboundRequests>,
    stream: Arc<SharedStream>,
    id: RequestId,
    body: Bytes,
}

impl Request {
    /// The peer that sent the request.
    pub fn peer(&self) -> PeerId {
        self.stream.key.peer()
    }

    /// The body of the request.
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    /// Answers the request. Does not wait: the response is queued and sent as the peer reads it.
    ///
    /// # Errors
    /// See [`RespondError`].
    #[doc(alias = "send_response")]
    pub fn respond<'m>(self, body: impl IntoMessage<'m>) -> Result<(), RespondError> {
        let body = body.into_message();
        self.stream.answer(&self.inbound, self.id, |requests, _| requests.respond(self.id, body.payload()))
    }

    /// Refuses the request with a reason.
    ///
    /// With [`exchanges`](crate::Node::exchanges) the peer does not learn the reason: the stream is reset.
    ///
    /// # Errors
    /// See [`RespondError`].
    pub fn refuse(self, reason: &str) -> Result<(), RespondError> {
        self.send_refusal(reason)
    }

    /// Whether the response is no longer awaited.
    pub fn is_cancelled(&self) -> bool {
        !self.stream.is_awaited(self.id)
    }

    /// Waits until the response is no longer awaited.
    ///
    /// That is when the peer has cancelled the request or disconnected, or when this end was closed.
    pub async fn cancelled(&self) {
        let mut waiting = Waiting { request: self, key: None };
        poll_fn(|cx| waiting.request.stream.poll_cancelled(self.id, &mut waiting.key, cx)).await;
    }

    fn send_refusal(&self, reason: &str) -> Result<(), RespondError> {
        self.stream.answer(&self.inbound, self.id, |requests, wake| requests.refuse(self.id, reason, wake))
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        // Fails harmlessly if the request was answered or cancelled.
        let _ = self.send_refusal(DROPPED);
        self.inbound.release(&self.peer());
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request").field("peer", &self.peer()).field("length", &self.body.len()).finish_non_exhaustive()
    }
}

/// A caller's entry among those that wait for a cancellation.
struct Waiting<'a> {
    request: &'a Request,
    key: Option<u64>,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.request.stream.forget(self.request.id, self.key);
    }
}

/// A caller's entry among those that wait for a request.
struct Taking<'a> {
    inbound: &'a InboundRequests,
    key: Option<u64>,
}

impl Drop for Taking<'_> {
    fn drop(&mut self) {
        self.inbound.forget(self.key);
    }
}

pub(super) async fn next(inbound: &Arc<InboundRequests>) -> Option<Request> {
    let mut taking = Taking { inbound, key: None };
    poll_fn(|cx| {
        loop {
            let stream = match taking.inbound.poll_turn(&mut taking.key, cx) {
                Poll::Ready(Some(stream)) => stream,
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Pending => return Poll::Pending,
            };
            if let Some((id, body)) = stream.with(inbound, |state| state.requests.take_request()) {
                return Poll::Ready(Some(Request { inbound: inbound.clone(), stream, id, body }));
            }
            taking.inbound.release(&stream.key.peer());
        }
    })
    .await
}
