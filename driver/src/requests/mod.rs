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
//! The state machines of [`septa_core::channel::rpc`] track pending requests and parse the streams. The tasks here move
//! their bytes: one for each stream, and one that accepts streams.

mod client;
mod error;
mod options;
mod server;
mod setup;
mod transmit;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
pub use error::{Refusal, RequestError, RequestsError, RespondError, Violation};
pub use options::RequestOptions;
pub use septa_core::channel::{
    IntoMessage, Payload, Watermarks,
    rpc::{ClientStats, Config, ServerStats},
};
use septa_core::{
    PeerId, ProtocolId,
    channel::{ChannelName, Variant, rpc::answering::Mode},
};
pub use server::Request;

use self::{client::OutboundRequests, server::InboundRequests, setup::Setup};
use crate::{Node, broadcast::broadcast, node::Served};

/// Requests of one protocol to and from each peer of a node. Cheap to clone.
///
/// A request waits until the peer is connected; nothing here dials. Late and duplicate responses are dropped and
/// counted. An application that only sends requests need not call [`next`](Self::next): peers' requests then wait,
/// within the limits, until the peers give up.
///
/// Dropping the last clone [closes](Self::close) it.
#[doc(alias("request-response", "request_response", "rpc"))]
pub struct Requests {
    shared: Arc<RequestsShared>,
}

/// Requests of one protocol, shared by their handles and their tasks.
///
/// No lock is held across an await or a system call. The lock of `peers` can be held while taking that of one peer. The
/// lock of a peer, of an inbound stream, or of the scheduler can be held while taking that of a connection. Writing
/// under the locks of peers and streams can wake the task of a connection and notify the node, so a waker must not call
/// back into requests immediately.
struct RequestsShared {
    outbound: Arc<OutboundRequests>,
    inbound: Arc<InboundRequests>,
    handles: AtomicUsize,
}

impl Node {
    /// Sends and answers requests under a name, with one stream for all requests to a peer.
    ///
    /// Its protocol ID is `/septa/rpc/<name>/1.0.0`. Peers can send requests from now on.
    ///
    /// # Errors
    /// See [`RequestsError`].
    pub fn requests(&self, name: &str, options: RequestOptions) -> Result<Requests, RequestsError> {
        let protocol = ChannelName::new(name)?.protocol(Variant::Requests);
        Requests::new(Setup { node: self.clone(), protocol, mode: Mode::Multiplexed, has_length_prefix: true, options })
    }

    /// Sends and answers requests of a protocol, each on a stream of its own.
    ///
    /// Each direction carries one message, preceded by its length as a varint, and then ends. Peers can send requests
    /// from now on.
    ///
    /// # Errors
    /// See [`RequestsError`].
    #[doc(alias("request-response", "request_response"))]
    pub fn exchanges(&self, protocol: ProtocolId, options: RequestOptions) -> Result<Requests, RequestsError> {
        Requests::new(Setup { node: self.clone(), protocol, mode: Mode::Exchange, has_length_prefix: true, options })
    }

    /// Works like [`exchanges`](Self::exchanges) without the length, as rust-libp2p's `cbor` and `json` codecs do.
    ///
    /// A message ends with its half of the stream. An empty response counts as [lost](RequestError::Lost), because that
    /// is how rust-libp2p omits one. While a request arrives, it counts with the maximum length towards the limits.
    ///
    /// # Errors
    /// See [`RequestsError`].
    #[doc(alias("request-response", "request_response", "cbor", "json"))]
    pub fn unprefixed_exchanges(
        &self,
        protocol: ProtocolId,
        options: RequestOptions,
    ) -> Result<Requests, RequestsError> {
        Requests::new(Setup { node: self.clone(), protocol, mode: Mode::Exchange, has_length_prefix: false, options })
    }
}

impl Requests {
    fn new(setup: Setup) -> Result<Self, RequestsError> {
        setup.options.config.validate()?;
        let node = setup.node.clone();
        let streams = node.accept(setup.protocol.clone())?;
        let shared = Arc::new(RequestsShared {
            outbound: Arc::new(OutboundRequests::new(setup.clone())),
            inbound: Arc::new(InboundRequests::new(setup, Served::new(streams))),
            handles: AtomicUsize::new(1),
        });
        node.spawn("requests", Listener(shared.clone()).run());
        Ok(Self { shared })
    }

    /// The protocol ID of the streams.
    pub fn protocol(&self) -> &ProtocolId {
        &self.shared.outbound.setup.protocol
    }

    /// Sends a request to a peer and waits for the response.
    ///
    /// `timeout` covers everything: the wait for room, for a connection, for the stream and for the response. When the
    /// [limits](Config) are reached, callers wait in the order in which their futures are first polled.
    ///
    /// Dropping the future cancels the request, and the peer is told if it was sent. A future that is neither polled
    /// nor dropped blocks the callers after it.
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
        client::request(&self.shared.outbound, peer, body.payload(), timeout).await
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
        server::next(&self.shared.inbound).await
    }

    /// Counts the active requests to a peer, and the past ones on the current stream. `None` if no request is active
    /// and no stream is open.
    pub fn stats(&self, peer: &PeerId) -> Option<ClientStats> {
        self.shared.outbound.stats(peer)
    }

    /// Counts the requests of a peer on its current streams. `None` if it has no stream.
    ///
    /// Requests that the application has taken count as being answered; others as waiting. With
    /// [`exchanges`](Node::exchanges) only these two are counted.
    #[doc(alias = "inbound_stats")]
    pub fn answering_stats(&self, peer: &PeerId) -> Option<ServerStats> {
        self.shared.inbound.stats(peer)
    }

    /// Number of requests that the application has taken and not answered.
    #[doc(alias = "inbound_requests")]
    pub fn answering(&self) -> usize {
        self.shared.inbound.answering()
    }

    /// Closes all handles. When this returns, the protocol can be served again.
    ///
    /// Active requests fail, and peers are told that they are cancelled. Responses already given are still sent if the
    /// peer reads them within a second; unanswered requests are refused. All waiting callers are woken.
    pub fn close(&self) {
        self.shared.close();
    }
}

impl Clone for Requests {
    fn clone(&self) -> Self {
        self.shared.handles.fetch_add(1, Ordering::Relaxed);
        Self { shared: self.shared.clone() }
    }
}

impl Drop for Requests {
    fn drop(&mut self) {
        if self.shared.handles.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.shared.close();
        }
    }
}

impl fmt::Debug for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Requests").field("protocol", self.protocol()).finish_non_exhaustive()
    }
}

impl RequestsShared {
    fn close(&self) {
        self.outbound.close();
        self.inbound.close();
    }
}

/// The task that accepts streams. Dropping it, even before it has run, closes both sides.
struct Listener(Arc<RequestsShared>);

impl Listener {
    async fn run(self) {
        server::accept(&self.0.inbound).await;
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.0.close();
    }
}
