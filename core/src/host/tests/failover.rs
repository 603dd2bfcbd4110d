//! A path that dies without a word is replaced, and a healthy one is left alone.

use alloc::vec;
use core::assert_matches;

use super::delivery::{SECOND, dialed, open, reports};
use crate::{
    ProtocolId,
    channel::{ChannelOptions, Received},
    connection::{self, CloseReason},
    host::Event,
    node::{self, Intent},
    requests::{RequestOptions, Requests},
    testing::hosts::{addr, peer},
};

#[test]
fn a_message_arrives_within_10_seconds_whichever_end_sends_it() {
    // The listener knows no address of the dialer, unless the connection has been idle.
    for (from, to, is_idle) in [(0, 1, false), (0, 1, true), (1, 0, false), (1, 0, true)] {
        let mut net = dialed(1, &connection::Config::default());
        let sender = open(&mut net, from, ChannelOptions::default());
        let receiver = open(&mut net, to, ChannelOptions::default());
        net.hosts[from][sender].try_send(peer(to), vec![1]).unwrap();
        assert!(net.run(SECOND, |net| net.hosts[to][receiver].recv().is_some()));
        if is_idle {
            net.hosts[1].node_mut().add_peer(net.now, peer(0), &[addr(0)], Intent::Dormant).unwrap();
            net.wait(20 * SECOND);
        }

        net.silence_sockets();
        net.hosts[from][sender].try_send(peer(to), vec![2; 50_000]).unwrap();
        let has_arrived =
            net.run(10 * SECOND, |net| matches!(net.hosts[to][receiver].recv(), Some(Received::Message { .. })));
        assert!(has_arrived, "from {from}, idle: {is_idle}");

        net.wait(10 * SECOND);
        let is_told =
            |it: &Event| matches!(it, Event::Node(node::Event::Closed { reason: CloseReason::Failed { .. }, .. }));
        assert!(net.events[from].iter().any(is_told));
        assert_eq!(net.sockets.len(), 2);
        assert_eq!(reports(&mut net), []);
    }
}

#[test]
fn an_idle_stream_costs_only_the_keep_alive() {
    let mut net = dialed(1, &connection::Config::default());
    let sender = open(&mut net, 0, ChannelOptions::default());
    let receiver = open(&mut net, 1, ChannelOptions::default());
    net.hosts[0][sender].try_send(peer(1), vec![1]).unwrap();
    assert!(net.run(SECOND, |net| net.hosts[1][receiver].recv().is_some()));
    net.wait(40 * SECOND);

    // Each end sends four pings. Each leaves, arrives, is answered and is checked.
    let mut wake_ups = 0;
    net.run(60 * SECOND, |_| {
        wake_ups += 1;
        false
    });
    assert!(wake_ups <= 1 + 2 * 4 * 4, "{wake_ups}");
}

/// After an outage, the retransmissions of one direction can resume many seconds before those of the other.
#[test]
fn a_peer_that_is_heard_again_but_hears_nothing_does_not_delay_the_replacement_for_long() {
    let mut net = dialed(1, &connection::Config::default());
    let dialer = open(&mut net, 0, ChannelOptions::default());
    let listener = open(&mut net, 1, ChannelOptions::default());
    net.hosts[0][dialer].try_send(peer(1), vec![1]).unwrap();
    assert!(net.run(SECOND, |net| net.hosts[1][listener].recv().is_some()));
    net.hosts[1][listener].try_send(peer(0), vec![1]).unwrap();
    net.wait(6 * SECOND);

    net.silence_output(0);
    net.hosts[0][dialer].try_send(peer(1), vec![2]).unwrap();
    assert!(net.run(5 * SECOND, |net| net.sockets.len() > 2));

    for _ in 0..9 {
        net.hosts[1][listener].try_send(peer(0), vec![3]).unwrap();
        net.wait(SECOND);
    }
    assert_matches!(net.hosts[1][listener].recv(), Some(Received::Message { .. }));
}

#[test]
fn a_break_casts_no_doubt_on_a_response_that_arrived_seconds_before() {
    for (is_busy, has_arrived) in [(true, true), (false, true), (true, false), (false, false)] {
        let mut net = dialed(1, &connection::Config::default());
        let protocol = ProtocolId::from_static("/join/1");
        let create = |at| Requests::exchanges(peer(at), protocol.clone(), RequestOptions::default()).unwrap();
        let [server, client] = [0, 1].map(|at| net.hosts[at].run(net.now, create(at)).unwrap());
        let [_, inputs] = [0, 1].map(|at| open(&mut net, at, ChannelOptions::default()));

        net.hosts[1][client].request(net.now, peer(0), "join", 10 * SECOND).unwrap();
        net.wait(SECOND / 10);
        if !has_arrived {
            net.silence_output(0);
        }
        let request = net.hosts[0][server].next_request().unwrap();
        net.hosts[0][server].respond(request.id, "welcome").unwrap();
        for _ in 0..5 {
            if is_busy {
                net.hosts[1][inputs].try_send(peer(0), "input").unwrap();
            }
            net.wait(SECOND / 2);
        }

        let connection = net.hosts[0].connection_to(&peer(1)).unwrap();
        net.hosts[0].connection(connection).unwrap().handle_failure(net.now, "timed out");
        net.wait(SECOND);
        assert_eq!(reports(&mut net).is_empty(), has_arrived, "busy: {is_busy}");
    }
}
