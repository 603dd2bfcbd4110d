//! A node in an event loop of one's own: one thread, non-blocking sockets, and `mio` to wait for them.
//!
//! ```text
//! cargo run --release -p septa-core --example mio
//! ```
//!
//! Three hosts talk over TCP: one listens, and two keep a connection to it, lose it, return by themselves, and leave
//! gracefully. Their application is in `application/`, which the example `blocking_node` runs too.
//!
//! For an echo between two processes, give one the argument `listen` and the other `dial ADDRESS BYTES COUNT`.
#![allow(clippy::disallowed_methods, reason = "an example is the boundary where clocks and threads are real")]
#![allow(clippy::arithmetic_side_effects, clippy::indexing_slicing, reason = "only on lengths that it has checked")]
#![allow(clippy::expect_used, clippy::panic, reason = "an example that goes wrong must not pass")]

mod application;

use std::{
    collections::BTreeMap,
    io::{self, ErrorKind, Read, Write},
    time::Duration,
};

use mio::{
    Events, Interest, Poll, Token,
    net::{TcpListener, TcpStream},
};
use septa_core::{
    ConnectionId, Host, Instant,
    connection::TRANSMIT_BUFFER,
    host::{Action, Event, Output},
    node::Endpoints,
};

use crate::application::{Application, Clock, endpoints, failure};

const LISTENER: Token = Token(usize::MAX);
const INTEREST: Interest = Interest::READABLE.add(Interest::WRITABLE);
/// Maximum number of reads or accepts in a row, so that one fast peer cannot hold up the loop.
const BATCH: usize = 16;
/// How long nothing is accepted after an error such as "too many open files". Waiting connections are not reported again.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    application::run(|clock, host, application, listener| {
        listener.set_nonblocking(true)?;
        let (poll, mut listener) = (Poll::new()?, TcpListener::from_std(listener));
        poll.registry().register(&mut listener, LISTENER, Interest::READABLE)?;
        let (sockets, buffer) = (BTreeMap::new(), vec![0; TRANSMIT_BUFFER]);
        EventLoop { poll, clock, host, listener, accept_at: None, sockets, buffer }.run(application)
    })
}

struct EventLoop {
    poll: Poll,
    clock: Clock,
    host: Host,
    listener: TcpListener,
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
    /// Runs until the application has shut the host down.
    fn run(mut self, application: &mut Application) -> io::Result<()> {
        let mut ready = Events::with_capacity(256);
        loop {
            let now = self.clock.now();
            self.host.handle_timeout(now);
            while let Some(output) = self.host.poll(now, &mut self.buffer) {
                match output {
                    Output::Action(action) => self.act(now, action),
                    Output::Transmit(transmit) => {
                        let data = &self.buffer[..transmit.len];
                        let sent = self.sockets.get(&transmit.id).map_or(0, |socket| write(&socket.stream, data));
                        self.host.handle_sent(now, transmit.id, &data[sent..]);
                    }
                    Output::Event(Event::ShutDown) => return Ok(()),
                    Output::Event(event) => application.handle(&mut self.host, now, event),
                }
            }
            let deadline = self.host.poll_timeout().into_iter().chain(self.accept_at).min();
            let timeout = deadline.map(|deadline| deadline.saturating_duration_since(self.clock.now()));
            if let Err(error) = self.poll.poll(&mut ready, timeout)
                && error.kind() != ErrorKind::Interrupted
            {
                return Err(error);
            }
            for event in &ready {
                match event.token() {
                    LISTENER => self.accept(),
                    Token(token) => self.handle_ready(ConnectionId::from_bits(token as u64), event),
                }
            }
            if self.accept_at.is_some_and(|at| at <= self.clock.now()) {
                self.accept();
            }
        }
    }

    fn act(&mut self, now: Instant, action: Action) {
        match action {
            // The standard library's resolver blocks, so it needs a thread of its own, which wakes this loop with a
            // `mio::Waker`. Here, all addresses are numeric.
            Action::Resolve { id, .. } => self.host.handle_resolved(now, id, &[]),
            Action::Connect { id, addr } => {
                let stream = addr.socket_addr().ok_or(ErrorKind::Unsupported.into()).and_then(TcpStream::connect);
                if let Err(error) = stream.and_then(|stream| self.add(id, stream, false)) {
                    self.host.handle_dial_failed(now, id, failure(&error));
                }
            }
            Action::Shutdown { id, .. } => {
                if let Some(socket) = self.sockets.get(&id) {
                    // Fails if the peer was faster.
                    let _ = socket.stream.shutdown(std::net::Shutdown::Write);
                }
            }
            Action::Close { id, .. } => drop(self.sockets.remove(&id)),
            // Actions of later versions.
            _ => {}
        }
    }

    fn add(&mut self, id: ConnectionId, mut stream: TcpStream, is_connected: bool) -> io::Result<()> {
        if is_connected {
            stream.set_nodelay(true)?;
        }
        self.poll.registry().register(&mut stream, token(id), INTEREST)?;
        self.sockets.insert(id, Socket { stream, is_connected });
        Ok(())
    }

    fn accept(&mut self) {
        self.accept_at = None;
        for _ in 0..BATCH {
            match self.listener.accept() {
                Ok((stream, remote)) => self.accepted(stream, remote),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                // This connection is gone, but the next one may not be.
                Err(error) if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionAborted) => {}
                Err(_) => {
                    self.accept_at = Some(self.clock.now().saturating_add(ACCEPT_PAUSE));
                    return;
                }
            }
        }
        self.accept_at = Some(self.clock.now());
    }

    fn accepted(&mut self, stream: TcpStream, remote: std::net::SocketAddr) {
        let now = self.clock.now();
        let Ok(local) = stream.local_addr() else { return };
        let Ok(id) = self.host.handle_accepted(now, endpoints(local, remote)) else { return };
        if let Err(error) = self.add(id, stream, true) {
            self.host.handle_failure(now, id, &error.to_string());
        }
    }

    fn handle_ready(&mut self, id: ConnectionId, event: &mio::event::Event) {
        let now = self.clock.now();
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        if !socket.is_connected {
            match connected(&socket.stream) {
                Ok(None) => return,
                Ok(Some(endpoints)) => {
                    socket.is_connected = true;
                    // Without it, small messages wait until earlier ones are acknowledged.
                    let _ = socket.stream.set_nodelay(true);
                    self.host.handle_connected(now, id, endpoints);
                }
                Err(error) => return self.host.handle_dial_failed(now, id, failure(&error)),
            }
        }
        if event.is_writable() {
            let sent = write(&socket.stream, self.host.unsent(id));
            self.host.handle_flushed(now, id, sent);
        }
        if event.is_readable() {
            self.read(now, id);
        }
    }

    fn read(&mut self, now: Instant, id: ConnectionId) {
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        for _ in 0..BATCH {
            match socket.stream.read(&mut self.buffer) {
                Ok(0) => return self.host.handle_recv_eof(now, id),
                Ok(count) => self.host.handle_recv(now, id, &mut self.buffer[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return self.host.handle_reset(now, id),
                Err(error) => return self.host.handle_failure(now, id, &error.to_string()),
            }
        }
        // Readiness is reported only once, unless the socket is registered again.
        if let Err(error) = self.poll.registry().reregister(&mut socket.stream, token(id), INTEREST) {
            self.host.handle_failure(now, id, &error.to_string());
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
