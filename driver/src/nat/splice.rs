//! Runs a relay's [`Splice`] on two streams.

use std::{
    future::poll_fn,
    task::{Context, Poll},
};

use bytes::Bytes;
use septa_core::{Instant, connection::codes::stream::NO_ERROR, machine::Failure};
use septa_nat::relay::{Budget, Ends, Splice, Turn};

use crate::{connection::Stream, runtime::Runtime, time::within};

pub(super) async fn splice(runtime: &dyn Runtime, streams: [Stream; 2], budget: Budget, deadline: Instant) {
    let mut splice = Splice::new(budget, deadline);
    let mut drive = |cx: &mut Context<'_>, now| match splice.drive(now, &mut Streams(&streams, cx)) {
        Turn::Waiting => Poll::Pending,
        Turn::Yielded => {
            cx.waker().wake_by_ref();
            Poll::Pending
        }
        Turn::Ended => Poll::Ready(()),
    };
    if within(runtime, deadline, poll_fn(|cx| drive(cx, runtime.now()))).await.is_none() {
        poll_fn(|cx| drive(cx, deadline)).await;
    }
}

struct Streams<'a, 'b>(&'a [Stream; 2], &'a mut Context<'b>);

impl Ends for Streams<'_, '_> {
    fn poll_read(&mut self, end: usize) -> Poll<Result<Bytes, Failure>> {
        self.0[end].poll_read_chunk(self.1).map(|read| read?.ok_or(Failure::Closed))
    }

    fn poll_write(&mut self, end: usize, chunk: &mut Bytes) -> Poll<Result<(), Failure>> {
        self.0[end].poll_write_chunk(self.1, chunk).map(|written| written.map(drop).map_err(Failure::from))
    }

    fn poll_flushed(&mut self, end: usize) -> Poll<Result<(), Failure>> {
        self.0[end].poll_flushed(self.1).map_err(Failure::from)
    }

    fn is_lost(&mut self, end: usize) -> bool {
        self.0[end].poll_lost(self.1).is_ready()
    }

    fn finish(&mut self, end: usize) -> bool {
        self.0[end].finish_writing().is_ok()
    }

    fn reset(&mut self) {
        for stream in self.0 {
            stream.cut_off(NO_ERROR);
        }
    }
}
