//! Requests and responses that are serde types.

use std::{fmt, marker::PhantomData, pin::pin, sync::Arc, time::Duration};

use septa_core::{Format, PeerId, requests::Requests as Machine};
use serde::{Serialize, de::DeserializeOwned};

use super::{Request, RequestError, RequestOptions, Requests, RequestsError, request::Interest};
use crate::{
    Node,
    decoding::decode,
    tasks::{until, yield_now},
};

/// As in rust-libp2p.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// Requests that a server takes at once. Its handlers need the same lock for their responses.
const REQUESTS_PER_LOCK: usize = 32;

/// [`Requests`] of the type `Q` with responses of the type `R`, to and from each peer of a node. Cheap to clone.
///
/// A server calls [`serve`](Self::serve), or [`next`](Self::next) in a loop. A client calls [`request`](Self::request).
///
/// ```
/// # use septa_core::{Format, PeerId};
/// # use septa_driver::Node;
/// # type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
/// fn serve(node: &Node) -> Result<()> {
///     let add = node.typed_requests::<(u32, u32), u64>("/add/1", Format::Json)?;
///     add.serve(|_peer, (a, b)| async move { u64::from(a) + u64::from(b) });
///     Ok(())
/// }
///
/// // `server` comes from `node.keep(address)`.
/// async fn ask(node: &Node, server: PeerId) -> Result<()> {
///     let add = node.typed_requests::<(u32, u32), u64>("/add/1", Format::Json)?;
///     assert_eq!(add.request(server, &(2, 3)).await?, 5);
///     Ok(())
/// }
/// ```
///
/// To tell a client why its request has failed, make `R` a `Result`, such as `Result<u64, String>`.
///
/// A request that is not a `Q` never reaches the application. Its sender gets an error with the code `undecodable`, and
/// this node reports [`Undecodable`](septa_core::node::Event::Undecodable).
#[doc(alias("request-response", "request_response", "rpc"))]
pub struct TypedRequests<Q, R> {
    requests: Requests,
    format: Format,
    timeout: Duration,
    cancels_handlers: bool,
    types: PhantomData<fn(Q) -> R>,
}

/// Sends the response to one request of [`TypedRequests::next`]. Dropping it refuses the request.
#[doc(alias = "ResponseChannel")]
pub struct Responder<R> {
    request: Request,
    format: Format,
    response: PhantomData<fn(R)>,
}

/// # Typed requests
impl Node {
    /// Sends and answers requests of the type `Q`, whose responses have the type `R`.
    ///
    /// The peer can also be rust-libp2p with its `cbor` or `json` codec. As there, a request can have 1 MiB and a
    /// response 10 MiB. For other limits, see [`typed_requests_with`](Self::typed_requests_with).
    ///
    /// # Errors
    /// See [`RequestsError`]. A node can open a protocol only once, so clone the handle.
    #[doc(alias("request-response", "request_response", "cbor", "json"))]
    pub fn typed_requests<Q, R>(
        &self,
        protocol: impl AsRef<str>,
        format: Format,
    ) -> Result<TypedRequests<Q, R>, RequestsError> {
        self.typed_requests_with(protocol, format, RequestOptions::default())
    }

    /// Works like [`typed_requests`](Self::typed_requests), with other options.
    ///
    /// A response can have 10 MiB, or as much as a request if that is more.
    ///
    /// # Errors
    /// See [`RequestsError`].
    pub fn typed_requests_with<Q, R>(
        &self,
        protocol: impl AsRef<str>,
        format: Format,
        options: RequestOptions,
    ) -> Result<TypedRequests<Q, R>, RequestsError> {
        let machine = Machine::typed_with(self.peer_id(), protocol, options)?;
        Ok(Requests::run(self, machine)?.typed(format))
    }
}

impl Requests {
    /// Gives these requests the type `Q`, and their responses the type `R`. They keep their protocol and options.
    ///
    /// Those of [`Node::unprefixed_exchanges`] are compatible with [`Node::typed_requests`].
    pub fn typed<Q, R>(self, format: Format) -> TypedRequests<Q, R> {
        TypedRequests { requests: self, format, timeout: DEFAULT_TIMEOUT, cancels_handlers: false, types: PhantomData }
    }

    /// Waits until the requests are closed.
    async fn closed(&self) {
        self.machine.wait(|requests| requests.is_closed().then_some(()).ok_or(Interest::Close)).await;
    }
}

impl<Q, R> TypedRequests<Q, R> {
    /// Returns a clone whose requests have another timeout. Default: 10 s.
    ///
    /// The timeout covers everything: the wait for a connection, for earlier requests and for the response.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { requests: self.requests.clone(), timeout, ..*self }
    }

    /// Returns a clone whose requests do or do not wait for a peer that is away or shutting down.
    ///
    /// With true, each request waits until its timeout. With false, it fails with its own dial, so that you can ask
    /// another peer. By default, a kept peer is always waited for, and any other [once](Requests).
    #[must_use]
    pub fn with_wait_for_ready(&self, wait_for_ready: bool) -> Self {
        Self { requests: self.requests.with_wait_for_ready(wait_for_ready), ..*self }
    }

    /// Returns a clone whose [`serve`](Self::serve) drops a handler when its caller gives up or disconnects.
    ///
    /// Use it unless a handler must run to its end. Otherwise, handlers that wait for ever, as in a long poll, use up
    /// the places of later requests and delay a shutdown.
    #[must_use]
    pub fn with_cancellation(&self) -> Self {
        Self { requests: self.requests.clone(), cancels_handlers: true, ..*self }
    }

    /// States how many handlers run at once, for all clones; see [`Requests::set_max_handlers`].
    #[doc(alias("concurrency", "max_concurrent_requests", "load shedding"))]
    pub fn set_max_handlers(&self, max: usize) {
        self.requests.set_max_handlers(max);
    }

    /// Returns the handle for bytes, which has the counters, the rate limits and `close`.
    pub fn untyped(&self) -> &Requests {
        &self.requests
    }
}

impl<Q: Serialize, R: DeserializeOwned> TypedRequests<Q, R> {
    /// Sends a request to a peer and waits for the response, for at most the [timeout](Self::with_timeout).
    ///
    /// It dials the peer as often as needed [while it waits](Self::with_wait_for_ready), and is sent again if the peer
    /// has certainly not handled it, as during a restart. It is never handled twice. The future borrows nothing, so it
    /// can be spawned. Dropping it cancels the request.
    ///
    /// # Errors
    /// See [`RequestError`], which tells whether the peer may have acted on the request.
    #[doc(alias = "send_request")]
    pub fn request(
        &self,
        peer: PeerId,
        request: &Q,
    ) -> impl Future<Output = Result<R, RequestError>> + Send + use<Q, R> {
        let Self { requests, format, timeout, .. } = self.clone();
        let body = format.encode(request).map_err(RequestError::Unencodable);
        async move {
            let body = body?;
            let id = requests.machine.with_round_if_idle(|machine, now| {
                let id = machine.connect_and_request(now, peer, body, timeout)?;
                Ok::<_, RequestError>(requests.configure(machine, id))
            })?;
            let response = requests.response(id).await?;
            decode(format, &response).map_err(|error| RequestError::Undecodable { peer, error })
        }
    }
}

impl<Q: DeserializeOwned, R: Serialize> TypedRequests<Q, R> {
    /// Answers each request with the output of `handler`, in a task of its own. Returns at once.
    ///
    /// A server with state is simpler with [`next`](Self::next). Here, share it in an [`Arc`], as [`Node::serve`] shows:
    /// each call of `handler` gets its own copy of a captured number.
    ///
    /// By default, at most 224 handlers run for one peer. Beyond 1,024 in all, each peer can have four, and further
    /// requests wait. If the handlers share a scarce resource, [state how many can run](Self::set_max_handlers).
    ///
    /// A handler runs to its end even if the peer cancels, unless you use [`with_cancellation`](Self::with_cancellation).
    /// If it panics, only its request is refused.
    ///
    /// Serving goes on when this handle is dropped. A [shutdown](Node::shutdown_gracefully) waits for the running handlers until
    /// its deadline, whereas [`close`](Requests::close) drops them and refuses their requests. A program that only
    /// serves must keep its `main` from returning.
    pub fn serve<F>(&self, handler: impl Fn(PeerId, Q) -> F + Send + Sync + 'static)
    where
        F: Future<Output = R> + Send + 'static,
        Q: Send + 'static,
        R: 'static,
    {
        self.requests.begin_serving();
        let server = Arc::new(self.clone());
        let handler = Arc::new(handler);
        self.requests.node.spawn("request server", async move {
            while let Some(requests) = server.requests.next_many(REQUESTS_PER_LOCK).await {
                for request in requests {
                    let task = server.clone().answer(request, handler.clone());
                    server.requests.node.spawn("request handler", task);
                }
            }
        });
    }

    /// Waits for the next request of any peer. A loop around it can own its state, and needs no lock.
    ///
    /// `None` once the requests are closed, or a shutdown has seen all of them answered. Several tasks can call this at
    /// once. Dropping the future loses nothing.
    ///
    /// ```
    /// # use septa_driver::requests::TypedRequests;
    /// async fn count(requests: TypedRequests<u64, u64>) {
    ///     let mut total = 0;
    ///     while let Some((amount, responder)) = requests.next().await {
    ///         total = amount.saturating_add(total);
    ///         responder.respond(&total);
    ///     }
    /// }
    /// ```
    pub async fn next(&self) -> Option<(Q, Responder<R>)> {
        loop {
            let request = self.requests.next().await?;
            if let Some(decoded) = self.decode(request) {
                return Some(decoded);
            }
            // A flood of undecodable requests must not hold the thread.
            yield_now().await;
        }
    }

    async fn answer<F: Future<Output = R>>(self: Arc<Self>, request: Request, handler: Arc<impl Fn(PeerId, Q) -> F>) {
        let Some((request, responder)) = self.decode(request) else { return };
        #[cfg(feature = "tracing")]
        let span = responder.request.span();
        let work = async {
            let end = async {
                if self.cancels_handlers { responder.request.cancelled().await } else { self.requests.closed().await }
            };
            let mut handler = pin!(handler(responder.peer(), request));
            let node = &self.requests.node;
            match until(end, node.until_shutdown_is_awaited(handler.as_mut())).await {
                Some(Some(response)) => {
                    responder.respond(&response);
                    return;
                }
                Some(None) => {}
                None => return,
            }

            // The shutdown would wait for this response, which waits for the shutdown.
            let _ = responder.request.refuse("the handler has shut its node down");
            handler.await;
        };
        #[cfg(feature = "tracing")]
        let work = septa_core::logging::tracing::Instrument::instrument(work, span);
        work.await;
    }

    fn decode(&self, request: Request) -> Option<(Q, Responder<R>)> {
        match decode(self.format, request.body()) {
            Ok(value) => Some((value, Responder { request, format: self.format, response: PhantomData })),
            Err(error) => {
                request.end(|requests, id| requests.refuse_undecodable(id, error));
                None
            }
        }
    }
}

impl<R: Serialize> Responder<R> {
    /// The peer that sent the request.
    pub fn peer(&self) -> PeerId {
        self.request.peer()
    }

    /// Answers the request without waiting, and returns whether the response was queued.
    ///
    /// False usually means that the peer has cancelled or disconnected, which is no reason to end a server. If the
    /// response is too long or cannot be encoded, the peer is told so, and this node reports
    /// [`Undelivered`](septa_core::node::Event::Undelivered).
    #[doc(alias = "send_response")]
    pub fn respond(self, response: &R) -> bool {
        let body = self.format.encode(response);
        self.request.end(|requests, id| requests.respond_encoded(id, body)).is_ok()
    }

    /// Returns the request as bytes, which also tells whether it is cancelled.
    pub fn untyped(&self) -> &Request {
        &self.request
    }
}

impl<Q, R> Clone for TypedRequests<Q, R> {
    fn clone(&self) -> Self {
        self.with_timeout(self.timeout)
    }
}

impl<Q, R> fmt::Debug for TypedRequests<Q, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TypedRequests").field(self.requests.protocol()).field(&self.format).finish()
    }
}

impl<R> fmt::Debug for Responder<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Responder").field(&self.request).finish()
    }
}
