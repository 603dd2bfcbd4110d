//! Requests and responses that are serde types.

use std::{fmt, future::poll_fn, marker::PhantomData, pin::pin, sync::Arc, task::Poll, time::Duration};

use bytes::Bytes;
use septa_core::{Format, PeerId, requests::Requests as Machine};
use serde::{Serialize, de::DeserializeOwned};

use super::{Request, RequestError, Requests, RequestsError, request::Interest};
use crate::{Node, tasks::yield_now};

/// As in rust-libp2p.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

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
    types: PhantomData<fn(Q) -> R>,
}

/// Sends the response to one request of [`TypedRequests::next`]. Dropping it refuses the request.
#[doc(alias = "ResponseChannel")]
pub struct Responder<R> {
    request: Request,
    format: Format,
    response: PhantomData<fn(R)>,
}

impl Node {
    /// Sends and answers requests of the type `Q`, whose responses have the type `R`.
    ///
    /// The peer can also be rust-libp2p with its `cbor` or `json` codec. As there, a request can have 1 MiB and a
    /// response 10 MiB. For other limits, see [`Requests::typed`].
    ///
    /// # Errors
    /// See [`RequestsError`]. A node can open a protocol only once, so clone the handle.
    #[doc(alias("request-response", "request_response", "cbor", "json"))]
    pub fn typed_requests<Q, R>(
        &self,
        protocol: impl AsRef<str>,
        format: Format,
    ) -> Result<TypedRequests<Q, R>, RequestsError> {
        let machine = Machine::typed(self.peer_id(), protocol)?;
        Ok(Requests::run(self, machine)?.typed(format))
    }
}

impl Requests {
    /// Gives these requests the type `Q`, and their responses the type `R`. They keep their protocol and options.
    ///
    /// Those of [`Node::unprefixed_exchanges`] are compatible with [`Node::typed_requests`].
    pub fn typed<Q, R>(self, format: Format) -> TypedRequests<Q, R> {
        TypedRequests { requests: self, format, timeout: DEFAULT_TIMEOUT, types: PhantomData }
    }

    /// Sends a request, and dials the peer while it waits. A failure of the dial explains a missing connection.
    async fn dial_and_request(&self, peer: PeerId, body: Vec<u8>, timeout: Duration) -> Result<Bytes, RequestError> {
        let mut request = pin!(self.request(peer, body, timeout));
        if self.node.connection(&peer).is_some_and(|connection| connection.close_reason().is_none()) {
            return request.await;
        }

        let mut dial = pin!(async {
            self.node.wait_while_stale(peer).await;
            self.node.connect(peer).await
        });
        let mut dialed = Poll::Pending;
        let response = poll_fn(|cx| {
            let response = request.as_mut().poll(cx);
            if response.is_pending() && dialed.is_pending() {
                dialed = dial.as_mut().poll(cx);
            }
            response
        })
        .await;

        match (response, dialed) {
            (Err(RequestError::NotConnected { peer }), Poll::Ready(Err(error))) => {
                Err(RequestError::Unreachable { peer, cause: error.to_string() })
            }
            (response, _) => response,
        }
    }

    /// Runs `work` until it ends or the requests are closed, so that it cannot delay a shutdown.
    async fn until_closed(&self, work: impl Future<Output = ()>) {
        let mut work = pin!(work);
        let mut closed = pin!(self.machine.wait(|requests| requests.is_closed().then_some(()).ok_or(Interest::Close)));
        poll_fn(|cx| match work.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(()),
            Poll::Pending => closed.as_mut().poll(cx),
        })
        .await;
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

    /// Returns the handle for bytes, which has the counters, the rate limits and `close`.
    pub fn untyped(&self) -> &Requests {
        &self.requests
    }
}

impl<Q: Serialize, R: DeserializeOwned> TypedRequests<Q, R> {
    /// Sends a request to a peer and waits for the response, for at most the [timeout](Self::with_timeout).
    ///
    /// It dials a peer that is not connected, and waits for a connection even if that dial fails. It never sends a
    /// request twice. The future borrows nothing, so it can be spawned. Dropping it cancels the request.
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
            let response = requests.dial_and_request(peer, body?, timeout).await?;
            format.decode(&response).map_err(|error| RequestError::Undecodable { peer, error })
        }
    }
}

impl<Q: DeserializeOwned, R: Serialize> TypedRequests<Q, R> {
    /// Answers each request with the output of `handler`, in a task of its own. Returns at once.
    ///
    /// A server with state is simpler with [`next`](Self::next). Here, share it in an [`Arc`], as [`Node::serve`] shows:
    /// each call of `handler` gets its own copy of a captured number.
    ///
    /// By default, at most 64 handlers run for one peer and 1,024 in all; further requests wait. A handler runs to its
    /// end even if the peer cancels. If it panics, only its request is refused.
    ///
    /// Serving goes on when this handle is dropped. It ends when the node shuts down or the requests are
    /// [closed](Requests::close), which drops the running handlers and refuses their requests. A program that only
    /// serves must keep its `main` from returning.
    pub fn serve<F>(&self, handler: impl Fn(PeerId, Q) -> F + Send + Sync + 'static)
    where
        F: Future<Output = R> + Send + 'static,
        Q: Send + 'static,
        R: 'static,
    {
        let server = self.clone();
        let handler = Arc::new(handler);
        self.requests.node.spawn("request server", async move {
            while let Some(request) = server.requests.next().await {
                let task = server.clone().answer(request, handler.clone());
                server.requests.node.spawn("request handler", task);
            }
        });
    }

    /// Waits for the next request of any peer. A loop around it can own its state, and needs no lock.
    ///
    /// `None` once the requests are closed or the node has shut down. Several tasks can call this at once. Dropping the
    /// future loses nothing.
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

    async fn answer<F: Future<Output = R>>(self, request: Request, handler: Arc<impl Fn(PeerId, Q) -> F>) {
        let Some((request, responder)) = self.decode(request) else { return };
        #[cfg(feature = "tracing")]
        let span = responder.request.span();
        let work = async {
            let response = handler(responder.peer(), request).await;
            responder.respond(&response);
        };
        #[cfg(feature = "tracing")]
        let work = septa_core::logging::tracing::Instrument::instrument(work, span);
        self.requests.until_closed(work).await;
    }

    fn decode(&self, request: Request) -> Option<(Q, Responder<R>)> {
        match self.format.decode(request.body()) {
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
