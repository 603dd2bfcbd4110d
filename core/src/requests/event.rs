//! The outputs of requests for the application.

use bytes::Bytes;

use super::error::RequestError;
use crate::PeerId;

/// Names a request that this end has made. Never reused by one [`Requests`](super::Requests).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[doc(alias = "OutboundRequestId")]
pub struct OutboundId(pub u64);

/// Names a request of a peer. Never reused by one [`Requests`](super::Requests).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[doc(alias("InboundRequestId", "ResponseChannel"))]
pub struct InboundId(pub u64);

/// A request from a peer.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Request {
    /// The id to answer it with.
    pub id: InboundId,
    /// The peer that sent it.
    pub peer: PeerId,
    /// Its body.
    pub body: Bytes,
}

/// An event of [`Requests`](super::Requests).
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Event {
    /// A request of this end has ended.
    Response {
        /// The request.
        id: OutboundId,
        /// The response, or why there is none.
        result: Result<Bytes, RequestError>,
    },
    /// [`next_request`](super::Requests::next_request) has a request. It comes again only after that has returned
    /// `None`.
    Incoming,
    /// The response to a request that was taken is no longer awaited. The request still has to be refused.
    Cancelled(InboundId),
    /// The machine is closed, and the streams have taken all that will be sent. Stopping it now loses nothing.
    Closed,
}
