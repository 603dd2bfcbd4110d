//! A stream of tokio as the carrier of a connection.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use septa_driver::Pipe;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Wraps a stream with tokio's I/O traits, for [`dial_with`](septa_driver::NodeBuilder::dial_with) or
/// [`adopt`](septa_driver::Node::adopt). It must be reliable and ordered, and it can buffer.
pub fn pipe(stream: impl AsyncRead + AsyncWrite + Send + 'static) -> Pipe {
    Pipe::new(Compat(Box::pin(stream)))
}

struct Compat<S>(Pin<Box<S>>);

impl<S: AsyncRead> futures_io::AsyncRead for Compat<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buffer = ReadBuf::new(buffer);
        ready!(self.0.as_mut().poll_read(cx, &mut buffer))?;
        Poll::Ready(Ok(buffer.filled().len()))
    }
}

impl<S: AsyncWrite> futures_io::AsyncWrite for Compat<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.0.as_mut().poll_write(cx, data)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.as_mut().poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.as_mut().poll_shutdown(cx)
    }
}
