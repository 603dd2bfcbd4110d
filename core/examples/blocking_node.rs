//! A node on threads that block: no runtime, no non-blocking sockets, no polling.
//!
//! ```text
//! cargo run --release -p septa-core --example blocking_node
//! ```
//!
//! Three hosts talk over TCP: one listens, and two keep a connection to it, lose it, return by themselves, and leave
//! gracefully. Their application is in `application/`, which the example `mio` runs too. For one connection without a
//! node, see the example `blocking`.
//!
//! The thread of the host waits for messages, or for its next deadline, and for nothing else. Everything that blocks is a
//! thread of its own: one to accept, one for each dial, and two for each socket. If the host's thread wrote by itself, two
//! peers that send much to each other could both get stuck, because neither would read.
//!
//! Encryption for all connections runs on the host's thread. To spread it over many cores, give each connection a thread
//! that owns its [`Connection`](septa_core::Connection), and let a [`Node`](septa_core::node::Node) manage them.
#![allow(clippy::disallowed_methods, reason = "an example is the boundary where clocks and threads are real")]
#![allow(clippy::arithmetic_side_effects, clippy::indexing_slicing, reason = "only on lengths that it has checked")]
#![allow(clippy::expect_used, clippy::panic, reason = "an example that goes wrong must not pass")]

mod application;
#[path = "event_loop/system.rs"]
mod system;

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, ErrorKind, Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::mpsc::{Receiver, SyncSender, sync_channel},
    thread,
    time::Duration,
};

use septa_core::{
    ConnectionId, Host, Instant,
    connection::TRANSMIT_BUFFER,
    host::{Action, Event, Output},
};

use crate::{
    application::Application,
    system::{Clock, endpoints, failure},
};

/// Messages that can wait for the host. A thread whose message finds no room waits.
const INBOX: usize = 64;
/// How long a dial can take. The node gives it up earlier, but the thread cannot be interrupted.
const DIAL_TIMEOUT: Duration = Duration::from_secs(20);
/// How long nothing is accepted after an error such as "too many open files".
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    application::run(|clock, host, application, listener| {
        let (sender, inbox) = sync_channel(INBOX);
        listen(listener, sender.clone());

        let thread = HostThread { clock, host, inbox, sender, sockets: BTreeMap::new(), dialing: BTreeSet::new() };
        thread.run(application);
        Ok(())
    })
}

/// A message to the host's thread.
enum Message {
    Accepted(TcpStream, SocketAddr),
    Connected(ConnectionId, io::Result<TcpStream>),
    /// The reader waits until it gets the buffer back.
    Received(ConnectionId, Vec<u8>, io::Result<usize>),
    /// All of the output was written, or the socket has failed, which the reader reports.
    Written(ConnectionId),
}

struct HostThread {
    clock: Clock,
    host: Host,
    inbox: Receiver<Message>,
    sender: SyncSender<Message>,
    sockets: BTreeMap<ConnectionId, Socket>,
    /// Sockets that are being connected and still wanted.
    dialing: BTreeSet<ConnectionId>,
}

/// A socket with its two threads. They end when the channels are dropped and the socket is shut down.
struct Socket {
    stream: TcpStream,
    reader: SyncSender<Vec<u8>>,
    writer: SyncSender<Vec<u8>>,
}

impl HostThread {
    /// Runs until the application has shut the host down.
    fn run(mut self, application: &mut Application) {
        // One record at a time: only a complete write shows the host that a slow peer is still reading.
        let mut buffer = vec![0; TRANSMIT_BUFFER / 4];
        loop {
            let now = self.clock.now();
            self.host.handle_timeout(now);
            while let Some(output) = self.host.poll(now, &mut buffer) {
                match output {
                    Output::Action(action) => self.act(action),
                    Output::Transmit(transmit) => {
                        let Some(socket) = self.sockets.get(&transmit.id) else { continue };
                        // The socket gets no further output until this is written, so the channel has room.
                        let _ = socket.writer.try_send(buffer[..transmit.len].to_vec());
                    }
                    Output::Event(Event::ShutDown) => return,
                    Output::Event(event) => application.handle(&mut self.host, now, event),
                }
            }

            let timeout = self.host.poll_timeout().map(|at| at.saturating_duration_since(self.clock.now()));
            if let Ok(message) = self.inbox.recv_timeout(timeout.unwrap_or(Duration::MAX)) {
                self.handle(message);
            }
        }
    }

    fn handle(&mut self, message: Message) {
        let now = self.clock.now();
        match message {
            Message::Accepted(stream, remote) => {
                let Ok(local) = stream.local_addr() else { return };
                if let Ok(id) = self.host.handle_accepted(now, endpoints(local, remote)) {
                    self.add(now, id, stream);
                }
            }
            Message::Connected(id, stream) => {
                let is_wanted = self.dialing.remove(&id);
                if !is_wanted {
                    // The node has given up the dial, but the thread could not be interrupted.
                    return;
                }

                let ends = stream.and_then(|stream| Ok((stream.local_addr()?, stream.peer_addr()?, stream)));
                match ends {
                    Ok((local, remote, stream)) => {
                        self.host.handle_connected(now, id, endpoints(local, remote));
                        self.add(now, id, stream);
                    }
                    Err(error) => self.host.handle_dial_failed(now, id, failure(&error)),
                }
            }
            Message::Received(id, _, Ok(0)) => self.host.handle_recv_eof(now, id),
            Message::Received(id, mut buffer, Ok(count)) => {
                self.host.handle_recv(now, id, &mut buffer[..count]);
                if let Some(socket) = self.sockets.get(&id) {
                    // The reader has no other buffer, so its channel has room.
                    let _ = socket.reader.try_send(buffer);
                }
            }
            Message::Received(id, _, Err(error)) if error.kind() == ErrorKind::ConnectionReset => {
                self.host.handle_reset(now, id);
            }
            Message::Received(id, _, Err(error)) => self.host.handle_failure(now, id, &error.to_string()),
            Message::Written(id) => self.host.handle_sent(now, id, &[]),
        }
    }

    fn act(&mut self, action: Action) {
        match action {
            // Here, all addresses are numeric. Otherwise this is a thread, like a dial.
            Action::Resolve { id, .. } => self.host.handle_resolved(self.clock.now(), id, &[]),
            Action::Connect { id, addr } => {
                self.dialing.insert(id);
                let host = self.sender.clone();
                thread::spawn(move || {
                    let connected = match addr.socket_addr() {
                        Some(addr) => TcpStream::connect_timeout(&addr, DIAL_TIMEOUT),
                        None => Err(ErrorKind::Unsupported.into()),
                    };
                    let _ = host.send(Message::Connected(id, connected));
                });
            }
            Action::Shutdown { id, .. } => self.shut(id, Shutdown::Write),
            Action::Close { id, .. } => {
                // Ends the calls in which the threads wait.
                self.shut(id, Shutdown::Both);
                self.dialing.remove(&id);
                self.sockets.remove(&id);
            }
            // Actions of later versions.
            _ => {}
        }
    }

    fn shut(&self, id: ConnectionId, what: Shutdown) {
        if let Some(socket) = self.sockets.get(&id) {
            // Fails if the peer was faster.
            let _ = socket.stream.shutdown(what);
        }
    }

    fn add(&mut self, now: Instant, id: ConnectionId, stream: TcpStream) {
        match start(id, stream, &self.sender) {
            Ok(socket) => {
                self.sockets.insert(id, socket);
            }
            Err(error) => self.host.handle_failure(now, id, &error.to_string()),
        }
    }
}

/// Accepts connections from now on. The thread ends with the process.
fn listen(listener: TcpListener, host: SyncSender<Message>) {
    thread::spawn(move || {
        loop {
            let Ok((stream, remote)) = listener.accept() else {
                thread::sleep(ACCEPT_PAUSE);
                continue;
            };
            if host.send(Message::Accepted(stream, remote)).is_err() {
                return;
            }
        }
    });
}

/// Starts the two threads of a socket.
fn start(id: ConnectionId, stream: TcpStream, host: &SyncSender<Message>) -> io::Result<Socket> {
    // Disables Nagle's algorithm, which delays small messages until earlier ones are acknowledged.
    stream.set_nodelay(true)?;
    let mut reading = stream.try_clone()?;
    let mut writing = stream.try_clone()?;

    let (reader, buffers) = sync_channel::<Vec<u8>>(1);
    let _ = reader.try_send(vec![0; 64 * 1024]);
    let to_host = host.clone();
    thread::spawn(move || {
        while let Ok(mut buffer) = buffers.recv() {
            let result = loop {
                match reading.read(&mut buffer) {
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    result => break result,
                }
            };
            if to_host.send(Message::Received(id, buffer, result)).is_err() {
                return;
            }
        }
    });

    let (writer, outputs) = sync_channel::<Vec<u8>>(1);
    let to_host = host.clone();
    thread::spawn(move || {
        while let Ok(output) = outputs.recv() {
            // If it fails, so does the reader.
            let _ = writing.write_all(&output);
            if to_host.send(Message::Written(id)).is_err() {
                return;
            }
        }
    });

    Ok(Socket { stream, reader, writer })
}
