//! A relay's copying between the two streams of a circuit.
//!
//! It has no queue: a direction reads its next chunk only when the other stream has taken the last one.

use std::{future::poll_fn, pin::pin, task::Poll};

use septa_core::{Instant, connection::codes::stream::NO_ERROR};
use septa_nat::relay::Budget;

use crate::{connection::Stream, runtime::Runtime, tasks::yield_now, time::within};

/// Chunks that one direction copies before other tasks get their turn.
const CHUNKS_PER_TURN: usize = 64;

/// Copies until both directions have ended, or a limit is reached. Unless both have finished, both streams are reset.
pub(super) async fn splice(runtime: &dyn Runtime, [source, target]: [Stream; 2], budget: Budget, deadline: Instant) {
    let (mut there, mut back) = (pin!(copy(&source, &target, budget)), pin!(copy(&target, &source, budget)));
    let (mut went, mut came) = (None, None);
    let both = poll_fn(|cx| {
        for (outcome, direction) in [(&mut went, there.as_mut()), (&mut came, back.as_mut())] {
            if outcome.is_none()
                && let Poll::Ready(has_finished) = direction.poll(cx)
            {
                *outcome = Some(has_finished);
            }
        }
        went.zip(came).map_or(Poll::Pending, Poll::Ready)
    });
    if within(runtime, deadline, both).await != Some((true, true)) {
        source.cut_off(NO_ERROR);
        target.cut_off(NO_ERROR);
    }
}

/// Copies one direction. True if it has finished.
async fn copy(from: &Stream, to: &Stream, mut budget: Budget) -> bool {
    let has_finished = 'copying: loop {
        for _ in 0..CHUNKS_PER_TURN {
            // After the end of its own direction, only writing shows that a stream is lost.
            let read = poll_fn(|cx| match from.poll_read_chunk(cx) {
                Poll::Pending => to.poll_lost(cx).map(|_| None),
                Poll::Ready(read) => Poll::Ready(Some(read)),
            });
            let mut chunk = match read.await {
                Some(Ok(Some(chunk))) => chunk,
                Some(end) => break 'copying end.is_ok(),
                None => return false,
            };
            let (len, allowed) = (chunk.len(), budget.take(chunk.len()));
            chunk.truncate(allowed);
            while !chunk.is_empty() {
                // The other direction goes on, because it may still have the last bytes of the lost stream.
                if poll_fn(|cx| to.poll_write_chunk(cx, &mut chunk)).await.is_err() {
                    return false;
                }
            }
            if allowed < len {
                break 'copying false;
            }
        }
        yield_now().await;
    };
    // A reset would discard the bytes that have not left yet.
    let is_flushed = poll_fn(|cx| to.poll_flushed(cx)).await.is_ok();
    if has_finished && is_flushed {
        return to.finish_writing().is_ok();
    }
    to.cut_off(NO_ERROR);
    from.cut_off(NO_ERROR);
    false
}
