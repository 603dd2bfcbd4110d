//! Runs a handler for each inbound stream of a protocol.

use std::{
    collections::BTreeMap,
    future::{pending, poll_fn},
    iter,
    pin::{Pin, pin},
    sync::{Arc, Mutex, PoisonError},
    task::Poll,
};

use septa_core::{
    AnyError, PeerId, ProtocolId,
    connection::codes,
    logging::Escaped,
    machine::AcceptError,
    node::{Event, Undelivered, UndeliveredCause},
    shares::{Share, Shares},
};

use super::{InboundStream, Node, Participant, Stage, Work};
use crate::{
    connection::{Loan, Stream},
    tasks::until,
};

/// Maximum number of running handlers of one protocol. A handler can outlive its stream, so this stops peers that open
/// and reset streams from filling memory with tasks.
const MAX_HANDLERS: usize = 8192;
/// Beyond this number of handlers, each peer gets only its reserve. Stops a few peers from taking all the room.
const SHARED_HANDLERS: usize = 4096;
/// Enough for each of a node's 1,024 connections.
const RESERVED_PER_PEER: usize = 4;
/// Longest text of an error in an event, in characters. Stops errors that quote a peer's input from filling memory.
const MAX_ERROR_LEN: usize = 1024;

type Outcome = Result<(), AnyError>;

/// # Serving streams
impl Node {
    /// Serves a protocol by running `handler` in a task of its own for each stream that a peer opens.
    ///
    /// Returns at once, and serves until the node shuts down. A program that only serves must keep its `main` from
    /// returning, for example by waiting for a signal.
    ///
    /// If the handler returns `Ok`, the stream is finished. If it returns an error or panics, the stream is reset. A
    /// stream that the handler has passed on to another task stays open. An error is not printed, because any peer can
    /// cause one: it is an [`Event::HandlerFailed`] in [`events`](Self::events), and is logged with the feature `tracing`.
    ///
    /// For a handler that returns `anyhow::Result`, call [`try_serve`](Self::try_serve).
    ///
    /// To share state, put it into an [`Arc`] and clone that for each stream:
    ///
    /// ```
    /// # use std::sync::{Arc, Mutex};
    /// # fn serve(node: &septa_driver::Node) -> Result<(), septa_core::AnyError> {
    /// let latest = Arc::new(Mutex::new(None));
    /// node.serve("/status/1", move |_peer, mut stream| {
    ///     let latest = latest.clone();
    ///     async move {
    ///         let status = stream.read_all(1024).await?;
    ///         *latest.lock().unwrap() = Some(status);
    ///         Ok(())
    ///     }
    /// })?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Up to 4,096 handlers run at once. Beyond that, each peer can have four, up to 8,192 in all, and further streams
    /// are reset, or wait if they use QUIC. For other limits, or to stop serving, use [`accept`](Self::accept).
    ///
    /// A handler runs to its end even if its caller is gone. It can learn of that from [`Stream::cancelled`], or you can
    /// [serve with cancellation](Self::serve_with_cancellation). A [shutdown](Self::shutdown_gracefully) waits for the
    /// handlers until its deadline. They learn of it from [`shutting_down`](Self::shutting_down).
    ///
    /// # Errors
    /// The name is invalid, the protocol is already served, or the node was shut down.
    #[doc(alias("SetStreamHandler", "handle"))]
    pub fn serve<H, F>(&self, protocol: impl AsRef<str>, handler: H) -> Result<(), AcceptError>
    where
        H: Fn(PeerId, Stream) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), AnyError>> + Send + 'static,
    {
        self.run_server(protocol.as_ref(), handler, false)
    }

    /// Works like [`serve`](Self::serve), but drops a handler when its stream is [cancelled](Stream::cancelled).
    ///
    /// Use it for subscriptions and long polls. Otherwise, handlers that wait for ever use up the places of later ones, and
    /// delay a shutdown. Do not use it for uploads whose sender leaves without waiting for a response.
    ///
    /// # Errors
    /// The same as `serve`.
    pub fn serve_with_cancellation<H, F>(&self, protocol: impl AsRef<str>, handler: H) -> Result<(), AcceptError>
    where
        H: Fn(PeerId, Stream) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), AnyError>> + Send + 'static,
    {
        self.run_server(protocol.as_ref(), handler, true)
    }

    fn run_server<H, F>(&self, protocol: &str, handler: H, cancels_handlers: bool) -> Result<(), AcceptError>
    where
        H: Fn(PeerId, Stream) -> F + Send + Sync + 'static,
        F: Future<Output = Outcome> + Send + 'static,
    {
        let protocol = ProtocolId::new(protocol).map_err(AcceptError::InvalidProtocol)?;
        let mut incoming = self.accept_streams(protocol.clone(), true, true)?;
        let server = Arc::new(Server { node: self.clone(), protocol, handler, cancels_handlers });
        let running = Arc::default();

        self.spawn("server", async move {
            while let Some(InboundStream { peer, stream, .. }) = incoming.next().await {
                match Permit::acquire(&running, peer) {
                    Some(permit) => {
                        let work = server.node.begin_work();
                        server.node.spawn("handler", server.clone().handle(permit, work, stream));
                    }
                    None => stream.defer_or_reset(),
                }
            }
        });
        Ok(())
    }

    /// Works like [`serve`](Self::serve), for a handler with another type of error, such as `anyhow::Error`.
    ///
    /// # Errors
    /// The same as `serve`.
    pub fn try_serve<H, F, E>(&self, protocol: impl AsRef<str>, handler: H) -> Result<(), AcceptError>
    where
        H: Fn(PeerId, Stream) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<AnyError>,
    {
        self.serve(protocol, move |peer, stream| {
            let work = handler(peer, stream);
            async move { work.await.map_err(E::into) }
        })
    }
}

/// Returns the text of an error, followed by those of its sources that it does not quote.
fn with_causes(error: &AnyError) -> String {
    let mut text = error.to_string();
    for cause in iter::successors(error.source(), |&cause| cause.source()) {
        let cause = cause.to_string();
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

struct Server<H> {
    node: Node,
    protocol: ProtocolId,
    handler: H,
    cancels_handlers: bool,
}

/// Why a shutdown no longer waits for a handler.
enum End {
    Returned(Outcome),
    CallerGone,
    /// The shutdown has cut it off.
    Stopped,
    /// It waits for the end of the shutdown itself.
    AwaitsShutdown,
}

impl<H: Fn(PeerId, Stream) -> F, F: Future<Output = Outcome>> Server<H> {
    async fn handle(self: Arc<Self>, permit: Permit, work: Work, mut stream: Stream) {
        let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        let Ok(shutdown) = self.node.join_shutdown(waker) else {
            stream.reset(codes::stream::NOT_HANDLED);
            return;
        };

        let loan = stream.lend();
        let end = {
            let mut handler = pin!((self.handler)(permit.peer, stream));
            match until_stopped(self.run(handler.as_mut(), &loan), &shutdown, work).await {
                End::AwaitsShutdown => {
                    loan.excuse();
                    drop(shutdown);
                    End::Returned(handler.await)
                }
                end => end,
            }
        };
        match &end {
            End::Returned(Err(error)) => self.report_error(permit.peer, &with_causes(error)),
            End::Stopped => self.report_cancelled(permit.peer),
            _ => {}
        }

        let Some(mut stream) = loan.end() else { return };
        match end {
            End::Returned(Ok(())) => {
                // This fails only if the handler or the peer has already ended the stream.
                let _ = stream.finish();
            }
            End::Returned(Err(_)) => stream.reset(codes::stream::HANDLER_FAILED),
            // Not the code SHUTDOWN, which means "not handled" if it overtakes the agreement on the protocol.
            End::Stopped => stream.reset(codes::stream::NO_ERROR),
            // The drop reports the input that the handler has left unread.
            End::CallerGone | End::AwaitsShutdown => {}
        }
    }

    async fn run(&self, handler: Pin<&mut F>, loan: &Loan) -> End {
        let caller_gone = async { if self.cancels_handlers { loan.cancelled().await } else { pending().await } };
        match until(caller_gone, self.node.until_shutdown_is_awaited(handler)).await {
            Some(Some(outcome)) => End::Returned(outcome),
            Some(None) => End::AwaitsShutdown,
            None => End::CallerGone,
        }
    }

    fn report_error(&self, peer: PeerId, error: &str) {
        let error: String = error.chars().take(MAX_ERROR_LEN).collect();
        septa_core::log!(INFO, "handler failed", peer = peer, protocol = self.protocol, error = error);

        let error = Escaped(&error).to_string();
        self.node.announce(&Event::HandlerFailed { peer, protocol: self.protocol.clone(), error });
    }

    fn report_cancelled(&self, peer: PeerId) {
        let report = Undelivered::new(Some(peer), Some(self.protocol.clone()), 0, UndeliveredCause::StillRunning);
        self.node.announce(&Event::Undelivered(report));
    }
}

/// Runs a handler until it ends, or until the shutdown that waits for it stops.
async fn until_stopped(run: impl Future<Output = End>, shutdown: &Participant, _work: Work) -> End {
    let mut run = pin!(run);
    poll_fn(|cx| {
        // Read first, so that the handler sees the end of its connection before it is cancelled.
        let stage = shutdown.stage();
        match run.as_mut().poll(cx) {
            // A handler that ends because the deadline has cut its connection was cut off, too.
            Poll::Ready(End::Returned(Err(_)) | End::CallerGone) if stage >= Stage::Closing => {
                Poll::Ready(End::Stopped)
            }
            Poll::Pending if stage == Stage::Stopping => Poll::Ready(End::Stopped),
            polled => polled,
        }
    })
    .await
}

/// The numbers of running handlers.
struct Running {
    shares: Shares<PeerId>,
    /// Only the peers that have a handler.
    by_peer: BTreeMap<PeerId, Share>,
}

impl Default for Running {
    fn default() -> Self {
        let shares = Shares::new(SHARED_HANDLERS).with_reserve(RESERVED_PER_PEER, MAX_HANDLERS);
        Self { shares, by_peer: BTreeMap::new() }
    }
}

/// Counts one handler as running until it is dropped.
struct Permit {
    running: Arc<Mutex<Running>>,
    peer: PeerId,
}

impl Permit {
    fn acquire(running: &Arc<Mutex<Running>>, peer: PeerId) -> Option<Self> {
        let Running { shares, by_peer } = &mut *running.lock().unwrap_or_else(PoisonError::into_inner);
        if !shares.has_room(by_peer.get(&peer).unwrap_or(&Share::default())) {
            return None;
        }

        shares.charge(by_peer.entry(peer).or_default(), 1);
        Some(Self { running: running.clone(), peer })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Running { shares, by_peer } = &mut *self.running.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(share) = by_peer.get_mut(&self.peer) else { return };
        shares.refund(share, 1);
        if share.held() == 0 {
            by_peer.remove(&self.peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use septa_core::Identity;

    use super::*;

    fn take_all(running: &Arc<Mutex<Running>>, peer: usize) -> Vec<Permit> {
        let mut seed = [0; 32];
        seed[..size_of::<usize>()].copy_from_slice(&peer.to_le_bytes());
        let peer = Identity::from_ed25519_seed(seed).peer_id();
        std::iter::from_fn(|| Permit::acquire(running, peer)).collect()
    }

    #[test]
    fn a_greedy_peer_leaves_the_others_their_reserve() {
        let running = Arc::default();
        let greedy = take_all(&running, 0);
        assert_eq!(greedy.len(), SHARED_HANDLERS);

        let others: Vec<_> = (1..=1024).map(|peer| take_all(&running, peer)).collect();
        assert!(others.iter().all(|permits| permits.len() == RESERVED_PER_PEER));
        assert!(take_all(&running, 1025).is_empty());

        drop(greedy);
        drop(others);
        let running = running.lock().unwrap();
        assert_eq!(running.shares.used(), 0);
        assert!(running.by_peer.is_empty());
    }
}
