//! The application that the examples `mio` and `blocking_node` run. Only their loops differ.
//!
//! One node listens. Two others keep a connection to it: each sends a message on a stream, receives the echo, and asks to
//! be disconnected. It then waits for its backoff, reconnects, receives another echo, and leaves gracefully.
//!
//! With arguments, a process runs a single host instead, which listens or dials: see `command`.

mod command;
mod node;
mod streams;

use std::{error::Error, io, net::TcpListener, thread, time::Duration};

use septa_core::{
    Host, Identity, Instant, Multiaddr, ProtocolId,
    node::{Backoff, Config},
};

pub(crate) use node::Application;

use crate::system::{Clock, seed};

/// A protocol that echoes all data on its stream.
pub(crate) const ECHO: ProtocolId = ProtocolId::from_static("/example/echo/1.0.0");
/// A protocol that makes the listener drop the connection, so that the peer has to reconnect.
pub(crate) const HANG_UP: ProtocolId = ProtocolId::from_static("/example/hang-up/1.0.0");
/// Length of each message in bytes: more than a stream's window, its send quota or a socket accepts at once.
pub(crate) const MESSAGE_LEN: usize = 1024 * 1024;
/// Number of nodes that dial the listener.
pub(crate) const VISITORS: usize = 2;
/// Number of connections that each visitor makes.
pub(crate) const VISITS: usize = 2;
/// The first delay before a lost peer is dialed again. Shorter than the default, so that the example ends soon.
pub(crate) const BACKOFF: Duration = Duration::from_millis(200);

/// An example's loop, which returns once its host has shut down.
type EventLoop = fn(Clock, Host, &mut Application, TcpListener) -> io::Result<()>;

/// Runs the command in the program's arguments, or three hosts if there are none.
pub(crate) fn run(event_loop: EventLoop) -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.is_empty() { three_hosts(event_loop) } else { command::run(event_loop, &arguments) }
}

/// Runs the listener and its visitors, each on a thread.
fn three_hosts(event_loop: EventLoop) -> Result<(), Box<dyn Error>> {
    let clock = Clock::start();
    let start = |host, mut application: Application, socket| {
        thread::spawn(move || -> io::Result<()> {
            event_loop(clock, host, &mut application, socket)?;
            application.assert_is_done();
            Ok(())
        })
    };

    let listener = host(clock.now())?;
    let socket = TcpListener::bind("127.0.0.1:0")?;
    let address = Multiaddr::from_socket_addr(socket.local_addr()?).with_peer(listener.peer_id())?;
    println!("listening on {address}");
    let mut threads = vec![start(listener, Application::listener(), socket)];

    for number in 1..=VISITORS {
        let mut visitor = host(clock.now())?;
        let peer = visitor.keep(clock.now(), &address)?;
        threads.push(start(visitor, Application::visitor(number, peer), TcpListener::bind("127.0.0.1:0")?));
    }

    // Visitors first: if one of them fails, the listener never ends.
    for thread in threads.into_iter().rev() {
        thread.join().map_err(|_| "a host panicked")??;
    }
    Ok(())
}

/// Creates a host with a new identity. A real program stores its identity.
fn host(now: Instant) -> Result<Host, Box<dyn Error>> {
    let identity = Identity::generate(seed()?);
    let backoff = Backoff { initial: BACKOFF, ..Backoff::default() };
    let config = Config { backoff, ..Config::default() };
    Ok(Host::builder(identity, seed()?).config(config).serve(ECHO).serve(HANG_UP).build(now)?)
}
