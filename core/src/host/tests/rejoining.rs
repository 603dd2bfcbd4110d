//! A peer connects from a new process while its old connection still looks open.

use core::assert_matches;

use super::delivery::{SECOND, open};
use crate::{
    ProtocolId,
    channel::{Channel, ChannelOptions, Received},
    connection, node,
    requests::{RequestOptions, Requests},
    testing::hosts::{Net, peer},
};

/// The server and the client. Only the larger peer id decides between duplicate connections, so both orders matter.
const ORDERS: [(usize, usize); 2] = [(0, 1), (1, 0)];
/// The host that has the same key as the client.
const RESTARTED: usize = 2;

fn joined(server: usize, client: usize) -> Net {
    let create = |seed| super::net(3, seed, &node::Config::default(), &connection::Config::default());
    let mut net = create(1);
    net.hosts[RESTARTED] = create(2).hosts.remove(client);
    net.keep(client, server);
    net.wait(SECOND);
    net
}

/// Runs until the server has opened the new connection.
fn rejoin(net: &mut Net, server: usize, client: usize) {
    let client = peer(client);
    let old = net.hosts[server].connection_to(&client);
    net.keep(RESTARTED, server);
    assert!(net.run(SECOND, |net| net.hosts[server].connection_to(&client) != old));
}

#[test]
fn new_messages_go_to_the_new_process() {
    const PROTOCOL: ProtocolId = ProtocolId::from_static("/game/1");
    let kinds: [fn(usize) -> Channel; 3] = [
        |at| Channel::named(peer(at), "game", ChannelOptions::default()).unwrap(),
        |at| Channel::shared(peer(at), PROTOCOL, ChannelOptions::default()).unwrap(),
        |at| Channel::one_way(peer(at), PROTOCOL, ChannelOptions::default()).unwrap(),
    ];
    for create in kinds {
        for (server, client, has_crashed) in [(0, 1, true), (1, 0, true), (0, 1, false), (1, 0, false)] {
            let net = &mut joined(server, client);
            let sender = net.hosts[server].run(net.now, create(server)).unwrap();
            let [old, new] = [client, RESTARTED].map(|at| net.hosts[at].run(net.now, create(client)).unwrap());
            net.hosts[server][sender].try_send(peer(client), "before").unwrap();
            assert!(net.run(SECOND, |net| net.hosts[client][old].recv().is_some()));
            if has_crashed {
                net.silence_sockets();
            }

            rejoin(net, server, client);
            net.hosts[server][sender].try_send(peer(client), "after").unwrap();
            net.wait(SECOND / 4);
            let received = net.hosts[RESTARTED][new].recv();
            assert_matches!(&received, Some(Received::Message { body, .. }) if body == "after");
        }
    }
}

#[test]
fn a_stream_that_was_opened_after_the_crash_does_not_hold_messages_back() {
    for (server, client) in ORDERS {
        let net = &mut joined(server, client);
        let sender = open(net, server, ChannelOptions::default());
        let channel = Channel::named(peer(client), "data", ChannelOptions::default()).unwrap();
        let receiver = net.hosts[RESTARTED].run(net.now, channel).unwrap();
        net.silence_sockets();
        net.hosts[server][sender].try_send(peer(client), "first").unwrap();

        rejoin(net, server, client);
        assert!(net.run(SECOND / 4, |net| net.hosts[RESTARTED][receiver].recv().is_some()));
    }
}

#[test]
fn new_requests_go_to_the_new_process() {
    for (server, client) in ORDERS {
        let net = &mut joined(server, client);
        let create = |at| Requests::named(peer(at), "job", RequestOptions::default()).unwrap();
        let caller = net.hosts[server].run(net.now, create(server)).unwrap();
        let [old, new] = [client, RESTARTED].map(|at| net.hosts[at].run(net.now, create(client)).unwrap());
        net.hosts[server][caller].request(net.now, peer(client), "before", 10 * SECOND).unwrap();
        assert!(net.run(SECOND, |net| net.hosts[client][old].next_request().is_some()));
        net.silence_sockets();

        rejoin(net, server, client);
        net.hosts[server][caller].request(net.now, peer(client), "after", 10 * SECOND).unwrap();
        assert!(net.run(SECOND / 4, |net| net.hosts[RESTARTED][new].next_request().is_some()));
    }
}
