//! The task of one multiplexed stream to a peer.

use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Context, Poll},
};

use septa_core::{
    ConnectionId,
    connection::{ReadError, RefuseReason, codes},
};

use super::{
    super::setup::{LINGER, ROUNDS},
    Asking, OutboundRequests,
    links::{Begun, LinkEnd},
};
use crate::{
    connection::{Connection, Stream, linger},
    time::after,
};

/// Opens the stream and carries requests and responses until it ends.
///
/// Dropping it, even before it has run, fails the stream's requests as lost.
pub(super) struct LinkTask {
    outbound: Arc<OutboundRequests>,
    asking: Arc<Asking>,
    key: u64,
    except: Option<ConnectionId>,
}

impl Drop for LinkTask {
    fn drop(&mut self) {
        self.end(LinkEnd::Lost);
    }
}

impl LinkTask {
    pub(super) fn new(outbound: &Arc<OutboundRequests>, asking: &Arc<Asking>, begun: &Begun) -> Self {
        Self { outbound: outbound.clone(), asking: asking.clone(), key: begun.key, except: begun.except }
    }

    pub(super) async fn run(self) {
        let Some((connection, mut stream)) = self.open().await else { return };
        let end = self.carry(&connection, &stream).await;
        self.end(end);
        match end {
            LinkEnd::Done => {
                let _ = stream.finish();
                let runtime = &**self.outbound.setup.node.runtime();
                linger(&stream, runtime, after(runtime, LINGER), true).await;
            }
            LinkEnd::Violation => stream.reset(codes::stream::PROTOCOL_VIOLATION),
            // Dropping the stream makes the peer cancel the requests that it has received.
            LinkEnd::Unsupported | LinkEnd::Lost => {}
        }
    }

    /// Opens the stream. `None` if no caller needs it any more.
    async fn open(&self) -> Option<(Connection, Stream)> {
        let Self { outbound, asking, key, except } = self;
        let mut except = *except;
        loop {
            let Some(connection) = self.while_wanted(outbound.setup.node.established(asking.peer, except)).await?
            else {
                // The node has shut down. The task that accepts streams closes the answering side.
                outbound.close();
                return None;
            };
            except = connection.id();
            let protocols = std::slice::from_ref(&outbound.setup.protocol);
            if let Ok(mut stream) = self.while_wanted(connection.open_stream(protocols)).await? {
                stream.set_priority(outbound.setup.options.priority);
                asking.with(outbound.setup.now(), |state| state.links.opened(*key, connection.clone()));
                return Some((connection, stream));
            }
        }
    }

    async fn while_wanted<F: Future>(&self, future: F) -> Option<F::Output> {
        let mut future = pin!(future);
        poll_fn(|cx| {
            let is_wanted = self.asking.with(self.outbound.setup.now(), |state| {
                state.links.wait(self.key, cx);
                !state.closed && state.waiting.len() > 0
            });
            if is_wanted { future.as_mut().poll(cx).map(Some) } else { Poll::Ready(None) }
        })
        .await
    }

    async fn carry(&self, connection: &Connection, stream: &Stream) -> LinkEnd {
        // Polled only to wake this task when the connection is being replaced.
        let mut over = pin!(connection.closed());
        let mut is_over = false;
        poll_fn(|cx| {
            is_over = is_over || over.as_mut().poll(cx).is_ready();
            let transmitted = self.asking.with(self.outbound.setup.now(), |state| {
                (!state.closed).then(|| state.links.transmit(self.key, cx, stream))
            });
            let Some(transmitted) = transmitted else { return Poll::Ready(LinkEnd::Lost) };
            match transmitted {
                // After a failed write, earlier responses can still be read. The read after them reports how the stream
                // ended.
                Poll::Pending | Poll::Ready(LinkEnd::Lost) => self.receive(cx, stream),
                Poll::Ready(end) => Poll::Ready(end),
            }
        })
        .await
    }

    /// Reads the data that has arrived.
    fn receive(&self, cx: &mut Context<'_>, stream: &Stream) -> Poll<LinkEnd> {
        for _ in 0..ROUNDS {
            match stream.poll_read_chunk(cx) {
                Poll::Ready(Ok(Some(chunk))) => {
                    self.asking.with(self.outbound.setup.now(), |state| state.links.received(self.key, chunk));
                }
                Poll::Ready(Err(ReadError::Refused(RefuseReason::Unsupported))) => {
                    return Poll::Ready(LinkEnd::Unsupported);
                }
                Poll::Ready(_) => return Poll::Ready(LinkEnd::Lost),
                Poll::Pending => return Poll::Pending,
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Ends the stream. The first call decides how.
    fn end(&self, end: LinkEnd) {
        self.asking.with(self.outbound.setup.now(), |state| state.links.end(self.key, end));
        self.outbound.retire(&self.asking);
    }
}
