//! One request on a stream of its own.

use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId,
    channel::{
        Payload, message,
        rpc::exchange::{Error, Requester},
    },
    connection::{ReadError, RefuseReason, codes},
};

use super::{
    super::{
        RequestError, RequestOptions,
        error::{Refusal, Violation},
        setup::ROUNDS,
        transmit::write,
    },
    Asking, Gone, OutboundRequests,
};
use crate::{
    connection::Stream,
    time::Watch,
    waiters::{Waiters, Woken},
};

/// The active requests to one peer.
pub(super) struct Exchanges {
    under_way: usize,
    max: usize,
    /// The tasks of their callers, woken when this end is closed.
    waiters: Waiters,
}

impl Exchanges {
    /// Sets the limit to what a peer with the same options accepts: it would refuse further requests.
    pub(super) fn new(options: &RequestOptions) -> Self {
        let taken = options.config.max_answering.saturating_add(options.max_waiting_streams);
        Self { under_way: 0, max: options.config.max_pending.min(taken), waiters: Waiters::default() }
    }

    pub(super) fn has_room(&self) -> bool {
        self.under_way < self.max
    }

    pub(super) fn under_way(&self) -> usize {
        self.under_way
    }

    pub(super) fn close(&mut self, woken: &mut Woken) {
        self.waiters.wake_into(woken);
    }
}

/// A caller: first in the queue, then active.
struct Turn<'a> {
    outbound: &'a Arc<OutboundRequests>,
    asking: Arc<Asking>,
    place: Option<u64>,
    is_under_way: bool,
    key: Option<u64>,
}

pub(super) async fn request(
    outbound: &Arc<OutboundRequests>,
    peer: PeerId,
    body: Payload<'_>,
    deadline: Instant,
) -> Result<Bytes, RequestError> {
    let mut watch = Watch::new(&**outbound.setup.node.runtime());
    let mut is_connected = false;
    loop {
        let mut turn = Turn { outbound, asking: outbound.asking(peer)?, place: None, is_under_way: false, key: None };
        let asked = async {
            let exchange = pin!(exchange(outbound, peer, body, deadline, &mut is_connected));
            turn.run(exchange).await
        };
        match watch.within(deadline, asked).await {
            Some(Ok(result)) => return result,
            Some(Err(Gone)) => {}
            None if is_connected || outbound.setup.node.connection(&peer).is_some() => {
                return Err(RequestError::TimedOut { peer });
            }
            None => return Err(RequestError::NotConnected { peer }),
        }
    }
}

impl Turn<'_> {
    /// Runs `exchange` once its turn comes, until this end is closed.
    async fn run(
        &mut self,
        mut exchange: std::pin::Pin<&mut impl Future<Output = Result<Bytes, RequestError>>>,
    ) -> Result<Result<Bytes, RequestError>, Gone> {
        poll_fn(|cx| match self.poll_turn(cx) {
            Poll::Ready(Ok(Ok(()))) => exchange.as_mut().poll(cx).map(Ok),
            Poll::Ready(Ok(Err(error))) => Poll::Ready(Ok(Err(error))),
            Poll::Ready(Err(Gone)) => Poll::Ready(Err(Gone)),
            Poll::Pending => Poll::Pending,
        })
        .await
    }

    /// Ready once the request may start, or with the reason why it cannot.
    fn poll_turn(&mut self, cx: &Context<'_>) -> Poll<Result<Result<(), RequestError>, Gone>> {
        let Self { outbound, asking, place, is_under_way, key } = self;
        asking.with(outbound.setup.now(), |state| {
            if state.gone {
                return Poll::Ready(Err(Gone));
            }
            if state.closed {
                return Poll::Ready(Ok(Err(outbound.closed_error())));
            }
            if !*is_under_way && state.exchanges.has_room() && state.waiting.is_first(*place) {
                state.waiting.leave(place);
                state.exchanges.under_way += 1;
                *is_under_way = true;
            }
            if *is_under_way {
                state.exchanges.waiters.wait(key, cx.waker());
                return Poll::Ready(Ok(Ok(())));
            }
            match state.waiting.wait(place, cx.waker()) {
                Ok(()) => Poll::Pending,
                Err(_) => Poll::Ready(Ok(Err(RequestError::TooManyWaiting { peer: asking.peer }))),
            }
        })
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let is_over = self.asking.with(self.outbound.setup.now(), |state| {
            state.waiting.leave(&mut self.place);
            state.exchanges.waiters.forget(self.key);
            state.exchanges.under_way -= usize::from(self.is_under_way);
            state.is_over()
        });
        if is_over {
            self.outbound.retire(&self.asking);
        }
    }
}

async fn exchange(
    outbound: &Arc<OutboundRequests>,
    peer: PeerId,
    body: Payload<'_>,
    deadline: Instant,
    is_connected: &mut bool,
) -> Result<Bytes, RequestError> {
    let mut except = None;
    let mut stream = loop {
        let established = outbound.setup.node.established(peer, except).await;
        let connection = established.ok_or_else(|| outbound.closed_error())?;
        *is_connected = true;
        match connection.open_stream(std::slice::from_ref(&outbound.setup.protocol)).await {
            Ok(stream) => break stream,
            Err(_) => (except, *is_connected) = (connection.id(), false),
        }
    };
    stream.set_priority(outbound.setup.options.priority);
    let now = outbound.setup.now();
    let left = deadline.saturating_duration_since(now);
    let mut requester = Requester::new(&outbound.setup.options.config, now, body, left)
        .map_err(|error| RequestError::TooLong { peer, error })?;
    if !outbound.setup.has_length_prefix {
        requester = requester.without_length_prefix();
    }
    let (mut is_finished, mut has_begun) = (false, false);
    let unanswered = Unanswered(&stream);
    let response = poll_fn(|cx| {
        // Errors also show when reading, after any data that arrived earlier.
        if write(cx, &stream, &mut requester).is_ready() && !std::mem::replace(&mut is_finished, true) {
            let _ = stream.finish_writing();
        }
        receive(cx, &stream, &mut requester, peer, &mut has_begun)
    })
    .await;
    std::mem::forget(unanswered);
    match &response {
        // If the peer has already finished its half, this read completes the stream, so that dropping it sends no
        // reset.
        Ok(_) => {
            let _ = poll_fn(|cx| Poll::Ready(stream.poll_read_chunk(cx))).await;
        }
        Err(RequestError::Violation { .. }) => stream.reset(codes::stream::PROTOCOL_VIOLATION),
        Err(_) => {}
    }
    response
}

/// Resets the stream when the future of a request is dropped before its response.
///
/// Merely dropping a finished stream would leave it waiting for the response, and the peer would go on working on it.
struct Unanswered<'a>(&'a Stream);

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        self.0.cut_off(codes::stream::NO_ERROR);
    }
}

/// Reads what has arrived, until the response is complete.
fn receive(
    cx: &mut Context<'_>,
    stream: &Stream,
    requester: &mut Requester,
    peer: PeerId,
    has_begun: &mut bool,
) -> Poll<Result<Bytes, RequestError>> {
    for _ in 0..ROUNDS {
        match stream.poll_read_chunk(cx) {
            Poll::Ready(Ok(Some(mut chunk))) => {
                *has_begun = true;
                requester.handle_chunk(&mut chunk);
            }
            Poll::Ready(Ok(None)) => requester.handle_eof(),
            // A peer that has begun to answer did not refuse.
            Poll::Ready(Err(_)) if *has_begun => return Poll::Ready(Err(RequestError::Lost { peer })),
            Poll::Ready(Err(error)) => return Poll::Ready(Err(read_error(peer, &error))),
            Poll::Pending => return Poll::Pending,
        }
        if let Some(response) = requester.poll_answer() {
            return Poll::Ready(response.map_err(|error| response_error(peer, error)));
        }
    }
    cx.waker().wake_by_ref();
    Poll::Pending
}

fn read_error(peer: PeerId, error: &ReadError) -> RequestError {
    match error {
        ReadError::Refused(RefuseReason::Unsupported) => RequestError::Unsupported { peer },
        ReadError::Refused(RefuseReason::Reset(code)) | ReadError::Reset(code) => {
            RequestError::Refused { peer, why: Refusal::Reset(*code) }
        }
        _ => RequestError::Lost { peer },
    }
}

fn response_error(peer: PeerId, error: Error) -> RequestError {
    match error {
        Error::TimedOut => RequestError::TimedOut { peer },
        Error::Lost | Error::NoMessage | Error::Message(message::Error::UnexpectedEof) => RequestError::Lost { peer },
        error => RequestError::Violation { peer, error: Violation::Exchange(error) },
    }
}
