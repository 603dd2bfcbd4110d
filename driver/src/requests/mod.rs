//! The request-response pattern between nodes.
//!
//! There are two modes. With [`Node::requests`], all requests to a peer share one stream, on which responses arrive in
//! any order. With [`Node::exchanges`], the mode of other libp2p protocols, each request has a stream of its own: one
//! message and the end of the stream in each direction. Handles work the same way in both.
//!
//! ```
//! use std::time::Duration;
//!
//! use septa_core::PeerId;
//! use septa_driver::{
//!     Node,
//!     requests::{RequestError, RequestOptions, RequestsError},
//! };
//!
//! /// Answers every request with its length.
//! async fn answer(node: &Node) -> Result<(), RequestsError> {
//!     let requests = node.requests("length", RequestOptions::default())?;
//!     while let Some(request) = requests.next().await {
//!         let length = request.body().len().to_string();
//!         // The peer may have cancelled the request meanwhile, which is harmless.
//!         let _ = request.respond(length.as_bytes());
//!     }
//!     Ok(())
//! }
//!
//! /// Sends a peer a request, and waits at most five seconds.
//! async fn ask(node: &Node, peer: PeerId) -> Result<(), Box<dyn std::error::Error>> {
//!     let requests = node.requests("length", RequestOptions::default())?;
//!     match requests.request(peer, b"how long?", Duration::from_secs(5)).await {
//!         Ok(length) => println!("{length:?}"),
//!         Err(RequestError::Refused { why, .. }) => println!("it does not say: {why}"),
//!         Err(error) => return Err(error.into()),
//!     }
//!     Ok(())
//! }
//! ```
//!
//! [`septa_core::requests::Requests`] makes every decision. This module gives it a task, and lets futures wait for it.

mod request;
mod typed;

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use bytes::Bytes;
pub use request::Request;
use septa_core::{
    PeerId, ProtocolId,
    requests::{Event, OutboundId, Requests as Machine},
};
pub use septa_core::{
    channel::{IntoMessage, Payload, Watermarks},
    machine::InboundLimits,
    requests::{
        CircuitBreaker, Refusal, RequestError, RequestOptions, RequestsError, RespondError, Violation,
        rpc::{ClientStats, Config, ServerStats},
    },
};
pub use typed::{Responder, TypedRequests};

use self::request::Interest;
use crate::{
    Node,
    broadcast::broadcast,
    machine::{Handle, HandleOwner},
};

/// Requests of one protocol to and from each peer of a node. Cheap to clone.
///
/// A request follows its peer until its deadline. It dials, unless the application has disconnected the peer. It is
/// sent again if the peer has certainly not handled it, as during a restart.
///
/// A kept peer is always waited for, and a new peer never. A peer that has been connected is waited for once: after a
/// request has waited in vain, later ones fail with their own dial until the peer connects again. A request without a
/// deadline waits for such a peer for 30 s.
/// [`with_wait_for_ready`](Self::with_wait_for_ready) chooses otherwise.
///
/// A request has also waited in vain if you cancel it after a failed dial. If the peer is shutting down, a request
/// that does not wait dials once for its successor.
///
/// A request that was sent ends in doubt at its timeout, even if it was still in the server's queue. Once one has timed out,
/// those that wait at a limit with less than 5 % of their time left are no longer sent. Over QUIC a crash is silent, so a
/// request that is sent before the node notices it fails in doubt, too.
///
/// A request above the server's limit of length is `refused`, or `lost` if it has a plain name. A response above the
/// client's is a `protocol_violation`. With a plain name, an undecodable or rate-limited request does not count as
/// unhandled, because a handler can give the same reason.
///
/// Late and duplicate responses are dropped and counted.
///
/// The node serves and announces the protocol from the first call of [`next`](Self::next) on. It refuses an earlier request
/// as not handled, and a Septa peer sends that request again until its deadline.
///
/// Dropping the last clone [closes](Self::close) it.
#[doc(alias("request-response", "request_response", "rpc"))]
#[derive(Clone)]
pub struct Requests {
    machine: Arc<HandleOwner<Machine>>,
    protocol: ProtocolId,
    node: Node,
    wait_for_ready: Option<bool>,
}

/// # Requests of bytes
impl Node {
    /// Sends and answers requests under a name, with one stream for all requests to a peer.
    ///
    /// Its protocol ID is `/septa/rpc/<name>/1.0.0`.
    ///
    /// # Errors
    /// See [`RequestsError`].
    pub fn requests(&self, name: &str, options: RequestOptions) -> Result<Requests, RequestsError> {
        Requests::run(self, Machine::named(self.peer_id(), name, options)?)
    }

    /// Sends and answers requests of a protocol, each on a stream of its own.
    ///
    /// Each direction carries one message, preceded by its length as a varint, and then ends.
    ///
    /// # Errors
    /// See [`RequestsError`].
    #[doc(alias("request-response", "request_response"))]
    pub fn exchanges(&self, protocol: ProtocolId, options: RequestOptions) -> Result<Requests, RequestsError> {
        Requests::run(self, Machine::exchanges(self.peer_id(), protocol, options)?)
    }

    /// Works like [`exchanges`](Self::exchanges) without the length, as rust-libp2p's `cbor` and `json` codecs do.
    ///
    /// A message ends with its half of the stream. An empty response counts as [lost](RequestError::Lost), because that
    /// is how rust-libp2p omits one. Beyond 16 KiB, an arriving request counts with the maximum length towards
    /// the limit of its peer.
    ///
    /// # Errors
    /// See [`RequestsError`].
    #[doc(alias("request-response", "request_response", "cbor", "json"))]
    pub fn unprefixed_exchanges(
        &self,
        protocol: ProtocolId,
        options: RequestOptions,
    ) -> Result<Requests, RequestsError> {
        Requests::run(self, Machine::unprefixed_exchanges(self.peer_id(), protocol, options)?)
    }
}

impl Requests {
    fn run(node: &Node, machine: Machine) -> Result<Self, RequestsError> {
        let protocol = machine.protocol().clone();
        let mut machine = node.propagator().into_iter().fold(machine, Machine::propagate_traces);
        machine.set_serving(false);
        let machine = Arc::new(HandleOwner::run(node, "requests", machine)?);
        Ok(Self { machine, protocol, node: node.clone(), wait_for_ready: None })
    }

    /// Returns a clone whose requests do or do not wait for a peer that is away or shutting down.
    ///
    /// With true, each request waits until its deadline. With false, it fails with its own dial, so that you can ask
    /// another peer. A cause that will not pass, such as a wrong key, ends it either way.
    #[must_use]
    pub fn with_wait_for_ready(&self, wait_for_ready: bool) -> Self {
        Self { wait_for_ready: Some(wait_for_ready), ..self.clone() }
    }

    /// Passes this handle's choice on to a new request.
    fn configure(&self, requests: &mut Machine, id: OutboundId) -> OutboundId {
        if let Some(wait_for_ready) = self.wait_for_ready {
            requests.set_wait_for_ready(id, wait_for_ready);
        }
        id
    }

    /// The protocol ID of the streams.
    pub fn protocol(&self) -> &ProtocolId {
        &self.protocol
    }

    /// Limits how fast peers can ask. Only the application knows what a request costs. Default: no rates.
    pub fn set_inbound_limits(&self, limits: InboundLimits) {
        self.machine.with(|requests| requests.set_inbound_limits(limits));
    }

    /// States how many requests the application can work on at once; 0 counts as 1. Further ones wait, and peers take turns.
    ///
    /// It replaces [`RequestOptions::max_answering_in_all`], and has no reserve. Once the requests of a peer expire while
    /// they wait, those that could not be answered in time are refused early, with the code `overloaded`.
    #[doc(alias("concurrency", "max_concurrent_requests", "load shedding"))]
    pub fn set_max_handlers(&self, max: usize) {
        self.machine.with(|requests| requests.set_max_handlers(max));
    }

    /// Gives each peer a circuit breaker, or none. It forgets earlier timeouts. Default: none.
    pub fn set_circuit_breaker(&self, breaker: Option<CircuitBreaker>) {
        self.machine.with(|requests| requests.set_circuit_breaker(breaker));
    }

    /// Sends a request to a peer and waits for the response.
    ///
    /// `timeout` covers everything: the wait for room, for a connection, for the stream and for the response. When the
    /// [limits](Config) are reached, callers wait in the order in which their futures are first polled.
    ///
    /// Dropping the future cancels the request, and the peer is told if it was sent.
    ///
    /// # Errors
    /// See [`RequestError`], which tells whether the peer may have acted on the request.
    #[doc(alias = "send_request")]
    pub async fn request<'m>(
        &self,
        peer: PeerId,
        body: impl IntoMessage<'m>,
        timeout: Duration,
    ) -> Result<Bytes, RequestError> {
        let body = body.into_message();
        let id = self.machine.with_round(|requests, now| {
            let id = requests.request(now, peer, body.payload(), timeout)?;
            Ok::<_, RequestError>(self.configure(requests, id))
        })?;
        self.response(id).await
    }

    /// Waits for the response to a request. Dropping the future after its first poll cancels the request.
    async fn response(&self, id: OutboundId) -> Result<Bytes, RequestError> {
        let mut call = Call { machine: &self.machine, id: Some(id) };
        let event = self.machine.completion(Interest::Response(id)).await;
        call.id = None;

        let Event::Response { result, .. } = event else { unreachable!("only its response completes a request") };
        result
    }

    /// Sends a request to each of `peers` once, and returns the response of each.
    ///
    /// Up to `max_parallel` requests, and at least one, run at a time. `timeout` is for each peer, from when its turn
    /// comes. Dropping the future cancels the active requests and sends no more.
    ///
    /// A long `body` is shared between the requests, not copied.
    pub async fn broadcast(
        &self,
        peers: impl IntoIterator<Item = PeerId>,
        body: Bytes,
        timeout: Duration,
        max_parallel: usize,
    ) -> BTreeMap<PeerId, Result<Bytes, RequestError>> {
        broadcast(peers, max_parallel, |peer| self.request(peer, &body, timeout)).await
    }

    /// Waits for the next request of any peer; peers take turns.
    ///
    /// `None` once this end is closed or the node has shut down. Several tasks can call this at once. Dropping the
    /// future loses nothing.
    ///
    /// Answer each request, or drop it, which refuses it. The number of requests that the application holds is limited,
    /// for each peer and in total ([`Config::max_answering`], [`RequestOptions::max_answering_in_all`]). A cancelled
    /// request counts until it is dropped.
    pub async fn next(&self) -> Option<Request> {
        self.begin_serving();
        let next = |requests: &mut Machine| match requests.next_request() {
            None if !requests.is_closed() => Err(Interest::Request),
            request => Ok(request),
        };
        self.machine.wait(next).await.map(|request| Request::new(Handle::clone(&self.machine), request))
    }

    fn begin_serving(&self) {
        self.machine.begin_serving(|requests| requests.set_serving(true));
    }

    /// Works like [`next`](Self::next), but takes up to `max` requests under one lock.
    async fn next_many(&self, max: usize) -> Option<impl Iterator<Item = Request>> {
        let next = |requests: &mut Machine| {
            let taken: Vec<_> = std::iter::from_fn(|| requests.next_request()).take(max).collect();
            match (taken.is_empty(), requests.is_closed()) {
                (false, _) => Ok(Some(taken)),
                (true, true) => Ok(None),
                (true, false) => Err(Interest::Request),
            }
        };
        let taken = self.machine.wait(next).await?;
        Some(taken.into_iter().map(|request| Request::new(Handle::clone(&self.machine), request)))
    }

    /// Counts the active requests to a peer, and the past ones on the current stream. `None` if no request is active
    /// and no stream is open.
    pub fn stats(&self, peer: &PeerId) -> Option<ClientStats> {
        self.machine.with(|requests| requests.stats(peer))
    }

    /// Counts the requests of a peer on its current streams. `None` if it has no stream.
    ///
    /// Requests that the application has taken count as being answered; others as waiting. With
    /// [`exchanges`](Node::exchanges) only these two are counted.
    #[doc(alias = "inbound_stats")]
    pub fn answering_stats(&self, peer: &PeerId) -> Option<ServerStats> {
        self.machine.with(|requests| requests.answering_stats(peer))
    }

    /// Number of requests that the application has taken and not answered.
    #[doc(alias = "inbound_requests")]
    pub fn answering(&self) -> usize {
        self.machine.with(|requests| requests.answering())
    }

    /// Closes all handles. When this returns, the protocol can be served again.
    ///
    /// Active requests fail, and peers are told that they are cancelled. Responses already given are still sent if the
    /// peer reads them within a second; unanswered requests are refused. All waiting callers are woken.
    pub fn close(&self) {
        self.machine.close();
    }
}

impl fmt::Debug for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Requests").field("protocol", self.protocol()).finish_non_exhaustive()
    }
}

/// Cancels a request when it is dropped before the response is taken.
struct Call<'a> {
    machine: &'a Handle<Machine>,
    id: Option<OutboundId>,
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.machine.with_round(|requests, _| requests.cancel(id));
            self.machine.take_event(Interest::Response(id));
        }
    }
}
