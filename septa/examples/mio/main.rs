//! Three hosts without an async runtime, each on a thread, with backpressure and reconnects.
//!
//! ```text
//! cargo run -p septa --features mio --example mio
//! ```
//!
//! One node listens. Two others keep a connection to it: each sends a message on a stream, receives the echo, and asks to
//! be disconnected. It then waits for its backoff, reconnects, receives another echo, and leaves gracefully.
//!
//! With arguments, a process runs a single host instead, which listens or dials: see `command`.
#![allow(clippy::disallowed_methods, reason = "each host has a thread")]

mod command;
mod node;
mod streams;

use std::{thread, time::Duration};

use septa::{
    NodeConfig, ProtocolId,
    host::{Event, Host},
    mio::Sockets,
};

use crate::node::Application;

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

fn main() -> septa::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.is_empty() { three_hosts() } else { command::run(&arguments) }
}

/// Creates a host with a new identity. A real program stores its identity.
fn start() -> septa::Result<(Host, Sockets)> {
    let mut config = NodeConfig::default();
    config.backoff.initial = BACKOFF;

    let identity = septa::new_identity()?;
    Ok(septa::mio::start_with(identity, |builder, now| builder.config(config).serve(ECHO).serve(HANG_UP).build(now))?)
}

/// Runs a host until it has shut down.
fn run_host(mut host: Host, mut sockets: Sockets, application: &mut Application) -> septa::Result<()> {
    loop {
        match sockets.wait(&mut host, None)? {
            Some(Event::ShutDown) => return Ok(()),
            Some(event) => application.handle(&mut host, sockets.now(), event),
            None => {}
        }
    }
}

/// Runs the listener and its visitors.
fn three_hosts() -> septa::Result<()> {
    let spawn = |host, sockets, mut application: Application| {
        thread::spawn(move || -> septa::Result<()> {
            run_host(host, sockets, &mut application)?;
            application.assert_is_done();
            Ok(())
        })
    };

    let (mut listener, mut sockets) = start()?;
    let address = sockets.bind(&mut listener, "tcp://127.0.0.1:0")?;
    println!("listening on {address}");
    let mut threads = vec![spawn(listener, sockets, Application::listener())];

    for number in 1..=VISITORS {
        let (mut visitor, sockets) = start()?;
        let peer = visitor.keep(sockets.now(), &address)?;
        threads.push(spawn(visitor, sockets, Application::visitor(number, peer)));
    }

    // Visitors first: if one of them fails, the listener never ends.
    for thread in threads.into_iter().rev() {
        thread.join().map_err(|_| "a host panicked")??;
    }
    Ok(())
}
