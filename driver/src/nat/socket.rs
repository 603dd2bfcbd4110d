//! A circuit as a socket, over which an ordinary connection runs.

use std::{
    io,
    sync::Arc,
    task::{Context, Poll},
};

use septa_core::{
    connection::{ReadError, WriteError},
    node::Circuit,
};

use crate::{
    connection::{Stream, Wire},
    runtime::{SocketReader, SocketWriter},
};

/// Wraps a stream of the connection to a relay. The socket has the addresses of that connection.
pub(super) fn socket(stream: Stream) -> Wire {
    let ends = stream.ends();
    let stream = Arc::new(stream);
    let reader = Box::new(Half(stream.clone()));
    let writer = Box::new(Half(stream));
    Wire::Stream { reader, writer, ends }
}

struct Half(Arc<Stream>);

impl SocketReader for Half {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.0.poll_read_slice(cx, buffer).map_err(|error| cut(matches!(error, ReadError::ConnectionLost(_))))
    }
}

impl SocketWriter for Half {
    /// The connection to the relay already has the algorithm.
    fn set_congestion(&mut self, _: septa_core::connection::Congestion) -> io::Result<()> {
        Ok(())
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.0.poll_write_slice(cx, data).map_err(|error| cut(matches!(error, WriteError::ConnectionLost(_))))
    }

    fn poll_shutdown(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.0.finish_writing().map_err(|error| cut(matches!(error, WriteError::ConnectionLost(_)))))
    }
}

fn cut(is_relay_lost: bool) -> io::Error {
    io::Error::other(Circuit::cause_of_failure(is_relay_lost))
}
