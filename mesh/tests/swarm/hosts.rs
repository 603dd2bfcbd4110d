//! Topics and discovery on a `Host`, as an embedder runs them.

use std::{iter, sync::Arc, time::Duration};

use septa_core::{
    Host, Instant, Seed, connection,
    host::Running,
    node,
    protocol::identify::Info,
    testing::{
        hosts::{Net, addr, peer},
        identity, providers,
    },
};
use septa_mesh::{
    bootstrap::Bootstrap,
    exchange::PeerExchange,
    gossip::{Event, Gossip},
};

use crate::network::SECOND;

/// Joins a topic, knowing only the address of host 0.
fn join(host: &mut Host, number: usize, now: Instant) -> Running<Gossip> {
    let (identity, mut seed) = (Arc::new(identity(number as u8 + 1)), Seed::from_bytes([number as u8; 32]));
    host.announce(Info { listen_addrs: vec![addr(number)], ..Info::default() }).unwrap();
    // A real program reads the date, or peers would ignore its records and messages after a restart.
    let unix_time = Duration::from_secs(1_800_000_000);
    assert!(host.sign_addrs(now, unix_time, identity.clone()));
    let first = Vec::from_iter((number > 0).then(|| addr(0)));
    host.run(now, Bootstrap::new(Default::default(), first, seed.child("bootstrap"))).unwrap();
    host.run(now, PeerExchange::new(Default::default(), peer(number), seed.child("exchange"))).unwrap();
    let gossip =
        Gossip::new(Default::default(), identity, providers().remove(0), seed, now, unix_time.as_nanos() as u64)
            .unwrap();
    let gossip = host.run(now, gossip).unwrap();
    host[gossip].subscribe(now, "news").unwrap();
    gossip
}

#[test]
fn hosts_find_each_other_through_one_and_talk_on_after_it_has_left() {
    let mut net = Net::new(4, 1, &node::Config::default(), &connection::Config::default(), &providers()[0]);
    let topics = Vec::from_iter(net.hosts.iter_mut().enumerate().map(|(number, host)| join(host, number, net.now)));
    net.wait(60 * SECOND);
    net.hosts[0].shutdown(net.now);
    net.wait(SECOND);
    net.hosts[1][topics[1]].publish(net.now, "news", b"hello").unwrap();
    net.wait(SECOND);
    for reader in [2, 3] {
        let messages = iter::from_fn(|| net.hosts[reader].next_event(topics[reader])).filter_map(|event| match event {
            Event::Message(message) => Some((message.author, message.data)),
            _ => None,
        });
        assert_eq!(Vec::from_iter(messages), [(Some(peer(1)), "hello".into())]);
    }
}
