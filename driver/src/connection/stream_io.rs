//! A stream as `AsyncRead` and `AsyncWrite`.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use futures_io::{AsyncRead, AsyncWrite};
use septa_core::connection::{Priority, ReadError, WriteError};

use super::{stream::Stream, writing::LARGE_WRITE};

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, out: &mut [u8]) -> Poll<io::Result<usize>> {
        if out.is_empty() {
            return Poll::Ready(Ok(0));
        }
        self.budgeted(cx, |cx| self.poll_read_slice(cx, out)).map_err(read_error)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        if data.is_empty() {
            return Poll::Ready(Ok(0));
        }

        self.budgeted(cx, |cx| {
            let written = match self.priority {
                _ if data.len() < LARGE_WRITE => return self.poll_write_slice(cx, data).map_err(write_error),
                Priority::Normal => self.shared.poll_send_in_turn(self.id, cx, data),
                // Turns are of equal length, so other shares need the scheduler of the core.
                Priority::Low | Priority::High => self.shared.poll_send(self.id, cx, data),
            };
            written.map_err(|error| write_error(*error))
        })
    }

    /// Sends the connection's pending output on the caller's thread, as far as the socket accepts it. The rest is sent
    /// later; this does not wait for it.
    fn poll_flush(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.shared.flush();
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.finish() {
            Ok(()) | Err(WriteError::Finished) => Poll::Ready(Ok(())),
            Err(error) => Poll::Ready(Err(write_error(error))),
        }
    }
}

fn read_error(error: ReadError) -> io::Error {
    let kind = match &error {
        ReadError::Reset(_) | ReadError::ResourceLimit => io::ErrorKind::ConnectionReset,
        ReadError::Refused(_) => io::ErrorKind::ConnectionRefused,
        ReadError::ConnectionLost(_) => io::ErrorKind::ConnectionAborted,
        _ => io::ErrorKind::NotConnected,
    };
    io::Error::new(kind, error)
}

fn write_error(error: WriteError) -> io::Error {
    let kind = match &error {
        WriteError::Reset(_) | WriteError::ResourceLimit => io::ErrorKind::ConnectionReset,
        WriteError::Refused(_) => io::ErrorKind::ConnectionRefused,
        WriteError::ConnectionLost(_) => io::ErrorKind::ConnectionAborted,
        WriteError::Finished => io::ErrorKind::BrokenPipe,
        _ => io::ErrorKind::NotConnected,
    };
    io::Error::new(kind, error)
}
