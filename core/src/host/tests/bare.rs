use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    Host, Instant, Seed,
    connection::{self, Event::*, codes},
    host::{Event, PingError},
    node::{self, Node},
    protocol::ping,
    testing::{
        credentials,
        hosts::{Net, addr, peer},
    },
};

const SECOND: Duration = Duration::from_secs(1);

/// A bare host that serves ping itself, connected to `others` ordinary ones.
fn connected(others: usize) -> Net {
    let mut net = super::net(others.saturating_add(1), 1, &node::Config::default(), &connection::Config::default());
    let node = Node::new(node::Config::default(), peer(0), Instant::EPOCH, Seed::from_bytes([9; 32])).unwrap();
    let config = connection::Config { protocols: [ping::PROTOCOL].into_iter().collect(), ..Default::default() };
    net.hosts[0] = Host::bare(node, config, credentials(1), Instant::EPOCH);
    (1..=others).for_each(|other| net.keep(other, 0));
    net.wait(SECOND);
    net
}

#[test]
fn a_bare_host_passes_events_on_and_runs_no_service() {
    let mut net = connected(1);
    let (now, id) = (net.now, net.hosts[0].connection_to(&peer(1)).unwrap());
    assert_eq!(net.hosts[0].ping(now, &peer(1)), Err(PingError::Bare));
    net.hosts[1].ping(now, &peer(0)).unwrap();
    net.wait(SECOND);
    let is_service = |event: &Event| matches!(event, Event::Pinged { .. } | Event::Identified { .. });
    assert!(!net.events.iter().flatten().any(is_service));
    net.hosts[0].handle_failure(now, id, "gone");
    net.wait(Duration::ZERO);
    let events = net.events[0].iter().filter_map(|event| match event {
        Event::Connection { event, .. } => Some(event.clone()),
        _ => None,
    });
    assert_eq!(events.collect::<Vec<_>>(), [Secured { peer: peer(1) }, Open, Ready, Incoming, Closed]);
    assert_eq!(net.hosts[0].held(), 0, "the unread stream does not keep the connection");
}

#[test]
fn the_node_of_a_bare_host_knows_of_a_connection_before_the_application() {
    let net = connected(1);
    let place = |wanted: fn(&Event) -> bool| net.events[0].iter().position(wanted).unwrap();
    let known = place(|event| matches!(event, Event::Node(node::Event::Opened { .. })));
    assert!(known < place(|event| matches!(event, Event::Connection { event: Open, .. })));
}

#[test]
fn two_connections_can_be_used_at_the_same_time() {
    let mut net = connected(2);
    let (now, host) = (net.now, &mut net.hosts[0]);
    let [one, other] = [1, 2].map(|number| host.connection_to(&peer(number)).unwrap());
    let listed = host.with_connection(one, |connection, mut parts| {
        assert!(parts.connection(one).is_none());
        for connection in [connection, parts.connection(other).unwrap()] {
            connection.close(now, codes::connection::NO_ERROR);
        }
        parts.connections()
    });
    assert_eq!(listed.unwrap(), [one, other]);
    net.wait(SECOND / 10);
    assert_eq!(net.hosts[0].held(), 0);
}

#[test]
fn a_slow_dial_is_listed_after_a_socket_that_was_accepted_in_the_meantime() {
    let mut net = super::net(2, 1, &node::Config::default(), &connection::Config::default());
    net.keep(0, 1);
    net.wait(Duration::ZERO);
    let (_, dialed) = net.sockets[0];
    let accepted = net.hosts[0].handle_accepted(net.now, node::Endpoints { local: addr(0), remote: addr(2) }).unwrap();
    net.wait(SECOND);
    assert!(dialed < accepted);
    assert_eq!(net.hosts[0].parts().connections(), [accepted, dialed]);
}

#[test]
fn a_ping_fails_at_once_if_the_peer_ends_the_stream_without_an_echo() {
    let mut net = connected(1);
    let connection = net.hosts[1].ping(net.now, &peer(0)).unwrap();
    net.wait(SECOND);

    let id = net.hosts[0].connection_to(&peer(1)).unwrap();
    net.hosts[0].with_connection(id, |connection, _| {
        let stream = connection.accept().unwrap();
        connection.stream(stream).finish().unwrap();
    });
    net.wait(SECOND);
    let outcome = Err(ping::Error::UnexpectedEof.into());
    assert!(net.events[1].contains(&Event::Pinged { peer: peer(0), connection, outcome }));
}
