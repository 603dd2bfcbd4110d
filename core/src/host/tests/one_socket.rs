//! A loop around one blocking socket is never asked for a second one, and a loop with several keeps its failover.

use alloc::vec;

use super::delivery::{SECOND, cut, open};
use crate::{
    channel::{ChannelOptions, Received},
    connection::{self, CloseReason},
    host::Event,
    node::{self, Intent},
    protocol::identify::Info,
    testing::hosts::{Net, addr, peer},
};

/// Something that the loop of host 0 does once it is connected.
type Habit = fn(&mut Net);

/// Host 0 dials host 1 with a blocking `connect`.
fn dialed(intent: Intent) -> Net {
    let mut net = super::net(3, 1, &node::Config::default(), &connection::Config::default());
    dial(&mut net, 1, intent);
    net
}

fn dial(net: &mut Net, to: usize, intent: Intent) {
    net.hosts[0].node_mut().add_peer(net.now, peer(to), &[addr(to)], intent).unwrap();
    net.hosts[0].node_mut().connect(net.now, peer(to)).unwrap();
    net.connect_blocking(0, to);
    net.wait(SECOND);
}

fn sockets_of_dialer(net: &Net) -> usize {
    net.sockets.iter().filter(|(host, _)| *host == 0).count()
}

fn close_reason(net: &Net) -> Option<&CloseReason> {
    net.events[0].iter().find_map(|event| match event {
        Event::Node(node::Event::Closed { reason, .. }) => Some(reason),
        _ => None,
    })
}

/// Lets the path die while a ping is under way.
fn fall_silent(net: &mut Net) {
    net.silence_sockets();
    net.hosts[0].ping(net.now, &peer(1)).unwrap();
}

fn dials_beside(net: &mut Net) -> bool {
    let before = sockets_of_dialer(net);
    fall_silent(net);
    net.run(10 * SECOND, |net| sockets_of_dialer(net) > before)
}

#[test]
fn a_silent_connection_times_out_without_a_second_socket() {
    for intent in [Intent::Dormant, Intent::Persistent] {
        let mut net = dialed(intent);
        fall_silent(&mut net);
        assert!(net.run(40 * SECOND, |net| sockets_of_dialer(net) != 1));
        assert_eq!(sockets_of_dialer(&net), 0);
        assert_eq!(close_reason(&net), Some(&CloseReason::KeepAliveTimeout));
    }
}

#[test]
fn a_reset_after_a_silence_is_not_followed_by_a_dial() {
    let mut net = dialed(Intent::Dormant);
    fall_silent(&mut net);
    net.wait(5 * SECOND);
    cut(&mut net);
    assert!(net.run(SECOND, |net| close_reason(net).is_some()));
    assert!(!net.run(60 * SECOND, |net| sockets_of_dialer(net) > 0));
}

#[test]
fn a_channel_redials_once_the_socket_is_closed() {
    let mut net = dialed(Intent::Dormant);
    let sender = open(&mut net, 0, ChannelOptions::default());
    let receiver = open(&mut net, 1, ChannelOptions::default());
    net.hosts[0][sender].try_send(peer(1), vec![1]).unwrap();
    assert!(net.run(SECOND, |net| net.hosts[1][receiver].recv().is_some()));

    net.silence_sockets();
    net.hosts[0][sender].try_send(peer(1), vec![2]).unwrap();
    assert!(net.run(40 * SECOND, |net| {
        assert!(sockets_of_dialer(net) <= 1);
        matches!(net.hosts[1][receiver].recv(), Some(Received::Message { .. }))
    }));
}

#[test]
fn a_channel_does_not_redial_while_the_socket_serves_another_peer() {
    let mut net = dialed(Intent::Dormant);
    cut(&mut net);
    net.wait(SECOND);
    dial(&mut net, 2, Intent::Dormant);

    let sender = open(&mut net, 0, ChannelOptions::default());
    let receiver = open(&mut net, 1, ChannelOptions::default());
    net.hosts[0][sender].try_send(peer(1), vec![1]).unwrap();
    assert!(!net.run(10 * SECOND, |net| sockets_of_dialer(net) > 1));

    net.hosts[0].node_mut().disconnect(net.now, peer(2));
    assert!(net.run(10 * SECOND, |net| net.hosts[1][receiver].recv().is_some()));
}

#[test]
fn each_sign_of_several_sockets_turns_failover_on() {
    let signs: [(&str, Habit); 8] = [
        ("declares it", |net| net.hosts[0].set_several_sockets(true)),
        ("has two at once", |net| dial(net, 2, Intent::Dormant)),
        ("has UDP", |net| net.hosts[0].node_mut().enable_quic()),
        ("shares ports", |net| net.hosts[0].share_ports()),
        ("tags", |net| {
            let id = net.hosts[0].connection_to(&peer(1)).unwrap();
            net.hosts[0].set_tag(id, 7);
        }),
        ("announces", |net| {
            net.hosts[0].announce(Info { listen_addrs: vec![addr(0)], ..Info::default() }).unwrap();
        }),
        ("gives two addresses", |net| {
            net.hosts[0].node_mut().add_peer(net.now, peer(1), &[addr(9)], Intent::Dormant).unwrap();
        }),
        ("polls while it connects", |net| {
            net.hosts[0].node_mut().add_peer(net.now, peer(9), &[addr(9)], Intent::Dormant).unwrap();
            net.hosts[0].node_mut().connect(net.now, peer(9)).unwrap();
            net.wait(SECOND);
        }),
    ];
    for (sign, show) in signs {
        let mut net = dialed(Intent::Dormant);
        show(&mut net);
        assert!(dials_beside(&mut net), "a loop that {sign}");
    }
}

#[test]
fn a_loop_that_has_accepted_its_only_socket_has_failover() {
    let mut net = super::net(2, 1, &node::Config::default(), &connection::Config::default());
    net.hosts[0].node_mut().add_peer(net.now, peer(1), &[addr(1)], Intent::Dormant).unwrap();
    net.keep(1, 0);
    net.hosts[1].set_several_sockets(false);
    net.wait(SECOND);
    assert!(dials_beside(&mut net));
}

#[test]
fn a_declaration_of_one_socket_overrides_the_signs() {
    let mut net = dialed(Intent::Dormant);
    net.hosts[0].set_several_sockets(false);
    net.hosts[0].share_ports();
    net.hosts[0].node_mut().add_peer(net.now, peer(1), &[addr(9)], Intent::Dormant).unwrap();
    assert!(!dials_beside(&mut net));
}
