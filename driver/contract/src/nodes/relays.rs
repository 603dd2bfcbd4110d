//! Nodes that meet through a relay, which is of the dialer's kind.

use std::assert_matches;

use septa_core::{
    Role,
    node::{Event, Path},
};
use septa_driver::channel::Received;
use septa_nat::{Config, Reachability, Reason, RelayConfig};

use super::{
    pair::{Pair, each_pair, end},
    streams::exchange,
    subject::{Form, Setup, Subject},
};
use crate::{
    ends::Ends,
    world::{identity, pattern},
};

/// Streams and channels work through a relay that has no limits.
pub fn streams_and_channels_pass_through_a_relay(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [relay, alice, bob] =
            meet(pair, Setup::default(), RelayConfig::allowing([identity(2).peer_id()]), false).await;
        let path = alice.link(&bob).unwrap().path;
        assert_eq!(path.circuit().map(|circuit| (circuit.relay, circuit.limit)), Some((relay.id, None)));
        let [near, far] = [&alice, &bob].map(|node| node.channel(Form::Named, Default::default()));
        far.send(&alice, b"relayed").await.unwrap();
        assert_matches!(near.recv().await, Received::Message { body, .. } if body == "relayed");
        end([&alice, &bob]).await;
        relay.shutdown().await;
    });
}

/// Behind a limited relay, streams wait until the connection is direct.
pub fn a_relayed_connection_becomes_direct(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [relay, alice, bob] = meet(pair, Setup::default(), RelayConfig::default(), true).await;
        for (from, to, role) in [(&alice, &bob, Role::Dialer), (&bob, &alice, Role::Listener)] {
            pair.eventually(|| from.link(to).is_some_and(|link| (link.path, link.role) == (Path::Direct, role))).await;
        }
        relay.shutdown().await;
        alice.ping(&bob).await;
        end([&alice, &bob]).await;
    });
}

/// Returns a relay, a node that has dialed through it, and the node that has echoed a stream of the dialer.
pub(super) async fn meet(pair: &Pair<'_>, setup: Setup, config: RelayConfig, hole_punching: bool) -> [Subject; 3] {
    let with = |nat| Setup { nat: Some(nat), ..setup.clone() };
    let relay = pair.start_dialer(3, with(Config { serve_relay: Some(config), ..Config::default() })).await;
    let alice = pair.start_dialer(1, with(Config::default())).await;
    let relays = Some(vec![relay.addr.clone()]);
    let bob = pair.start_listener(2, with(Config { relays, hole_punching, ..Config::default() })).await;

    let circuit = relay.addr.to_circuit().unwrap().with_peer(bob.id).unwrap();
    let expected =
        Reachability::BehindNat { relays: vec![circuit.clone()], symmetric: false, reason: Reason::PrivateAddresses };
    while bob.reachability().await != expected {
        pair.pause().await;
    }
    alice.connect(&circuit).await.unwrap();
    assert_eq!(alice.link(&bob).unwrap().path == Path::Direct, hole_punching);
    let first = alice.event(|event| if let Event::PathChanged { path, .. } = event { Some(path) } else { None }).await;
    assert_matches!(first, Path::Relayed(_));
    // More than a limited relay would carry, and more than a window.
    exchange(&alice, &bob, &pattern(300_000)).await;
    [relay, alice, bob]
}
