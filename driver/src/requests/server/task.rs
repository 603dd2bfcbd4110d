//! The tasks that accept streams, read requests and write responses.

use std::{future::poll_fn, sync::Arc, task::Poll};

use septa_core::{
    ConnectionId,
    channel::rpc::answering::{Ending, Offer, Permit, Step},
    connection::codes,
};

use super::{
    super::setup::{LINGER, ROUNDS},
    InboundRequests,
    stream::SharedStream,
};
use crate::{
    connection::{Stream, linger},
    node::InboundStream,
    time::{after, within},
};

/// Accepts the streams that peers open, until this end is closed or the node shuts down.
pub(in super::super) async fn accept(inbound: &Arc<InboundRequests>) {
    while let Some(offer) = poll_fn(|cx| inbound.poll_offer(cx)).await {
        match offer {
            Offer::Granted(permit, offered) => start(inbound, permit, offered),
            Offer::Parked => {}
            Offer::Refused(mut offered) => offered.stream.reset(codes::stream::RESOURCE_LIMIT),
        }
    }
}

fn start(inbound: &Arc<InboundRequests>, permit: Permit, offered: InboundStream) {
    let InboundStream { connection, mut stream, .. } = offered;
    let Some(shared) = inbound.admit(permit, connection) else { return };
    stream.set_priority(inbound.setup.options.priority);
    let task = StreamTask { inbound: inbound.clone(), shared, connection };
    inbound.setup.node.spawn("requests from a peer", task.run(stream));
}

/// Reads requests and writes responses until the stream ends.
///
/// Dropping it, even before it has run, ends the stream for every waiting caller.
struct StreamTask {
    inbound: Arc<InboundRequests>,
    shared: Arc<SharedStream>,
    connection: ConnectionId,
}

impl Drop for StreamTask {
    fn drop(&mut self) {
        self.shared.end(&self.inbound, Ending::Lost);
        self.inbound.remove(&self.shared.key);
    }
}

impl StreamTask {
    async fn run(self, mut stream: Stream) {
        let Self { inbound, shared, connection } = &self;
        let ending = carry(inbound, shared, &stream).await;
        shared.end(inbound, ending);
        match ending {
            Ending::Finished | Ending::Closed => {
                let runtime = &**inbound.setup.node.runtime();
                let deadline = after(runtime, LINGER);
                let flushed = within(runtime, deadline, poll_fn(|cx| shared.flush(cx, &stream))).await;
                if flushed == Some(true) && stream.finish().is_ok() {
                    linger(&stream, runtime, deadline, true).await;
                }
            }
            Ending::Refused => stream.reset(codes::stream::NO_ERROR),
            Ending::Violation => stream.reset(codes::stream::PROTOCOL_VIOLATION),
            Ending::TooLong => {
                stream.reset(codes::stream::PROTOCOL_VIOLATION);
                let max_len = inbound.setup.options.config.max_message_len;
                inbound.refusals.tell(
                    &inbound.setup.node,
                    (shared.key.peer(), *connection),
                    &inbound.setup.protocol,
                    max_len,
                );
            }
            Ending::Lost => {}
        }
    }
}

async fn carry(inbound: &InboundRequests, shared: &SharedStream, stream: &Stream) -> Ending {
    let runtime = inbound.setup.node.runtime();
    let mut timer = runtime.timer();
    let mut deadline = None;
    poll_fn(|cx| {
        for _ in 0..ROUNDS {
            let (step, due) =
                shared.with(inbound, |state| (state.step(cx, stream, &**runtime), state.requests.poll_timeout()));
            let read = match step {
                Step::End(ending) => return Poll::Ready(ending),
                Step::Read => stream.poll_read_chunk(cx),
                Step::Wait if stream.poll_lost(cx).is_ready() => return Poll::Ready(Ending::Lost),
                Step::Wait => Poll::Pending,
            };
            match read {
                Poll::Ready(Ok(Some(mut chunk))) => {
                    shared.with(inbound, |state| state.requests.handle_chunk(&mut chunk))
                }
                Poll::Ready(Ok(None)) => shared.with(inbound, |state| state.requests.handle_eof()),
                Poll::Ready(Err(_)) => return Poll::Ready(Ending::Lost),
                Poll::Pending => {
                    if due != std::mem::replace(&mut deadline, due) {
                        timer.reset(due);
                    }
                    if timer.poll_expired(cx).is_pending() {
                        return Poll::Pending;
                    }
                    shared.with(inbound, |state| state.requests.handle_timeout(runtime.now()));
                }
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}
