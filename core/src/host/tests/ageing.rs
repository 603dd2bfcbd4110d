//! Idle clients and departed peers give way to the application's current work.

use super::delivery::{SECOND, open};
use crate::{
    ProtocolId,
    channel::ChannelOptions,
    connection,
    host::Running,
    node::{self, Intent},
    protocol::ping,
    requests::{RequestOptions, Requests},
    testing::hosts::{Net, addr, peer},
};

const SERVER: usize = 0;
const CLIENT: usize = 1;
const NEWCOMER: usize = 11;

fn add_peer(net: &mut Net, at: usize, other: usize) {
    net.hosts[at].node_mut().add_peer(net.now, peer(other), &[addr(other)], Intent::Dormant).unwrap();
}

fn connect(net: &mut Net, client: usize) {
    add_peer(net, client, SERVER);
    net.hosts[client].node_mut().connect(net.now, peer(SERVER)).unwrap();
}

fn requests(net: &mut Net, at: usize) -> Running<Requests> {
    net.hosts[at].run(net.now, Requests::named(peer(at), "jobs", RequestOptions::default()).unwrap()).unwrap()
}

/// Creates a full server that protects all of its clients but one.
fn full_server() -> Net {
    let node = node::Config { max_inbound: 10, reserved_connections: 0, ..node::Config::default() };
    let protocols = ["/meshsub/1.1.0", "/own/1", "/libp2p/circuit/relay/0.2.0/hop"].map(ProtocolId::from_static);
    let connection = connection::Config { protocols: protocols.into_iter().collect(), ..Default::default() };
    let mut net = super::net(NEWCOMER + 1, 1, &node, &connection);

    for client in CLIENT..NEWCOMER {
        connect(&mut net, client);
        add_peer(&mut net, SERVER, client);
        net.hosts[SERVER].node_mut().protect(net.now, peer(client), client != CLIENT).unwrap();
    }
    net.wait(SECOND);
    net
}

/// Returns whether a newcomer makes the server close the unprotected client. Calls `work` every second.
fn gives_way(net: &mut Net, mut work: impl FnMut(&mut Net)) -> bool {
    net.wait(2 * SECOND);
    connect(net, NEWCOMER);
    for _ in 0..25 {
        work(net);
        net.wait(SECOND);
    }

    for protected in CLIENT + 1..NEWCOMER {
        assert!(net.hosts[SERVER].connection_to(&peer(protected)).is_some());
    }
    net.hosts[SERVER].node().stats().counters.connections_trimmed > 0
}

#[test]
fn a_channel_keeps_its_place_while_it_carries_messages_or_its_peer_is_kept() {
    for (is_active, is_kept) in [(true, false), (false, true), (false, false)] {
        let net = &mut full_server();
        let [server, client] = [SERVER, CLIENT].map(|at| open(net, at, ChannelOptions::default()));
        net.hosts[CLIENT][client].try_send(peer(SERVER), "first").unwrap();
        net.hosts[SERVER][server].try_send(peer(CLIENT), "reply").unwrap();
        if is_kept {
            net.keep(SERVER, CLIENT);
        }

        let has_given_way = gives_way(net, |net| {
            if is_active {
                net.hosts[CLIENT][client].try_send(peer(SERVER), "more").unwrap();
            }
        });
        assert_eq!(has_given_way, !is_active && !is_kept);
    }
}

#[test]
fn a_channel_that_waits_for_a_slow_reader_keeps_its_place() {
    let net = &mut full_server();
    let mut options = ChannelOptions::default();
    options.config.max_received_messages = 1;
    let [_, client] = [SERVER, CLIENT].map(|at| open(net, at, options.clone()));
    for _ in 0..200 {
        net.hosts[CLIENT][client].try_send(peer(SERVER), [7; 1000]).unwrap();
    }
    assert!(!gives_way(net, |_| {}));
}

#[test]
fn a_call_in_either_direction_keeps_its_place_until_it_is_answered() {
    for (caller, handler) in [(CLIENT, SERVER), (SERVER, CLIENT)] {
        let net = &mut full_server();
        let [calling, handling] = [caller, handler].map(|at| requests(net, at));
        net.hosts[caller][calling].request(net.now, peer(handler), "poll", 600 * SECOND).unwrap();
        net.wait(SECOND);
        let request = net.hosts[handler][handling].next_request().unwrap();
        assert!(!gives_way(net, |_| {}), "caller {caller}");

        net.hosts[handler][handling].respond(request.id, "done").unwrap();
        assert!(gives_way(net, |_| {}), "caller {caller}");
    }
}

#[test]
fn ping_gives_way_but_no_subscriber_circuit_or_stream_of_the_application() {
    for (protocol, is_idle) in [
        (ProtocolId::from_static("/own/1"), false),
        (ProtocolId::from_static("/libp2p/circuit/relay/0.2.0/hop"), false),
        (ProtocolId::from_static("/meshsub/1.1.0"), false),
        (ping::PROTOCOL, true),
    ] {
        let net = &mut full_server();
        net.hosts[CLIENT].open(net.now, &peer(SERVER), core::slice::from_ref(&protocol)).unwrap();
        assert_eq!(gives_way(net, |_| {}), is_idle, "{protocol}");
    }
}

#[test]
fn a_call_takes_the_redial_of_its_peer_out_of_the_background() {
    let config = node::Config { max_dials: 2, ..node::Config::default() };
    let net = &mut super::net(10, 1, &config, &connection::Config::default());
    let [calling, handling] = [SERVER, 9].map(|at| requests(net, at));
    for client in 1..10 {
        add_peer(net, SERVER, client);
        connect(net, client);
    }
    net.wait(5 * SECOND);
    for client in 1..10 {
        net.cut((SERVER, net.hosts[SERVER].connection_to(&peer(client)).unwrap()));
    }
    net.wait(SECOND);

    for client in 1..10 {
        assert!(net.hosts[SERVER].node_mut().redial(net.now, peer(client)));
    }
    net.hosts[SERVER][calling].request(net.now, peer(9), "now", 10 * SECOND).unwrap();
    assert!(net.run(SECOND, |net| net.hosts[9][handling].next_request().is_some()));
    assert_eq!(net.hosts[SERVER].connection_to(&peer(8)), None, "the call has waited for the other redials");
}
