use alloc::{sync::Arc, vec::Vec};
use core::{net::IpAddr, time::Duration};

use super::sockets::connected;
use crate::{
    Multiaddr, SignedPeerRecord,
    connection::{self, OpenError, RefuseReason, codes},
    host::{Event, PingError},
    node,
    protocol::{
        identify::{self, Info},
        perf, ping,
    },
    testing::{
        hosts::{LATENCY, Net, addr, peer},
        identity,
    },
};

const SECOND: Duration = Duration::from_secs(1);

fn agent(net: &Net, host: usize) -> Option<&str> {
    let id = net.hosts[host].connection_to(&peer(1 - host))?;
    net.hosts[host].remote_info(id)?.info().agent_version.as_deref()
}

#[test]
fn hosts_identify_each_other_and_push_what_changes() {
    let mut net = super::net(2, 1, &node::Config::default(), &connection::Config::default());
    for (host, name) in ["alice", "bob"].into_iter().enumerate() {
        let info = Info { agent_version: Some(name.into()), listen_addrs: [addr(host)].into(), ..Info::default() };
        net.hosts[host].announce(info).unwrap();
    }
    net.keep(0, 1);
    assert!(net.run(SECOND, |net| agent(net, 0) == Some("bob") && agent(net, 1) == Some("alice")));
    // The address of a peer that has dialed is learned from what it says.
    assert_eq!(net.hosts[1].node().book().dial_addrs(&peer(0)).cloned().collect::<Vec<_>>(), [addr(0)]);
    let info = Info { agent_version: Some("alicia".into()), ..Info::default() };
    net.hosts[0].announce(info).unwrap();
    net.events[1].clear();
    assert!(net.run(2 * SECOND, |net| agent(net, 1) == Some("alicia")));
    let connection = net.hosts[1].connection_to(&peer(0)).unwrap();
    assert!(net.events[1].contains(&Event::Identified { peer: peer(0), connection }));
}

#[test]
fn a_ping_measures_the_round_trip_and_answers_all_who_asked() {
    let mut net = connected(&connection::Config::default());
    net.events[0].clear();
    let now = net.now;
    let connection = net.hosts[0].ping(now, &peer(1)).unwrap();
    assert_eq!(net.hosts[0].ping(now, &peer(1)), Ok(connection));
    net.wait(SECOND);
    let pinged = Event::Pinged { peer: peer(1), connection, outcome: Ok(LATENCY * 2) };
    assert_eq!(net.events[0].iter().filter(|event| **event == pinged).count(), 1);
    let opened = net.hosts[0].connection_ref(connection).unwrap().stats().streams_opened;
    for _ in 0..20 {
        net.events[0].clear();
        let now = net.now;
        net.hosts[0].ping(now, &peer(1)).unwrap();
        net.wait(SECOND);
        assert!(net.events[0].contains(&pinged));
    }
    assert_eq!(net.hosts[0].connection_ref(connection).unwrap().stats().streams_opened, opened, "they share a stream");
    net.wait(ping::REUSE_LIMIT);
    assert!(net.hosts[0].connection_ref(connection).unwrap().is_idle());
}

#[test]
fn a_ping_fails_when_there_is_no_connection_or_it_is_lost() {
    let mut net = connected(&connection::Config::default());
    let now = net.now;
    assert_eq!(net.hosts[0].ping(now, &peer(9)), Err(PingError::Open(OpenError::NotOpen)));
    let connection = net.hosts[0].ping(now, &peer(1)).unwrap();
    net.cut((0, connection));
    net.wait(LATENCY);
    let closed = Event::Pinged { peer: peer(1), connection, outcome: Err(PingError::Closed) };
    let place = net.events[0].iter().position(|event| *event == closed).expect("it is told");
    let last = |event: &Event| matches!(event, Event::Node(node::Event::Closed { .. }));
    assert!(net.events[0].iter().position(last) > Some(place), "the end of the connection comes last");
}

#[test]
fn open_pings_of_a_peer_do_not_shut_out_its_identify() {
    let mut net = connected(&connection::Config::default());
    net.wait(SECOND);
    let now = net.now;
    let pings = [(); 10].map(|()| net.hosts[0].open(now, &peer(1), &[ping::PROTOCOL]).unwrap());
    let query = net.hosts[0].open(now, &peer(1), &[identify::PROTOCOL]).unwrap();
    net.wait(SECOND);
    let reason = RefuseReason::Reset(codes::stream::RESOURCE_LIMIT);
    let is_refused = |stream| net.events[0].contains(&Event::Refused { stream, tag: 0, reason: reason.clone() });
    assert_eq!(pings.into_iter().position(is_refused), Some(ping::MAX_INBOUND_STREAMS));
    assert!(net.hosts[0].stream(query).unwrap().read(&mut [0; 10]).is_ok());
}

#[test]
fn a_ping_waits_until_a_stream_can_be_opened() {
    let mut net = connected(&connection::Config::default());
    net.wait(SECOND);
    let now = net.now;
    let streams = Vec::from_iter(core::iter::from_fn(|| net.hosts[0].open(now, &peer(1), &[identify::PROTOCOL]).ok()));
    let connection = net.hosts[0].ping(now, &peer(1)).unwrap();
    streams.into_iter().for_each(|stream| net.hosts[0].stream(stream).unwrap().reset(0));
    net.wait(SECOND);
    assert!(net.events[0].contains(&Event::Pinged { peer: peer(1), connection, outcome: Ok(LATENCY * 2) }));
}

/// Announces an address of host 1, and returns the record that host 0 then has.
fn announce(net: &mut Net, addr: &str) -> Option<SignedPeerRecord> {
    net.hosts[1].announce(Info { listen_addrs: [addr.parse().unwrap()].into(), ..Info::default() }).unwrap();
    net.wait(2 * SECOND);
    net.hosts[0].remote_info(net.hosts[0].connection_to(&peer(1))?)?.peer_record().cloned()
}

#[test]
fn a_host_signs_its_addresses_and_again_when_they_change() {
    let mut net = connected(&connection::Config::default());
    assert_eq!(announce(&mut net, "/ip4/10.0.0.2/tcp/1"), None);
    assert!(net.hosts[1].sign_addrs(net.now, 1000 * SECOND, Arc::new(identity(2))));
    let first = announce(&mut net, "/ip4/10.0.0.2/tcp/1").unwrap();
    assert_eq!((first.peer_id(), first.seq()), (peer(1), 1_000_000_000_000));
    // It stands for the address at which the peer has arrived.
    let second = announce(&mut net, "/ip4/0.0.0.0/tcp/4001").unwrap();
    assert_eq!(second.addrs(), [addr(1)]);
    assert!(second.is_newer_than(&first));
}

#[test]
fn a_host_that_loses_its_address_drops_the_connection_and_no_longer_announces_it() {
    let mut net = connected(&connection::Config::default());
    let (old, new) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 9]));
    let stays: Multiaddr = "/dns4/example.org/tcp/1".parse().unwrap();
    net.hosts[0].announce(Info { listen_addrs: [addr(0), stays.clone()].into(), ..Info::default() }).unwrap();
    net.hosts[0].handle_interfaces(net.now, &[old]);
    net.wait(2 * SECOND);
    let first = net.hosts[0].connection_to(&peer(1));
    net.hosts[0].handle_interfaces(net.now, &[new]);
    net.wait(SECOND);
    assert!(net.hosts[0].connection_to(&peer(1)) > first);
    let info = net.hosts[1].remote_info(net.hosts[1].connection_to(&peer(0)).unwrap()).unwrap();
    assert_eq!(info.addrs(), [stays]);
}

#[test]
fn a_download_of_perf_ends_when_its_client_resets_the_stream() {
    let mut net = connected(&connection::Config::default());
    net.hosts[1].serve_perf(net.now, u64::MAX);
    net.wait(2 * SECOND);
    let server = net.hosts[1].connection_to(&peer(0)).unwrap();
    let stream = net.hosts[0].open(net.now, &peer(1), &[perf::PROTOCOL]).unwrap();
    net.hosts[0].stream(stream).unwrap().write(&u64::MAX.to_be_bytes()).unwrap();
    net.hosts[0].stream(stream).unwrap().finish().unwrap();
    net.wait(SECOND);
    assert!(!net.hosts[1].connection_ref(server).unwrap().is_idle());

    net.hosts[0].stream(stream).unwrap().reset(0);
    net.wait(SECOND);
    assert!(net.hosts[1].connection_ref(server).unwrap().is_idle());
}
