//! Connections whose addresses change.

use std::net::IpAddr;

use septa_core::{
    ExpectedPeer, Instant, Seed,
    node::{BanSubject, Prefix},
    quic::{self, MAX_DATAGRAM_LEN},
};

use super::*;
use crate::{
    Quic,
    migration::{MAX_HELD, MAX_UNVALIDATED},
    testing::{host_with, peer},
};

/// Runs for a second in which a NAT shows the first host at `public`. `watch` sees each step.
fn run_behind(net: &mut Net, public: SocketAddr, mut watch: impl FnMut(&mut Net)) {
    for _ in 0..100 {
        net.step();
        watch(net);
        net.in_flight.retain(|datagram| datagram.to != socket(0));
        for datagram in &mut net.in_flight {
            if datagram.from == socket(0) {
                datagram.from = public;
            } else if datagram.to == public {
                datagram.to = socket(0);
            }
        }
    }
}

fn seen_at(net: &Net) -> SocketAddr {
    let id = net.hosts[1].connection_to(&peer(0)).unwrap();
    net.hosts[1].node().endpoints(id).unwrap().remote.socket().unwrap().1
}

fn ban(net: &mut Net, addr: SocketAddr) {
    net.hosts[1].node_mut().ban(net.now, BanSubject::Prefix(Prefix::host(addr.ip())), None).unwrap();
}

/// Two connected hosts, of which the first is about to send on the stream.
fn sending() -> (Net, StreamId) {
    let mut net = Net::new(2, &Config::default(), &real());
    connect(&mut net, 0, 1);
    let id = stream(&mut net);
    net.run(SECOND, |_| false);
    net.connection(0, 1).unwrap().stream(id).write(b"moved").unwrap();
    (net, id)
}

fn has_arrived(net: &mut Net, id: StreamId) -> bool {
    net.connection(1, 0).unwrap().stream(id).read(&mut [0; 9]) == Ok(5)
}

#[test]
fn a_connection_follows_its_dialer_to_another_port_or_ip() {
    for public in [SocketAddr::new(socket(0).ip(), 7), socket(9)] {
        let (mut net, id) = sending();
        run_behind(&mut net, public, |_| {});
        assert!(has_arrived(&mut net, id));
        assert_eq!(seen_at(&net), public);

        ban(&mut net, public);
        assert!(net.connection(1, 0).is_none());
    }
}

#[test]
fn a_banned_ip_is_not_heard_and_does_not_end_the_connection() {
    let (mut net, id) = sending();
    ban(&mut net, socket(9));
    run_behind(&mut net, socket(9), |net| assert!(net.in_flight.iter().all(|datagram| datagram.to != socket(9))));
    assert!(!has_arrived(&mut net, id));
    assert_eq!(seen_at(&net), socket(0));
    assert!(net.run(5 * SECOND, |net| has_arrived(net, id)));
}

#[test]
fn a_connection_moves_only_to_an_ip_with_room_and_frees_its_old_place() {
    let mut net = Net::new(2, &Config::default(), &real());
    let limits = node::Config { max_per_prefix: 1, ..node::Config::default() };
    net.hosts[1] = host_with(limits, 1, 0, &Config::default(), &real());
    let occupy = |net: &mut Net, remote| {
        let [local, remote] = [socket(1), remote].map(septa_core::Multiaddr::from_socket_addr);
        net.hosts[1].handle_accepted(net.now, node::Endpoints { local, remote }).is_ok()
    };
    connect(&mut net, 0, 1);
    let id = stream(&mut net);
    assert!(occupy(&mut net, socket(8)));

    for (public, expected) in [(socket(8), socket(0)), (socket(9), socket(9))] {
        net.connection(0, 1).unwrap().stream(id).write(b"x").unwrap();
        run_behind(&mut net, public, |_| {});
        assert_eq!(seen_at(&net), expected);
    }
    assert!(!occupy(&mut net, socket(9)));
    assert!(occupy(&mut net, socket(0)));
}

#[test]
fn a_ban_during_the_validation_closes_the_connection() {
    let (mut net, _) = sending();
    let mut is_banned = false;
    run_behind(&mut net, socket(9), |net| {
        if !is_banned && net.in_flight.iter().any(|datagram| datagram.to == socket(9)) {
            ban(net, socket(9));
            is_banned = true;
        }
    });
    assert!(net.connection(1, 0).is_none());
}

/// The dialer answers the challenge of its old address, so a wrong response arrives from the forged one.
#[test]
fn authentic_packets_with_a_forged_source_do_not_move_the_connection() {
    let (mut net, id) = sending();
    for _ in 0..300 {
        net.step();
        for datagram in net.in_flight.iter_mut().filter(|datagram| datagram.from == socket(0)) {
            datagram.from = socket(9);
        }
        assert_eq!(seen_at(&net), socket(0));
    }

    net.connection(1, 0).unwrap().stream(id).write(b"back").unwrap();
    assert!(net.run(10 * SECOND, |net| net.connection(0, 1).unwrap().stream(id).read(&mut [0; 9]) == Ok(4)));
    assert_eq!(seen_at(&net), socket(0));
}

#[test]
fn datagrams_that_wait_for_a_verdict_are_limited() {
    for (forged, is_heard) in [(MAX_HELD - 1, true), (MAX_HELD, false)] {
        let (mut net, id) = sending();
        net.step();
        let authentic = Datagram { from: socket(9), ..net.in_flight.remove(0) };
        for number in 0..forged {
            let mut datagram = Datagram { from: socket(10 + number), ..authentic.clone() };
            datagram.data.push(0);
            net.in_flight.push(datagram);
        }
        net.in_flight.push(authentic);

        net.step();
        assert_eq!(has_arrived(&mut net, id), is_heard);
    }
}

/// A dialer on every address of its machine, connected to the second host.
struct Roaming {
    net: Net,
    endpoint: Box<dyn quic::Endpoint>,
    connection: Box<dyn quic::Connection>,
    longest: usize,
}

impl Roaming {
    fn new(may_fragment: bool) -> Self {
        let seed = || Seed::from_bytes([1; 32]);
        let mut quic = Quic::new(Arc::new(septa_tls::testing::tls(1, real())), seed());
        let endpoint = quic.may_fragment(may_fragment).endpoint(([0, 0, 0, 0], 4001).into());
        let setup = quic::Setup {
            key: 0,
            expected: ExpectedPeer::Any,
            seed: seed(),
            config: &Default::default(),
            congestion: Default::default(),
        };
        let connection = endpoint.dial(socket(1), None).start(Instant::EPOCH, setup).unwrap();
        Self { net: Net::new(2, &Config::default(), &real()), endpoint, connection, longest: 0 }
    }

    /// Pings, and runs for two seconds in which `ips` work. The system prefers the first.
    fn run(&mut self, ips: &[IpAddr]) {
        self.connection.ping();
        for _ in 0..200 {
            self.net.step();
            let now = self.net.now;
            for Datagram { from, to, data } in self.net.in_flight.drain(..).filter(|it| ips.contains(&it.to.ip())) {
                let mut datagrams = Datagrams::new(self.endpoint.socket(), from, data.len());
                datagrams.local_ip = Some(to.ip());
                self.endpoint.handle_datagrams(now, &datagrams, &data);
            }
            self.connection.handle_datagrams(now);
            self.connection.handle_timeout(now);

            let mut out = [0; MAX_DATAGRAM_LEN];
            while let Some(sent) = self.connection.poll_transmit(now, &mut out) {
                self.longest = self.longest.max(sent.len);
                if let Some(ip) = sent.local_ip.or(ips.first().copied()).filter(|ip| ips.contains(ip)) {
                    let data = out[..sent.len].to_vec();
                    self.net.in_flight.push(Datagram { from: (ip, 4001).into(), to: sent.remote, data });
                }
            }
        }
    }
}

#[test]
fn a_dialer_keeps_its_source_address_while_that_works() {
    let old = socket(8).ip();
    let new = socket(9).ip();
    let mut dialer = Roaming::new(false);
    for ips in [&[old][..], &[new, old], &[], &[new, old]] {
        dialer.run(ips);
        assert_eq!(seen_at(&dialer.net).ip(), old, "{ips:?}");
    }

    for ips in [&[new][..], &[old, new]] {
        dialer.run(ips);
        assert_eq!(seen_at(&dialer.net).ip(), new, "{ips:?}");
        assert_eq!(dialer.connection.path().local.ip(), new);
    }
}

#[test]
fn only_a_socket_that_does_not_fragment_discovers_the_mtu() {
    for (may_fragment, longest) in [(true, 1200), (false, MAX_DATAGRAM_LEN)] {
        let mut dialer = Roaming::new(may_fragment);
        dialer.run(&[socket(8).ip()]);
        assert_eq!(dialer.longest, longest);
    }
}

#[test]
fn a_socket_that_begins_to_listen_keeps_its_connections() {
    let mut net = Net::new(3, &Config::default(), &real());
    let mut quic = Quic::new(Arc::new(septa_tls::testing::tls(1, real())), Seed::from_bytes([1; 32]));
    quic.dial_from(&mut net.hosts[0], socket(0));
    connect(&mut net, 0, 1);
    let id = stream(&mut net);

    quic.listen(&mut net.hosts[0], socket(0));
    net.connection(1, 0).unwrap().stream(id).write(b"back").unwrap();
    assert!(net.run(SECOND, |net| net.connection(0, 1).unwrap().stream(id).read(&mut [0; 9]) == Ok(4)));
    connect(&mut net, 2, 0);
}

#[test]
fn an_ip_that_does_not_respond_gets_few_datagrams() {
    let (mut net, id) = sending();
    let silent = socket(9).ip();
    let mut sent = 0;
    for port in 1..=150 {
        net.connection(0, 1).unwrap().stream(id).write(b"x").unwrap();
        net.step();
        sent += net.in_flight.iter().filter(|datagram| datagram.to.ip() == silent).count();
        for datagram in net.in_flight.iter_mut().filter(|datagram| datagram.from == socket(0)) {
            datagram.from = SocketAddr::new(silent, port);
        }
    }
    assert_eq!(sent, 2 * usize::from(MAX_UNVALIDATED));
}
