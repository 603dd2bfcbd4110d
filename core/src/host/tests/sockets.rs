use alloc::vec::Vec;
use core::time::Duration;

use super::outputs;
use crate::{
    ConnectionId, Instant, ProtocolId,
    connection::{self, CloseReason, MAX_RECV, ReadError, codes},
    host::{Action, Event, MAX_CLOSED, Output, StreamId},
    node::{self, Endpoints},
    testing::hosts::{LATENCY, Net, addr, peer},
};

const ECHO: ProtocolId = ProtocolId::from_static("/echo/1");
const SECOND: Duration = Duration::from_secs(1);

fn config() -> connection::Config {
    connection::Config { protocols: [ECHO].into_iter().collect(), ..Default::default() }
}

/// Two hosts with a connection.
pub(super) fn connected(connection: &connection::Config) -> Net {
    let mut net = super::net(2, 1, &node::Config::default(), connection);
    net.keep(0, 1);
    assert!(net.run(SECOND, |net| (0..2).all(|host| net.hosts[host].connection_to(&peer(1 - host)).is_some())));
    net
}

fn connection_of(net: &Net, host: usize) -> ConnectionId {
    net.hosts[host].connection_to(&peer(1 - host)).expect("a connection")
}

/// Takes the stream that the other host has opened.
fn accepted(net: &mut Net, host: usize) -> StreamId {
    let mut found = None;
    assert!(net.run(SECOND, |net| {
        found = net.events[host].iter().find_map(|event| match event {
            Event::Accepted { stream, .. } => Some(*stream),
            _ => None,
        });
        found.is_some()
    }));
    found.expect("a stream")
}

fn read_all(net: &mut Net, host: usize, stream: StreamId) -> Vec<u8> {
    let (mut all, mut buffer) = (Vec::new(), [0; 5000]);
    let is_over = net.run(100 * SECOND, |net| {
        loop {
            match net.hosts[host].stream(stream).expect("it was not released").read(&mut buffer) {
                Ok(0) => return true,
                Ok(count) => all.extend_from_slice(&buffer[..count]),
                Err(ReadError::Blocked) => return false,
                Err(error) => panic!("{error}"),
            }
        }
    });
    assert!(is_over, "{} bytes came", all.len());
    all
}

#[test]
fn a_stream_carries_data_and_the_tags_come_back() {
    let mut net = connected(&config());
    let (near, now) = (connection_of(&net, 0), net.now);
    net.hosts[0].set_tag(near, 77);
    let id = net.hosts[0].open(now, &peer(1), &[ECHO]).unwrap();
    let mut stream = net.hosts[0].stream(id).unwrap();
    stream.set_tag(5);
    stream.write(b"question").unwrap();
    stream.finish().unwrap();
    let far = accepted(&mut net, 1);
    assert_eq!(read_all(&mut net, 1, far), b"question");
    let mut stream = net.hosts[1].stream(far).unwrap();
    stream.write(b"answer").unwrap();
    stream.finish().unwrap();
    stream.release();
    assert_eq!(read_all(&mut net, 0, id), b"answer");
    assert!(net.events[0].contains(&Event::Negotiated { stream: id, tag: 5 }));
    assert!(net.events[0].contains(&Event::Readable { stream: id, tag: 5 }));

    net.hosts[0].stream(id).unwrap().release();
    let now = net.now;
    net.hosts[0].connection(near).unwrap().close(now, codes::connection::NO_ERROR);
    let mut tags = Vec::new();
    let mut buffer = [0; 1000];
    while let Some(output) = net.hosts[0].poll(now, &mut buffer) {
        match output {
            Output::Transmit(transmit) => {
                assert_eq!(transmit.tag, 77);
                net.hosts[0].handle_sent(now, transmit.id, &[]);
            }
            Output::Action(Action::Shutdown { tag, .. } | Action::Close { tag, .. }) => {
                tags.push(tag);
                net.hosts[0].handle_reset(now, near);
            }
            _ => {}
        }
    }
    assert_eq!(tags, [77, 77]);
}

#[test]
fn input_of_any_length_is_taken() {
    let mut net = connected(&config());
    let now = net.now;
    let id = net.hosts[0].open(now, &peer(1), &[ECHO]).unwrap();
    let far = accepted(&mut net, 1);
    net.wait(SECOND);
    let now = net.now;
    // Gathered as by a loop that reads seldom.
    let (mut wire, mut buffer) = (Vec::new(), std::vec![0; 70_000]);
    for _ in 0..8 {
        net.hosts[0].stream(id).unwrap().write(&[7; 30_000]).unwrap();
        while let Some(Output::Transmit(transmit)) = net.hosts[0].poll(now, &mut buffer) {
            wire.extend_from_slice(&buffer[..transmit.len]);
            net.hosts[0].handle_sent(now, transmit.id, &[]);
        }
    }
    assert!(wire.len() > MAX_RECV);
    net.hosts[1].handle_recv(now, far.connection, &mut wire);
    let mut count = 0;
    while let Ok(read) = net.hosts[1].stream(far).unwrap().read(&mut buffer) {
        count += read;
    }
    assert_eq!(count, 240_000);
}

#[test]
fn what_came_before_a_connection_was_lost_can_be_read_and_then_nothing_is_held() {
    let mut net = connected(&config());
    let (now, near) = (net.now, connection_of(&net, 0));
    let id = net.hosts[0].open(now, &peer(1), &[ECHO]).unwrap();
    net.hosts[0].stream(id).unwrap().write(b"last words").unwrap();
    let far = accepted(&mut net, 1);
    net.cut((0, near));
    assert!(net.run(SECOND, |net| net.events[1].iter().any(is_closed)));
    let mut buffer = [0; 100];
    let count = net.hosts[1].stream(far).expect("it was not released").read(&mut buffer).unwrap();
    assert_eq!(&buffer[..count], b"last words");
    assert_eq!(net.hosts[1].slots.len(), 1);
    net.hosts[1].stream(far).unwrap().release();
    outputs(&mut net.hosts[1], now);
    assert_eq!((net.hosts[1].slots.len(), net.hosts[1].stream(far).is_none()), (0, true));
}

#[test]
fn a_connection_can_be_forgotten_as_soon_as_its_end_is_told() {
    let mut net = connected(&config());
    let now = net.now;
    let id = net.hosts[0].open(now, &peer(1), &[ECHO]).unwrap();
    net.hosts[0].stream(id).unwrap().write(b"unread").unwrap();
    let far = accepted(&mut net, 1).connection;
    net.hosts[1].handle_failure(now, far, "gone");
    let host = &mut net.hosts[1];
    while let Some(output) = host.poll(now, &mut [0; 1000]) {
        if matches!(&output, Output::Event(event) if is_closed(event)) {
            host.forget(far);
        }
    }
    assert_eq!((host.slots.len(), host.closed.len()), (0, 0));
}

fn is_closed(event: &Event) -> bool {
    matches!(event, Event::Node(node::Event::Closed { .. }))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn closed_connections_that_nobody_reads_have_a_limit() {
    let limits =
        node::Config { backoff: node::Backoff { initial: LATENCY, ..Default::default() }, ..Default::default() };
    let mut net = super::net(2, 1, &limits, &config());
    net.keep(0, 1);
    for round in 0..MAX_CLOSED + 5 {
        assert!(
            net.run(1000 * SECOND, |net| {
                (0..2).all(|host| net.hosts[host].connection_to(&peer(1 - host)).is_some())
            })
        );
        let (now, near) = (net.now, connection_of(&net, 0));
        let id = net.hosts[0].open(now, &peer(1), &[ECHO]).unwrap();
        net.hosts[0].stream(id).unwrap().write(b"unread").unwrap();
        accepted(&mut net, 1);
        net.cut((0, near));
        net.wait(LATENCY * 2);
        net.events.iter_mut().for_each(Vec::clear);
        assert!(net.hosts[1].slots.len() <= MAX_CLOSED + 1, "{round}");
    }
    assert!(net.hosts[1].slots.len() >= MAX_CLOSED);
    assert!(net.hosts[1].closed.len() <= MAX_CLOSED);
}

#[test]
fn a_shutdown_tells_when_it_is_complete() {
    let mut net = connected(&config());
    let now = net.now;
    for host in &mut net.hosts {
        host.shutdown_gracefully(now, 60 * SECOND);
    }
    assert!(net.run(10 * SECOND, |net| net.events.iter().all(|events| events.last() == Some(&Event::ShutDown))));
    assert_eq!(net.sockets, []);
    for host in &mut net.hosts {
        assert!(host.is_idle());
        assert_eq!(
            (host.slots.len(), host.deadlines.len(), host.poll_timeout(), outputs(host, now).pop()),
            (0, 0, None, None)
        );
    }
}

#[test]
fn the_deadline_of_a_shutdown_is_not_blamed_on_the_peer() {
    let mut net = connected(&config());
    let (start, host) = (net.now, &mut net.hosts[0]);
    let id = host.open(start, &peer(1), &[ECHO]).unwrap();
    host.stream(id).unwrap().write(&[1; 10_000]).unwrap();
    host.shutdown_gracefully(start, LATENCY);
    let now = start.saturating_add(LATENCY);
    host.handle_timeout(now);
    let reason = outputs(host, now).into_iter().find_map(|output| match output {
        Output::Event(Event::Node(node::Event::Closed { reason, .. })) => Some(reason),
        _ => None,
    });
    assert_eq!(reason, Some(CloseReason::DrainTimeout));
}

#[test]
fn a_host_without_sockets_shuts_down_at_once() {
    let mut net = super::net(1, 1, &node::Config::default(), &config());
    net.hosts[0].shutdown_gracefully(Instant::EPOCH, 60 * SECOND);
    assert_eq!(outputs(&mut net.hosts[0], Instant::EPOCH), [Output::Event(Event::ShutDown)]);
}

#[test]
fn only_progress_delays_the_end_of_a_full_socket() {
    for (slow_seconds, closed_after) in [(0, 3), (4, 7)] {
        let mut net = connected(&connection::Config { write_stall_timeout: 3 * SECOND, ..config() });
        net.wait(SECOND);
        let (start, near, mut buffer) = (net.now, connection_of(&net, 0), [0; 5000]);
        let host = &mut net.hosts[0];
        let id = host.open(start, &peer(1), &[ECHO]).unwrap();
        host.stream(id).unwrap().write(&[1; 10_000]).unwrap();
        let Some(Output::Transmit(transmit)) = host.poll(start, &mut buffer) else { panic!("no output") };
        host.handle_sent(start, near, &buffer[10..transmit.len]);
        assert_eq!(outputs(host, start), [], "the socket is full");
        let is_stall = |output: &Output| {
            matches!(output, Output::Event(Event::Node(node::Event::Closed { reason: CloseReason::WriteStall, .. })))
        };
        let closed = (1..10).find(|second| {
            let now = start.saturating_add(*second * SECOND);
            host.handle_flushed(now, near, usize::from(*second <= slow_seconds));
            assert_eq!(host.unsent(near), &buffer[10 + slow_seconds.min(*second) as usize..transmit.len]);
            host.handle_timeout(now);
            outputs(host, now).iter().any(is_stall)
        });
        assert_eq!(closed, Some(closed_after));
    }
}

#[test]
fn sockets_take_turns() {
    let mut net = super::net(3, 1, &node::Config::default(), &config());
    net.keep(0, 1);
    net.keep(0, 2);
    net.wait(SECOND);
    let (now, host) = (net.now, &mut net.hosts[0]);
    let streams = [1, 2].map(|other| host.open(now, &peer(other), &[ECHO]).unwrap());
    for stream in streams {
        host.stream(stream).unwrap().write(&[1; 10_000]).unwrap();
    }
    for stream in streams.repeat(4) {
        let Some(Output::Transmit(transmit)) = host.poll(now, &mut [0; 1000]) else { panic!("no output") };
        assert_eq!(transmit.id, stream.connection);
        host.handle_sent(now, transmit.id, &[]);
    }
}

#[test]
fn what_comes_late_for_a_socket_changes_nothing() {
    let mut net = connected(&config());
    let near = connection_of(&net, 0);
    let now = net.now;
    net.hosts[0].shutdown_gracefully(now, 60 * SECOND);
    assert!(net.run(10 * SECOND, |net| net.events[0].contains(&Event::ShutDown)));
    let (host, now) = (&mut net.hosts[0], net.now);
    let endpoints = Endpoints { local: addr(0), remote: addr(1) };
    for id in [near, ConnectionId::from_bits(0), ConnectionId::from_bits(u64::MAX)] {
        host.handle_recv(now, id, &mut [1, 2, 3]);
        host.handle_recv_eof(now, id);
        host.handle_reset(now, id);
        host.handle_failure(now, id, "gone");
        host.handle_sent(now, id, b"unsent");
        host.handle_flushed(now, id, 1);
        host.handle_connected(now, id, endpoints.clone());
        host.handle_dial_failed(now, id, node::DialFailure::TimedOut);
        host.set_tag(id, 1);
        host.forget(id);
        assert!(host.connection(id).is_none() && host.remote_info(id).is_none());
    }
    assert_eq!((outputs(host, now).pop(), host.poll_timeout()), (None, None));
    assert!(host.is_idle());
}

#[test]
fn a_dial_that_fails_closes_its_socket_and_is_tried_again() {
    let mut net = super::net(1, 1, &node::Config::default(), &config());
    net.keep(0, 7);
    net.wait(10 * SECOND);
    let failed = |event: &&Event| matches!(event, Event::Node(node::Event::DialFailed { .. }));
    assert!(net.events[0].iter().filter(failed).count() >= 3);
    assert_eq!((net.sockets.len(), net.hosts[0].slots.len()), (0, 0));
}

#[test]
fn a_dial_that_is_given_up_before_anybody_heard_of_it_asks_for_nothing() {
    let mut net = super::net(1, 1, &node::Config::default(), &config());
    net.keep(0, 1);
    net.hosts[0].shutdown_gracefully(Instant::EPOCH, 60 * SECOND);
    let outputs = outputs(&mut net.hosts[0], Instant::EPOCH);
    assert!(outputs.iter().all(|output| matches!(output, Output::Event(_))), "{outputs:?}");
    assert_eq!(outputs.last(), Some(&Output::Event(Event::ShutDown)));
    assert!(net.hosts[0].is_idle() && net.hosts[0].held() == 0);
}

#[test]
fn the_stream_of_a_peer_that_pings_does_not_keep_a_closed_connection() {
    let mut net = connected(&config());
    let now = net.now;
    // As rust-libp2p does, it keeps the stream for the next ping.
    let ping = net.hosts[0].open(now, &peer(1), &[crate::protocol::ping::PROTOCOL]).unwrap();
    net.hosts[0].stream(ping).unwrap().write(&[7; 32]).unwrap();
    net.wait(SECOND);
    let far = connection_of(&net, 1);
    net.hosts[1].connection(far).unwrap().close(now, codes::connection::NO_ERROR);
    net.wait(5 * SECOND);
    assert!(net.hosts[1].connection(far).is_none(), "nothing is left to read");
}
