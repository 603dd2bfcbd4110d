//! The sockets of mio, as a [`Runtime`](crate::Runtime) returns them.

use std::{
    future::poll_fn,
    io::{self, Read, Write},
    net::{Shutdown, SocketAddr},
    sync::Arc,
    task::{Context, Poll, ready},
};

use mio::{
    Interest,
    net::{self, TcpListener, TcpStream},
};
use septa_core::connection::Congestion;
use socket2::SockRef;

use super::reactor::{Direction, Reactor, Registered};
use crate::{
    adapter::{self, UdpIo, UnsentLimit},
    runtime::{Acceptor, RecvMeta, Socket, SocketReader, SocketWriter, Transmit, UdpBind, UdpSocket},
};

const BOTH: Interest = Interest::READABLE.add(Interest::WRITABLE);

struct Reader(Arc<Registered<TcpStream>>);

struct Writer {
    stream: Arc<Registered<TcpStream>>,
    unsent_limit: UnsentLimit,
}

struct Udp {
    socket: Registered<net::UdpSocket>,
    io: UdpIo,
}

/// Waits until a stream that has begun to connect is connected.
pub(super) async fn connect(reactor: Arc<Reactor>, stream: io::Result<TcpStream>) -> io::Result<Socket> {
    let stream = reactor.register(stream?, BOTH)?;
    let remote = poll_fn(|cx| stream.poll_io(cx, Direction::Write, connected_to)).await?;
    socket(stream, remote)
}

/// A socket can become writable before it is connected, and also when it has failed.
fn connected_to(stream: &TcpStream) -> io::Result<SocketAddr> {
    if let Some(error) = stream.take_error()? {
        return Err(error);
    }
    match stream.peer_addr() {
        Err(error) if error.kind() == io::ErrorKind::NotConnected => Err(io::ErrorKind::WouldBlock.into()),
        outcome => outcome,
    }
}

pub(super) fn listen(reactor: &Arc<Reactor>, addr: SocketAddr) -> io::Result<Box<dyn Acceptor>> {
    let listener = TcpListener::from_std(adapter::listen(addr)?);
    Ok(Box::new(reactor.register(listener, Interest::READABLE)?))
}

pub(super) fn bind_udp(reactor: &Arc<Reactor>, bind: &UdpBind) -> io::Result<Box<dyn UdpSocket>> {
    let socket = net::UdpSocket::from_std(adapter::bind_udp(bind)?);
    let io = UdpIo::new(&SockRef::from(&socket), bind)?;
    Ok(Box::new(Udp { socket: reactor.register(socket, BOTH)?, io }))
}

fn socket(stream: Registered<TcpStream>, remote: SocketAddr) -> io::Result<Socket> {
    stream.socket.set_nodelay(true)?;
    let local = stream.socket.local_addr()?;

    let stream = Arc::new(stream);
    let reader = Box::new(Reader(stream.clone()));
    let writer = Box::new(Writer { stream, unsent_limit: UnsentLimit::default() });
    Ok(Socket { reader, writer, local, remote })
}

impl Acceptor for Registered<TcpListener> {
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        let (stream, remote) = ready!(self.poll_io(cx, Direction::Read, TcpListener::accept))?;
        Poll::Ready(socket(self.reactor().register(stream, BOTH)?, remote))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    fn share_port(&self) -> io::Result<()> {
        adapter::share_port(SockRef::from(&self.socket))
    }
}

impl SocketReader for Reader {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.0.poll_io(cx, Direction::Read, |mut stream| stream.read(buffer))
    }
}

impl SocketWriter for Writer {
    fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.stream.poll_io(cx, Direction::Write, |mut stream| {
            self.unsent_limit.write(|| SockRef::from(stream), data).unwrap_or_else(|| stream.write(data))
        })
    }

    fn set_unsent_limit(&mut self, limit: u32) -> io::Result<()> {
        self.unsent_limit.set(&SockRef::from(&self.stream.socket), limit)
    }

    fn poll_shutdown(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.stream.socket.shutdown(Shutdown::Write))
    }

    fn set_congestion(&mut self, congestion: Congestion) -> io::Result<()> {
        adapter::set_congestion(SockRef::from(&self.stream.socket), congestion)
    }
}

// On Windows, mio reports readiness again only after a call within `try_io` would have blocked.
impl UdpSocket for Udp {
    fn poll_send(&self, cx: &mut Context<'_>, transmit: &Transmit<'_>) -> Poll<io::Result<()>> {
        self.socket.poll_io(cx, Direction::Write, |_| self.try_send(transmit))
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let socket = &self.socket.socket;
        socket.try_io(|| self.io.send(&SockRef::from(socket), transmit))
    }

    fn poll_recv(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<RecvMeta>> {
        // The sockets of mDNS and of port mapping are polled at each event of the host.
        if self.socket.is_waiting(cx, Direction::Read) {
            return Poll::Pending;
        }

        self.socket.poll_io(cx, Direction::Read, |socket| match self.io.if_offloading() {
            Some(io) => socket.try_io(|| io.recv(&SockRef::from(socket), buffer)),
            None => socket.recv_from(buffer).map(|(len, from)| RecvMeta::new(from, len)),
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.socket.local_addr()
    }

    fn max_segments(&self) -> usize {
        self.io.max_segments()
    }

    fn may_fragment(&self) -> bool {
        self.io.may_fragment()
    }
}
