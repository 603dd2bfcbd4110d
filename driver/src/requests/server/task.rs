//! The tasks that accept streams, read requests and write answers.

use std::{future::poll_fn, sync::Arc, task::Poll};

use septa_core::{
    ConnectionId,
    channel::rpc::answering::{Ending, Offer, Permit, Step},
    connection::codes,
};

use super::{
    super::setup::{LINGER, ROUNDS},
    Answerer,
    stream::SharedStream,
};
use crate::{
    connection::{Stream, linger},
    node::InboundStream,
    time::{after, within},
};

/// Accepts the streams that peers open, until this end is closed or the node shuts down.
pub(in super::super) async fn accept(answerer: &Arc<Answerer>) {
    while let Some(offer) = poll_fn(|cx| answerer.poll_offer(cx)).await {
        match offer {
            Offer::Granted(permit, inbound) => start(answerer, permit, inbound),
            Offer::Parked => {}
            Offer::Refused(mut inbound) => inbound.stream.reset(codes::stream::RESOURCE_LIMIT),
        }
    }
}

fn start(answerer: &Arc<Answerer>, permit: Permit, inbound: InboundStream) {
    let InboundStream { connection, mut stream, .. } = inbound;
    let Some(shared) = answerer.admit(permit, connection) else { return };
    stream.set_priority(answerer.setup.options.priority);
    let task = StreamTask { answerer: answerer.clone(), shared, connection };
    answerer.setup.node.spawn("requests from a peer", task.run(stream));
}

/// Reads requests and writes answers until the stream ends.
///
/// Dropping it, even before it has run, ends the stream for every waiting caller.
struct StreamTask {
    answerer: Arc<Answerer>,
    shared: Arc<SharedStream>,
    connection: ConnectionId,
}

impl Drop for StreamTask {
    fn drop(&mut self) {
        self.shared.end(&self.answerer, Ending::Lost);
        self.answerer.remove(&self.shared.key);
    }
}

impl StreamTask {
    async fn run(self, mut stream: Stream) {
        let Self { answerer, shared, connection } = &self;
        let ending = carry(answerer, shared, &stream).await;
        shared.end(answerer, ending);
        match ending {
            Ending::Finished | Ending::Closed => {
                let runtime = &**answerer.setup.node.runtime();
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
                let max_len = answerer.setup.options.config.max_message_len;
                answerer.refusals.tell(
                    &answerer.setup.node,
                    (shared.key.peer(), *connection),
                    &answerer.setup.protocol,
                    max_len,
                );
            }
            Ending::Lost => {}
        }
    }
}

async fn carry(answerer: &Answerer, shared: &SharedStream, stream: &Stream) -> Ending {
    let runtime = answerer.setup.node.runtime();
    let mut timer = runtime.timer();
    let mut deadline = None;
    poll_fn(|cx| {
        for _ in 0..ROUNDS {
            let (step, due) =
                shared.with(answerer, |state| (state.step(cx, stream, &**runtime), state.requests.poll_timeout()));
            let read = match step {
                Step::End(ending) => return Poll::Ready(ending),
                Step::Read => stream.poll_read_chunk(cx),
                Step::Wait if stream.poll_lost(cx).is_ready() => return Poll::Ready(Ending::Lost),
                Step::Wait => Poll::Pending,
            };
            match read {
                Poll::Ready(Ok(Some(mut chunk))) => {
                    shared.with(answerer, |state| state.requests.handle_chunk(&mut chunk))
                }
                Poll::Ready(Ok(None)) => shared.with(answerer, |state| state.requests.handle_eof()),
                Poll::Ready(Err(_)) => return Poll::Ready(Ending::Lost),
                Poll::Pending => {
                    if due != std::mem::replace(&mut deadline, due) {
                        timer.reset(due);
                    }
                    if timer.poll_expired(cx).is_pending() {
                        return Poll::Pending;
                    }
                    shared.with(answerer, |state| state.requests.handle_timeout(runtime.now()));
                }
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}
