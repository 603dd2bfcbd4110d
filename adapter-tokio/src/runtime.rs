//! Implements [`Runtime`] on the current tokio runtime.

use std::{
    fmt,
    io::{self, Read as _},
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

#[cfg(feature = "aws-lc-rs")]
use septa_core::crypto::AwsLc as DefaultProvider;
#[cfg(not(feature = "aws-lc-rs"))]
use septa_core::crypto::RustCrypto as DefaultProvider;
use septa_core::{Instant, Seed, connection::Congestion, crypto::Provider};
use septa_driver::{
    adapter::{
        OsSeeds, UnsentLimit, bind_udp, connect_from, default_route, interfaces, listen, set_congestion, share_port,
        unix_time, write_last,
    },
    runtime::{
        Acceptor, BoxFuture, DefaultRoute, InterfaceAddr, Runtime, Socket, SocketReader, SocketWriter, Timer, UdpBind,
        UdpSocket,
    },
};
use socket2::SockRef;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    runtime::Handle,
    task::unconstrained,
    time::Sleep,
};

use crate::udp::TokioUdpSocket;

/// Runs the driver on a tokio runtime, whose I/O and time drivers must be enabled.
pub struct TokioRuntime {
    handle: Handle,
    epoch: tokio::time::Instant,
    seeds: OsSeeds,
}

impl TokioRuntime {
    /// Uses the current tokio runtime. Its clock starts at zero.
    ///
    /// # Errors
    /// The caller is not within a tokio runtime, or the operating system provides no randomness.
    pub fn current() -> io::Result<Self> {
        let handle = Handle::try_current().map_err(io::Error::other)?;
        Ok(Self { handle, epoch: tokio::time::Instant::now(), seeds: OsSeeds::new()? })
    }

    /// Polls a future in the runtime's context. Tokio's sockets need it, even if another executor polls the future.
    fn within<T: Send + 'static>(&self, future: impl Future<Output = T> + Send + 'static) -> BoxFuture<'static, T> {
        let (handle, mut future) = (self.handle.clone(), Box::pin(future));
        Box::pin(std::future::poll_fn(move |cx| {
            let _guard = handle.enter();
            future.as_mut().poll(cx)
        }))
    }
}

impl Runtime for TokioRuntime {
    fn now(&self) -> Instant {
        let elapsed = self.epoch.elapsed().as_nanos();
        Instant::from_nanos(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    fn unix_time(&self) -> Duration {
        unix_time()
    }

    fn timer(&self) -> Box<dyn Timer> {
        let _guard = self.handle.enter();
        Box::new(TokioTimer { epoch: self.epoch, sleep: Box::pin(tokio::time::sleep(Duration::ZERO)), armed: false })
    }

    fn spawn(&self, _name: &str, task: BoxFuture<'static, ()>) {
        self.handle.spawn(task);
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.handle.spawn_blocking(work);
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        self.within(async move { socket(TcpStream::connect(addr).await?, addr) })
    }

    fn connect_from(&self, local: SocketAddr, remote: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        self.within(async move {
            let stream = TcpStream::from_std(connect_from(local, remote)?)?;
            stream.writable().await?;
            stream.take_error()?.map_or_else(|| socket(stream, remote), Err)
        })
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>> {
        self.within(async move {
            let listener = TcpListener::from_std(listen(addr)?)?;
            Ok(Box::new(TokioAcceptor(listener)) as Box<dyn Acceptor>)
        })
    }

    fn resolve(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        let host = host.to_owned();
        self.within(async move { Ok(tokio::net::lookup_host((host, port)).await?.collect()) })
    }

    #[cfg(feature = "dns")]
    fn resolve_txt(&self, name: &str) -> BoxFuture<'static, io::Result<Vec<String>>> {
        septa_driver::adapter::resolve_txt(self, None, name)
    }

    fn bind_udp(&self, bind: UdpBind) -> BoxFuture<'static, io::Result<Box<dyn UdpSocket>>> {
        self.within(async move {
            let socket = tokio::net::UdpSocket::from_std(bind_udp(&bind)?)?;
            let io = septa_driver::adapter::UdpIo::new(&socket2::SockRef::from(&socket), &bind)?;
            Ok(Box::new(TokioUdpSocket(socket, io)) as Box<dyn UdpSocket>)
        })
    }

    fn interfaces(&self) -> BoxFuture<'static, io::Result<Vec<InterfaceAddr>>> {
        interfaces(self)
    }

    fn default_route(&self) -> BoxFuture<'static, io::Result<DefaultRoute>> {
        default_route(self)
    }

    fn seed(&self) -> Seed {
        self.seeds.draw()
    }

    fn provider(&self) -> Arc<dyn Provider> {
        Arc::new(DefaultProvider)
    }

    fn has_aes_instructions(&self) -> bool {
        septa_driver::adapter::has_aes_instructions()
    }
}

impl fmt::Debug for TokioRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokioRuntime")
    }
}

struct TokioTimer {
    epoch: tokio::time::Instant,
    sleep: Pin<Box<Sleep>>,
    armed: bool,
}

impl Timer for TokioTimer {
    fn reset(&mut self, deadline: Option<Instant>) {
        let deadline = deadline.filter(|deadline| *deadline != Instant::NEVER);
        let deadline = deadline.and_then(|deadline| self.epoch.checked_add(Duration::from_nanos(deadline.as_nanos())));
        self.armed = deadline.is_some();
        if let Some(deadline) = deadline {
            self.sleep.as_mut().reset(deadline);
        }
    }

    fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if !self.armed {
            return Poll::Pending;
        }
        // Otherwise the timer would not store the waker of a task that has used up its budget.
        Pin::new(&mut unconstrained(self.sleep.as_mut())).poll(cx)
    }
}

fn socket(stream: TcpStream, remote: SocketAddr) -> io::Result<Socket> {
    stream.set_nodelay(true)?;
    let local = stream.local_addr()?;
    let (reader, writer) = stream.into_split();
    let writer = TokioWriter { half: Some(writer), unsent_limit: UnsentLimit::default() };
    Ok(Socket { reader: Box::new(TokioReader(reader)), writer: Box::new(writer), local, remote })
}

struct TokioReader(OwnedReadHalf);

impl SocketReader for TokioReader {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buffer = ReadBuf::new(buffer);
        ready!(Pin::new(&mut self.0).poll_read(cx, &mut buffer))?;
        Poll::Ready(Ok(buffer.filled().len()))
    }

    fn read_arrived(&mut self, buffer: &mut [u8]) -> usize {
        // tokio's `try_read` also makes no system call before the reactor has seen the input.
        (&*SockRef::from(self.0.as_ref())).read(buffer).unwrap_or(0)
    }
}

struct TokioWriter {
    /// `None` only while it is being dropped.
    half: Option<OwnedWriteHalf>,
    unsent_limit: UnsentLimit,
}

impl TokioWriter {
    fn half(&mut self) -> io::Result<Pin<&mut OwnedWriteHalf>> {
        self.half.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl SocketWriter for TokioWriter {
    fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        if let Some(half) = &self.half
            && let Some(written) = self.unsent_limit.write(|| SockRef::from(half.as_ref()), data)
        {
            return Poll::Ready(written);
        }
        self.half()?.poll_write(cx, data)
    }

    fn poll_write_last(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        match write_last(&SockRef::from(self.half()?.get_mut().as_ref()), data) {
            // tokio learns that the socket is full, and wakes the task later.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.poll_write(cx, data),
            written => Poll::Ready(written),
        }
    }

    fn set_unsent_limit(&mut self, limit: u32) -> io::Result<()> {
        let half = self.half.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        self.unsent_limit.set(&SockRef::from(half.as_ref()), limit)
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.half()?.poll_shutdown(cx)
    }

    fn set_congestion(&mut self, congestion: Congestion) -> io::Result<()> {
        set_congestion(SockRef::from(self.half()?.get_mut().as_ref()), congestion)
    }
}

impl Drop for TokioWriter {
    /// The half's own drop would shut down the output again, even if the connection should be cut off.
    fn drop(&mut self) {
        if let Some(half) = self.half.take() {
            half.forget();
        }
    }
}

struct TokioAcceptor(TcpListener);

impl Acceptor for TokioAcceptor {
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        let (stream, remote) = ready!(self.0.poll_accept(cx))?;
        Poll::Ready(socket(stream, remote))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    fn share_port(&self) -> io::Result<()> {
        share_port((&self.0).into())
    }
}
