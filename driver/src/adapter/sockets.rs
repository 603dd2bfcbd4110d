//! Sockets and listeners for runtimes whose TCP streams implement the traits of `futures-io`.

use std::{
    fmt, io,
    net::{Shutdown, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use futures_io::{AsyncRead, AsyncWrite};
use septa_core::connection::Congestion;
use socket2::SockRef;

use super::UnsentLimit;
use crate::runtime::{Acceptor, BoxFuture, Socket, SocketReader, SocketWriter, congestion_unsupported};

/// Wraps a TCP stream in a [`Socket`]. The stream closes when both halves are dropped.
///
/// `addrs` holds the local and the remote address. `shut_down` must shut down the output immediately; not every stream
/// does that when it is closed as an [`AsyncWrite`].
pub fn socket<S>(stream: S, addrs: (SocketAddr, SocketAddr), shut_down: fn(&S) -> io::Result<()>) -> Socket
where
    S: Send + Sync + 'static,
    for<'a> &'a S: AsyncRead + AsyncWrite + Unpin,
{
    with_reader(
        Writer { stream: Arc::new(stream), shut_down, system_socket: None, unsent_limit: UnsentLimit::default() },
        addrs,
    )
}

/// Works like [`socket`] for a socket of the operating system, whose options the driver can then set.
pub fn tcp_socket<S>(stream: S, addrs: (SocketAddr, SocketAddr)) -> Socket
where
    S: Send + Sync + 'static,
    for<'a> &'a S: AsyncRead + AsyncWrite + Unpin + Into<SockRef<'a>>,
{
    let writer = Writer::<S> {
        stream: Arc::new(stream),
        shut_down: |stream| Into::<SockRef<'_>>::into(stream).shutdown(Shutdown::Write),
        system_socket: Some(|stream| stream.into()),
        unsent_limit: UnsentLimit::default(),
    };
    with_reader(writer, addrs)
}

fn with_reader<S>(writer: Writer<S>, (local, remote): (SocketAddr, SocketAddr)) -> Socket
where
    S: Send + Sync + 'static,
    for<'a> &'a S: AsyncRead + AsyncWrite + Unpin,
{
    Socket { reader: Box::new(Reader(writer.stream.clone())), writer: Box::new(writer), local, remote }
}

struct Reader<S>(Arc<S>);

impl<S: Send + Sync> SocketReader for Reader<S>
where
    for<'a> &'a S: AsyncRead + Unpin,
{
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut &*self.0).poll_read(cx, buffer)
    }
}

struct Writer<S> {
    stream: Arc<S>,
    shut_down: fn(&S) -> io::Result<()>,
    /// Gives access to the options, if it is a socket of the operating system.
    system_socket: Option<fn(&S) -> SockRef<'_>>,
    unsent_limit: UnsentLimit,
}

impl<S: Send + Sync> SocketWriter for Writer<S>
where
    for<'a> &'a S: AsyncWrite + Unpin,
{
    fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        if let Some(socket) = self.system_socket
            && let Some(written) = self.unsent_limit.write(|| socket(&self.stream), data)
        {
            return Poll::Ready(written);
        }
        Pin::new(&mut &*self.stream).poll_write(cx, data)
    }

    fn poll_shutdown(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready((self.shut_down)(&self.stream))
    }

    fn set_congestion(&mut self, congestion: Congestion) -> io::Result<()> {
        let socket = self.system_socket.ok_or_else(congestion_unsupported)?;
        super::set_congestion(socket(&self.stream), congestion)
    }

    fn set_unsent_limit(&mut self, limit: u32) -> io::Result<()> {
        let socket = self.system_socket.ok_or(io::ErrorKind::Unsupported)?;
        self.unsent_limit.set(&socket(&self.stream), limit)
    }
}

/// An [`Acceptor`] for a listener that returns one future per connection.
///
/// Dropping it drops the listener.
pub struct AcceptByFuture<L> {
    listener: Arc<L>,
    local: SocketAddr,
    accept: fn(Arc<L>) -> BoxFuture<'static, io::Result<Socket>>,
    /// The future that waits for the next connection.
    accepting: Option<BoxFuture<'static, io::Result<Socket>>>,
    share_port: fn(&L) -> io::Result<()>,
}

impl<L> AcceptByFuture<L> {
    /// Wraps `listener`, which listens on `local`. Runs one `accept` future at a time.
    pub fn new(listener: L, local: SocketAddr, accept: fn(Arc<L>) -> BoxFuture<'static, io::Result<Socket>>) -> Self {
        let share_port = |_: &L| Err(io::ErrorKind::Unsupported.into());
        Self { listener: Arc::new(listener), local, accept, accepting: None, share_port }
    }

    /// Implements [`Acceptor::share_port`] with this function.
    #[must_use]
    pub fn with_share_port(self, share_port: fn(&L) -> io::Result<()>) -> Self {
        Self { share_port, ..self }
    }
}

impl<L: Send + Sync> Acceptor for AcceptByFuture<L> {
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        let accepting = self.accepting.get_or_insert_with(|| (self.accept)(self.listener.clone()));
        let accepted = ready!(accepting.as_mut().poll(cx));
        self.accepting = None;
        Poll::Ready(accepted)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.local)
    }

    fn share_port(&self) -> io::Result<()> {
        (self.share_port)(&self.listener)
    }
}

impl<L> fmt::Debug for AcceptByFuture<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AcceptByFuture({})", self.local)
    }
}
