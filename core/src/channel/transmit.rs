//! Writes the output of a queue to its stream.

use core::task::{Poll, ready};

use bytes::Bytes;

use super::Outbox;
use crate::{
    machine::{Failure, Transport},
    stream_id::StreamId,
};

/// A queue of bytes for one stream.
pub(crate) trait Source {
    fn peek_shared(&self) -> Option<Bytes>;
    fn peek_transmit(&self) -> &[u8];
    fn transmitted(&mut self, len: usize);

    /// Writes as much as the stream accepts. Ready once nothing is left.
    fn write_to(&mut self, transport: &mut dyn Transport, stream: StreamId) -> Poll<Result<(), Failure>> {
        self.write_up_to(transport, stream, usize::MAX)
    }

    /// Works like [`write_to`](Self::write_to), for at most `limit` bytes.
    fn write_up_to(
        &mut self,
        transport: &mut dyn Transport,
        stream: StreamId,
        mut limit: usize,
    ) -> Poll<Result<(), Failure>> {
        while limit > 0 && !self.peek_transmit().is_empty() {
            let len = self.peek_transmit().len().min(limit);
            let written = match self.peek_shared() {
                Some(mut chunk) => {
                    chunk.truncate(len);
                    ready!(transport.poll_write(stream, &mut chunk))?;
                    len.saturating_sub(chunk.len())
                }
                None => {
                    ready!(transport.poll_write_slice(stream, self.peek_transmit().get(..len).unwrap_or_default()))?
                }
            };
            self.transmitted(written);
            limit = limit.saturating_sub(written);
        }
        Poll::Ready(Ok(()))
    }
}

/// Implements [`Source`] by the methods of the same names.
macro_rules! sources {
    ($($queue:ty)*) => {
        $(impl $crate::channel::transmit::Source for $queue {
            fn peek_shared(&self) -> Option<bytes::Bytes> {
                <$queue>::peek_shared(self)
            }

            fn peek_transmit(&self) -> &[u8] {
                <$queue>::peek_transmit(self)
            }

            fn transmitted(&mut self, len: usize) {
                <$queue>::transmitted(self, len);
            }
        })*
    };
}

pub(crate) use sources;

sources! { Outbox }
