//! Byte streams that the application supplies in place of sockets.

use std::{
    fmt, io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

use futures_io::{AsyncRead, AsyncWrite};
use septa_core::{Multiaddr, connection::Congestion};

use crate::{
    runtime::{BoxFuture, SocketReader, SocketWriter},
    waiters::set_waker,
};

/// A byte stream of your own that carries one connection, such as a Unix socket or a stream through a proxy.
///
/// Return it from [`dial_with`](crate::NodeBuilder::dial_with), or pass it to [`adopt`](crate::Node::adopt). The node
/// encrypts and authenticates as over TCP. For a stream of tokio, use `septa::pipe`.
#[doc(alias = "Transport")]
pub struct Pipe(Pin<Box<dyn Duplex>>);

trait Duplex: AsyncRead + AsyncWrite + Send {}

impl<S: AsyncRead + AsyncWrite + Send> Duplex for S {}

impl Pipe {
    /// Wraps a stream with the traits of futures-io. It must be reliable and ordered, and it can buffer.
    pub fn new(stream: impl AsyncRead + AsyncWrite + Send + 'static) -> Self {
        Self(Box::pin(stream))
    }

    pub(crate) fn split(self) -> (Box<dyn SocketReader>, Box<dyn SocketWriter>) {
        let shared = Arc::new(Mutex::new(Shared { pipe: self, task: None }));
        (Box::new(Half(shared.clone())), Box::new(Half(shared)))
    }
}

impl fmt::Debug for Pipe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pipe").finish_non_exhaustive()
    }
}

/// The application's closure that makes every outbound connection.
pub(crate) type Dialer = Arc<dyn Fn(Multiaddr) -> BoxFuture<'static, io::Result<Pipe>> + Send + Sync>;

struct Shared {
    pipe: Pipe,
    /// The waker of the connection's task, which is the only reader.
    task: Option<Waker>,
}

/// One direction of a pipe.
struct Half(Arc<Mutex<Shared>>);

impl Half {
    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Polls the output with the waker of the connection's task.
    ///
    /// A handle that flushes has no waker. A layered stream can read while it writes, and would then replace the waker
    /// of the pending read.
    fn poll_output<T>(
        &self,
        cx: &Context<'_>,
        poll: impl FnOnce(Pin<&mut dyn Duplex>, &mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let Shared { pipe, task } = &mut *self.lock();
        poll(pipe.0.as_mut(), &mut Context::from_waker(task.as_ref().unwrap_or(cx.waker())))
    }
}

impl SocketReader for Half {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut shared = self.lock();
        set_waker(&mut shared.task, cx.waker());
        shared.pipe.0.as_mut().poll_read(cx, buffer)
    }
}

impl SocketWriter for Half {
    fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_output(cx, |stream, cx| stream.poll_write(cx, data))
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_output(cx, |stream, cx| stream.poll_flush(cx))
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_output(cx, |stream, cx| stream.poll_close(cx))
    }

    /// The application has set the options of its stream.
    fn set_congestion(&mut self, _: Congestion) -> io::Result<()> {
        Ok(())
    }
}
