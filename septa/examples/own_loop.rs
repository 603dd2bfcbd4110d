//! A client without a runtime: a `Host` in a plain loop over one blocking socket. Its peer is an async node.
//!
//! ```text
//! cargo run -p septa --example own_loop
//! ```
//!
//! This loop gives up at the first error. It teaches the raw interface; the feature `mio` has a complete loop.
#![allow(clippy::disallowed_methods, reason = "an event loop reads the real clock")]

use std::{
    io::{ErrorKind, Read, Write},
    net::{Shutdown, TcpStream},
    time::Duration,
};

use septa::{
    Event::{Closed, Opened},
    Instant, Multiaddr, ProtocolId, ToMultiaddr,
    host::{Action, Endpoints, Event, Host, Output, TRANSMIT_BUFFER, new_seed},
};

const ECHO: ProtocolId = ProtocolId::from_static("/echo/1");

#[tokio::main]
async fn main() -> septa::Result<()> {
    let server = septa::start().await?;
    let address = server.bind("127.0.0.1:0").await?;
    server.serve(ECHO, |_peer, mut stream| async move {
        let request = stream.read_all(1024).await?;
        stream.send(&request).await?;
        Ok(())
    })?;

    let reply = tokio::task::spawn_blocking(move || run_client(&address)).await??;
    assert_eq!(reply, b"hello");
    println!("the server has echoed {}", reply.escape_ascii());
    Ok(())
}

/// The application: it sends one message, collects the reply, and shuts the host down.
fn handle(host: &mut Host, now: Instant, event: Event, reply: &mut Vec<u8>) -> septa::Result<()> {
    match event {
        Event::Node(Opened { peer, .. }) => {
            let stream = host.open(now, &peer, &[ECHO])?;
            host.write(stream, b"hello")?;
            host.stream(stream).ok_or("the connection has closed")?.finish()?;
        }
        Event::Readable { stream, .. } => {
            let has_ended = host.read_available(stream, reply)?;
            if has_ended {
                host.shutdown_gracefully(now, Duration::from_secs(5));
            }
        }
        Event::Node(Closed { was_open: false, reason, .. }) => return Err(reason.into()),
        _ => {}
    }
    Ok(())
}

/// The loop: it moves bytes between the host and the socket, until the host has shut down.
fn run_client(address: &Multiaddr) -> septa::Result<Vec<u8>> {
    let start = std::time::Instant::now();
    let now = || Instant::EPOCH.saturating_add(start.elapsed());
    let mut buffer = vec![0; TRANSMIT_BUFFER];
    let mut reply = Vec::new();

    let mut host = Host::builder(septa::new_identity()?, new_seed()?).build(now())?;
    host.keep(now(), address)?;

    // For an IP address, the first output asks for a socket.
    let Some(Output::Action(Action::Connect { id, addr })) = host.poll(now(), &mut buffer) else {
        return Err("this loop resolves no names".into());
    };
    let mut socket = TcpStream::connect(addr.socket_addr().ok_or("this loop has only TCP")?)?;
    socket.set_nodelay(true)?;
    host.handle_connected(now(), id, Endpoints { local: socket.local_addr()?.to_multiaddr()?, remote: addr });

    loop {
        while let Some(output) = host.poll(now(), &mut buffer) {
            match output {
                Output::Transmit(transmit) => {
                    socket.write_all(&buffer[..transmit.len])?;
                    host.handle_sent(now(), id, &[]);
                }
                Output::Action(Action::Shutdown { .. }) => {
                    // This fails only if the peer has closed first.
                    let _ = socket.shutdown(Shutdown::Write);
                }
                Output::Action(_) => {}
                Output::Event(Event::ShutDown) => return Ok(reply),
                Output::Event(event) => handle(&mut host, now(), event, &mut reply)?,
            }
        }

        // A socket refuses a timeout of zero.
        let timeout = host.poll_timeout().map(|deadline| deadline.saturating_duration_since(now()));
        socket.set_read_timeout(timeout.map(|timeout| timeout.max(Duration::from_millis(1))))?;
        match socket.read(&mut buffer) {
            Ok(0) => host.handle_recv_eof(now(), id),
            Ok(len) => host.handle_recv(now(), id, &mut buffer[..len]),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            Err(error) => host.handle_failure(now(), id, &error.to_string()),
        }
        host.handle_timeout(now());
    }
}
