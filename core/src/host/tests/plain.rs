//! The calls of a first program: the builder, `keep`, `write` and `read_available`.

use alloc::{boxed::Box, format, sync::Arc, vec, vec::Vec};
use core::{assert_matches, error::Error, mem, time::Duration};

use crate::{
    Host, Instant, ProtocolId, Seed,
    connection::{self, ReadError, WriteError},
    host::{BuildError, Event, HostBuilder, MAX_COLLECTED, StreamId},
    node::{self, Event::Opened, Intent, WallTime},
    testing::{
        hosts::{Net, addr, peer},
        identity,
    },
};

const ECHO: ProtocolId = ProtocolId::from_static("/echo/1");
const SECOND: Duration = Duration::from_secs(1);
const CLIENT: usize = 0;
const SERVER: usize = 1;

fn builder(host: usize) -> HostBuilder {
    Host::builder(identity(host as u8 + 1), Seed::from_bytes([host as u8; 32]))
}

fn connected() -> Net {
    let mut net = super::net(2, 1, &node::Config::default(), &connection::Config::default());
    net.hosts[CLIENT] = builder(CLIENT).build(net.now).unwrap();
    net.hosts[SERVER] = builder(SERVER).serve(ECHO).build(net.now).unwrap();
    assert_eq!(net.hosts[CLIENT].keep(net.now, format!("10.0.0.2:4001/p2p/{}", peer(SERVER))), Ok(peer(SERVER)));
    net.wait(SECOND);
    net
}

fn open(net: &mut Net) -> StreamId {
    net.hosts[CLIENT].open(net.now, &peer(SERVER), &[ECHO]).unwrap()
}

fn accepted(net: &mut Net) -> StreamId {
    net.wait(SECOND);
    let mut events = net.events[SERVER].iter();
    events.find_map(|event| if let Event::Accepted { stream, .. } = event { Some(*stream) } else { None }).unwrap()
}

/// Reads only when the server is told to, until the stream ends.
fn collect(net: &mut Net) -> Vec<u8> {
    let mut received = Vec::new();
    let has_ended = net.run(10 * SECOND, |net| {
        for event in mem::take(&mut net.events[SERVER]) {
            if let Event::Readable { stream, .. } = event {
                return net.hosts[SERVER].read_available(stream, &mut received).unwrap();
            }
        }
        false
    });
    assert!(has_ended, "only {} bytes have arrived", received.len());
    received
}

#[test]
fn the_first_program_gets_a_reply_on_each_connection() -> Result<(), Box<dyn Error>> {
    let mut net = connected();
    let mut reply = Vec::new();
    for second in 0..20 {
        let now = net.now;
        let host = &mut net.hosts[CLIENT];
        for event in net.events[CLIENT].drain(..) {
            match event {
                Event::Node(Opened { peer, .. }) => {
                    let stream = host.open(now, &peer, &[ECHO])?;
                    host.write(stream, b"hello")?;
                }
                Event::Negotiated { stream, .. } | Event::Readable { stream, .. } => {
                    host.read_available(stream, &mut reply)?;
                }
                _ => {}
            }
        }

        let server = &mut net.hosts[SERVER];
        for event in net.events[SERVER].drain(..) {
            if let Event::Accepted { stream, .. } = event {
                let mut request = Vec::new();
                server.read_available(stream, &mut request)?;
                server.write(stream, request)?;
                server.stream(stream).unwrap().finish()?;
            }
        }
        if second == 5 {
            net.cut(net.sockets[0]);
        }
        net.wait(SECOND);
    }
    assert_eq!(reply, b"hellohello");
    Ok(())
}

#[test]
fn a_write_of_several_windows_arrives_whole_despite_a_shutdown() {
    let mut net = connected();
    let stream = open(&mut net);
    let data: Vec<u8> = (0..700_000).map(|index| (index % 251) as u8).collect();

    net.hosts[CLIENT].write(stream, &data).unwrap();
    net.hosts[CLIENT].stream(stream).unwrap().finish().unwrap();
    net.hosts[CLIENT].shutdown_gracefully(net.now, 60 * SECOND);
    assert!(collect(&mut net) == data);
}

#[test]
fn a_write_at_the_quota_takes_nothing_and_is_woken() {
    let mut net = connected();
    let stream = open(&mut net);
    accepted(&mut net);
    let quota = connection::Config::default().yamux.send_quota;

    net.hosts[CLIENT].write(stream, vec![0; quota - 1]).unwrap();
    net.hosts[CLIENT].write(stream, "a").unwrap();
    assert_eq!(net.hosts[CLIENT].write(stream, "b"), Err(WriteError::Blocked));
    net.wait(SECOND);
    assert!(net.events[CLIENT].contains(&Event::Writable { stream, tag: 0 }));

    net.hosts[CLIENT].write(stream, "c").unwrap();
    net.hosts[CLIENT].stream(stream).unwrap().finish().unwrap();
    assert_eq!(collect(&mut net)[quota - 1..], *b"ac");
}

#[test]
fn collecting_stops_beyond_the_limit_and_loses_nothing() {
    let mut net = connected();
    let outbound = open(&mut net);
    net.hosts[CLIENT].write(outbound, "a").unwrap();
    let stream = accepted(&mut net);

    let mut collected = vec![0; MAX_COLLECTED];
    assert_eq!(net.hosts[SERVER].read_available(stream, &mut collected), Ok(false));
    net.hosts[CLIENT].write(outbound, "b").unwrap();
    net.wait(SECOND);
    assert_eq!(net.hosts[SERVER].read_available(stream, &mut collected), Err(ReadError::TooLong(MAX_COLLECTED)));

    let mut rest = collected.split_off(MAX_COLLECTED);
    assert_eq!(net.hosts[SERVER].read_available(stream, &mut rest), Ok(false));
    assert_eq!(rest, b"ab");
}

#[test]
fn a_lost_connection_is_not_the_end_of_the_stream() {
    let mut net = connected();
    let outbound = open(&mut net);
    net.hosts[CLIENT].write(outbound, "half").unwrap();
    let stream = accepted(&mut net);
    net.hosts[SERVER].handle_reset(net.now, stream.connection);

    let mut received = Vec::new();
    assert_matches!(net.hosts[SERVER].read_available(stream, &mut received), Err(ReadError::ConnectionLost(_)));
    assert_eq!(received, b"half");
    assert_matches!(net.hosts[SERVER].write(stream, "late"), Err(WriteError::ConnectionLost(_)));
}

#[test]
fn no_event_follows_an_end_that_was_read() {
    let mut net = connected();
    let outbound = open(&mut net);
    let stream = accepted(&mut net);
    net.events[SERVER].clear();

    // The end reaches the server, which reads before it polls.
    net.hosts[CLIENT].stream(outbound).unwrap().finish().unwrap();
    let mut wire = [0; 1000];
    let len = net.hosts[CLIENT].connection(outbound.connection).unwrap().poll_transmit(net.now, &mut wire).unwrap();
    net.hosts[SERVER].handle_recv(net.now, stream.connection, &mut wire[..len]);
    assert_eq!(net.hosts[SERVER].read_available(stream, &mut Vec::new()), Ok(true));

    net.hosts[SERVER].handle_reset(net.now, stream.connection);
    net.wait(SECOND);
    assert!(!net.events[SERVER].contains(&Event::Readable { stream, tag: 0 }));
}

#[test]
fn an_address_that_is_not_kept_changes_nothing() {
    let now = Instant::EPOCH;
    let mut config = node::Config::default();
    config.book.max_peers = 1;
    let mut host = builder(CLIENT).config(config).build(now).unwrap();
    host.keep(now, addr(SERVER).with_peer(peer(SERVER)).unwrap()).unwrap();

    let revision = host.node().book().revision();
    for (address, code) in [
        ("10.0.0.2:4001".into(), "invalid_address"),
        (format!("quic://10.0.0.2/p2p/{}", peer(SERVER)), "invalid_address"),
        (format!("ws://10.0.0.2/p2p/{}", peer(SERVER)), "invalid_address"),
        (format!("10.0.0.3/p2p/{}", peer(2)), "limit_reached"),
    ] {
        assert_eq!(host.keep(now, &address).unwrap_err().code(), code, "{address}");
    }

    let own = format!("10.0.0.1/p2p/{}", peer(CLIENT));
    assert_eq!(host.keep(now, own), Ok(peer(CLIENT)));
    assert_eq!(host.node().book().revision(), revision);
}

#[test]
fn the_builder_checks_its_settings_and_restores_a_book() {
    let net = connected();
    let mut config = connection::Config::default();
    Arc::make_mut(&mut config.yamux).send_quota = 0;
    let built = builder(CLIENT).connection_config(config).build(net.now);
    assert_matches!(built, Err(BuildError::Config(_)));

    let wall = WallTime::from_secs(1_000_000);
    let snapshot = net.hosts[CLIENT].node().snapshot(net.now, wall);
    let (host, _) = builder(CLIENT).restore(net.now, snapshot, wall).unwrap();
    assert_eq!(host.node().book().intent(&peer(SERVER)), Some(Intent::Persistent));
}
