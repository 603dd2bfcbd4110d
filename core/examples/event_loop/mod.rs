//! The sockets of a [`Host`]: one thread, non-blocking sockets, and `mio` to wait for them.
//!
//! Call [`EventLoop::next_event`] until it returns `None`, then [`EventLoop::wait`], and repeat.
#![allow(clippy::disallowed_methods, reason = "this is the boundary where clocks and threads are real")]
#![allow(dead_code, reason = "each program uses a part")]

pub(crate) mod input;
pub(crate) mod system;

use std::{
    collections::BTreeMap,
    io::{self, ErrorKind, Read, Write},
    time::Duration,
};

use mio::{
    Events, Interest, Poll, Token, Waker,
    net::{TcpListener, TcpStream},
};
use septa_core::{
    ConnectionId, Host, Instant, Multiaddr,
    connection::TRANSMIT_BUFFER,
    host::{Action, Event, Output},
    node::Endpoints,
};

use self::system::{Clock, endpoints, failure};

const LISTENER: Token = Token(usize::MAX);
const WAKER: Token = Token(usize::MAX - 1);
const INTEREST: Interest = Interest::READABLE.add(Interest::WRITABLE);
/// Maximum number of reads or accepts in a row, so that one fast peer cannot hold up the loop.
const BATCH: usize = 16;
/// How long nothing is accepted after an error such as "too many open files". Waiting connections are not reported again.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct EventLoop {
    poll: Poll,
    /// `None` while its events are handled.
    ready: Option<Events>,
    clock: Clock,
    now: Instant,
    listener: Option<TcpListener>,
    /// When to accept again, although the listener reports nothing.
    accept_at: Option<Instant>,
    sockets: BTreeMap<ConnectionId, Socket>,
    /// For the input and output of all sockets.
    buffer: Vec<u8>,
}

struct Socket {
    stream: TcpStream,
    is_connected: bool,
}

impl EventLoop {
    pub(crate) fn new(clock: Clock, listener: Option<std::net::TcpListener>) -> io::Result<Self> {
        let poll = Poll::new()?;
        let listener = match listener {
            Some(listener) => {
                listener.set_nonblocking(true)?;
                let mut listener = TcpListener::from_std(listener);
                poll.registry().register(&mut listener, LISTENER, Interest::READABLE)?;
                Some(listener)
            }
            None => None,
        };

        Ok(Self {
            poll,
            ready: None,
            clock,
            now: clock.now(),
            listener,
            accept_at: None,
            sockets: BTreeMap::new(),
            buffer: vec![0; TRANSMIT_BUFFER],
        })
    }

    /// The time at which the last wait ended.
    pub(crate) fn now(&self) -> Instant {
        self.now
    }

    /// Creates the one waker with which other threads end a wait.
    pub(crate) fn waker(&self) -> io::Result<Waker> {
        Waker::new(self.poll.registry(), WAKER)
    }

    /// Reads standard input, whose lines end a wait. It takes the [waker](Self::waker).
    pub(crate) fn stdin(&self) -> io::Result<input::Lines> {
        Ok(input::Lines::new(self.waker()?))
    }

    /// Carries out the host's actions and writes its data, until it has an event or nothing more to do.
    pub(crate) fn next_event(&mut self, host: &mut Host) -> Option<Event> {
        loop {
            match host.poll(self.now, &mut self.buffer)? {
                Output::Action(action) => self.act(host, action),
                Output::Transmit(transmit) => {
                    let data = &self.buffer[..transmit.len];
                    let sent = match self.sockets.get(&transmit.id) {
                        Some(socket) => write(&socket.stream, data),
                        None => 0,
                    };
                    host.handle_sent(self.now, transmit.id, &data[sent..]);
                }
                Output::Event(event) => return Some(event),
            }
        }
    }

    /// Sleeps until a socket is ready, the host's deadline has come or the waker is used. Gives the host its input.
    pub(crate) fn wait(&mut self, host: &mut Host) -> io::Result<()> {
        let deadline = host.poll_timeout().into_iter().chain(self.accept_at).min();
        let timeout = deadline.map(|deadline| deadline.saturating_duration_since(self.clock.now()));
        let mut ready = self.ready.take().unwrap_or_else(|| Events::with_capacity(256));
        if let Err(error) = self.poll.poll(&mut ready, timeout)
            && error.kind() != ErrorKind::Interrupted
        {
            return Err(error);
        }

        self.now = self.clock.now();
        for event in &ready {
            match event.token() {
                LISTENER => self.accept(host),
                WAKER => {}
                Token(token) => self.handle_ready(host, ConnectionId::from_bits(token as u64), event),
            }
        }
        self.ready = Some(ready);

        if self.accept_at.is_some_and(|at| at <= self.now) {
            self.accept(host);
        }
        host.handle_timeout(self.now);
        Ok(())
    }

    fn act(&mut self, host: &mut Host, action: Action) {
        let now = self.now;
        match action {
            // The standard library's resolver blocks, so it needs a thread of its own, which wakes this loop with a
            // `mio::Waker`. Here, all addresses are numeric.
            Action::Resolve { id, .. } => host.handle_resolved(now, id, &[]),
            Action::Connect { id, addr } => {
                if let Err(error) = self.connect(id, &addr) {
                    host.handle_dial_failed(now, id, failure(&error));
                }
            }
            Action::Shutdown { id, .. } => {
                if let Some(socket) = self.sockets.get(&id) {
                    // Fails if the peer was faster.
                    let _ = socket.stream.shutdown(std::net::Shutdown::Write);
                }
            }
            Action::Close { id, .. } => {
                self.sockets.remove(&id);
            }
            // Actions of later versions.
            _ => {}
        }
    }

    fn connect(&mut self, id: ConnectionId, addr: &Multiaddr) -> io::Result<()> {
        let addr = addr.socket_addr().ok_or(ErrorKind::Unsupported)?;
        self.add(id, TcpStream::connect(addr)?, false)
    }

    fn add(&mut self, id: ConnectionId, mut stream: TcpStream, is_connected: bool) -> io::Result<()> {
        if is_connected {
            stream.set_nodelay(true)?;
        }
        self.poll.registry().register(&mut stream, token(id), INTEREST)?;
        self.sockets.insert(id, Socket { stream, is_connected });
        Ok(())
    }

    fn accept(&mut self, host: &mut Host) {
        self.accept_at = None;
        for _ in 0..BATCH {
            let Some(listener) = &self.listener else { return };
            match listener.accept() {
                Ok((stream, remote)) => self.accepted(host, stream, remote),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                // This connection is gone, but the next one may not be.
                Err(error) if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionAborted) => {}
                Err(_) => {
                    self.accept_at = Some(self.now.saturating_add(ACCEPT_PAUSE));
                    return;
                }
            }
        }
        self.accept_at = Some(self.now);
    }

    fn accepted(&mut self, host: &mut Host, stream: TcpStream, remote: std::net::SocketAddr) {
        let now = self.now;
        let Ok(local) = stream.local_addr() else { return };
        let Ok(id) = host.handle_accepted(now, endpoints(local, remote)) else { return };
        if let Err(error) = self.add(id, stream, true) {
            host.handle_failure(now, id, &error.to_string());
        }
    }

    fn handle_ready(&mut self, host: &mut Host, id: ConnectionId, event: &mio::event::Event) {
        let now = self.now;
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        if !socket.is_connected {
            match connected(&socket.stream) {
                Ok(None) => return,
                Ok(Some(endpoints)) => {
                    socket.is_connected = true;
                    // Without it, small messages wait until earlier ones are acknowledged.
                    let _ = socket.stream.set_nodelay(true);
                    host.handle_connected(now, id, endpoints);
                }
                Err(error) => return host.handle_dial_failed(now, id, failure(&error)),
            }
        }

        if event.is_writable() {
            let sent = write(&socket.stream, host.unsent(id));
            host.handle_flushed(now, id, sent);
        }
        if event.is_readable() {
            self.read(host, now, id);
        }
    }

    fn read(&mut self, host: &mut Host, now: Instant, id: ConnectionId) {
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        for _ in 0..BATCH {
            match socket.stream.read(&mut self.buffer) {
                Ok(0) => return host.handle_recv_eof(now, id),
                Ok(count) => host.handle_recv(now, id, &mut self.buffer[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return host.handle_reset(now, id),
                Err(error) => return host.handle_failure(now, id, &error.to_string()),
            }
        }

        // Readiness is reported only once, unless the socket is registered again.
        if let Err(error) = self.poll.registry().reregister(&mut socket.stream, token(id), INTEREST) {
            host.handle_failure(now, id, &error.to_string());
        }
    }
}

/// On a 64-bit system, the token is the id.
fn token(id: ConnectionId) -> Token {
    Token(id.to_bits() as usize)
}

/// Writes until the socket is full, and returns how many bytes it took.
fn write(mut stream: &TcpStream, data: &[u8]) -> usize {
    let mut sent = 0;
    while sent < data.len() {
        match stream.write(&data[sent..]) {
            Ok(count @ 1..) => sent += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            // If the socket has failed, reading returns the error.
            Ok(0) | Err(_) => break,
        }
    }
    sent
}

/// The addresses of a socket once it is connected. It can become writable earlier, and also when it has failed.
fn connected(stream: &TcpStream) -> io::Result<Option<Endpoints>> {
    if let Some(error) = stream.take_error()? {
        return Err(error);
    }
    match stream.peer_addr() {
        Ok(remote) => Ok(Some(endpoints(stream.local_addr()?, remote))),
        Err(error) if error.kind() == ErrorKind::NotConnected => Ok(None),
        Err(error) => Err(error),
    }
}
