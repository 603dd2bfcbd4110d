//! Which pairs of routers get a direct connection, how soon, and what the application learns of it.

use std::{
    net::SocketAddr,
    task::{Context, Waker},
    time::Duration,
};

use futures_util::future::{join, join_all, join3};
use septa_core::{
    Role,
    node::{Prefix, Scope},
};
use septa_driver::{
    nat::{Circuit, Path, RelayConfig},
    node::{Event, ReachError, Subscription},
};
use septa_nat::dcutr::{DCUTR, wire::Message};
use septa_sim::NatOptions;

use super::{
    CARRIER, ECHO, FORWARDED, HOME, Internet, SECOND, SYMMETRIC, TestNode, assert_echoes,
    by_hand::{hear, tell},
    unlimited, waiting,
};

/// The time from `connect` until both ends know the final path.
const DECIDED_WITHIN: Duration = Duration::from_secs(3);

/// Waits until a relayed connection becomes direct, which returns true, or is known to stay relayed.
async fn becomes_direct(events: &mut Subscription) -> bool {
    loop {
        match events.next().await.unwrap() {
            Event::PathChanged { path: Path::Direct, .. } => return true,
            Event::StaysRelayed { .. } => return false,
            _ => {}
        }
    }
}

/// The paths of the connections from one host to another, as `peer_info` lists them.
fn paths(from: &TestNode, to: &TestNode) -> Vec<Path> {
    from.peer_info(&to.peer_id()).unwrap().connections.iter().map(|connection| connection.path).collect()
}

/// Connects two hosts through a relay, checks the outcome on both ends, and returns the time until it was known.
async fn meet(internet: &Internet, [dialer, listener]: [&TestNode; 2], is_limited: bool, is_direct: bool) -> Duration {
    let circuit = listener.circuit().await;
    let ([mut near, mut far], start) = ([dialer, listener].map(TestNode::path_events), internet.now());
    let (connected, near_is_direct, far_is_direct) =
        join3(dialer.connect_to(&circuit), becomes_direct(&mut near), becomes_direct(&mut far)).await;
    let took = internet.since(start);
    assert_eq!([near_is_direct, far_is_direct], [is_direct; 2]);
    match connected {
        Ok(connection) if is_limited => assert_eq!((connection.path(), is_direct), (Path::Direct, true)),
        Ok(connection) => assert_ne!(connection.path(), Path::Direct),
        Err(ReachError::OnlyLimitedRelay { .. }) if is_limited && !is_direct => {}
        Err(error) => panic!("{error}"),
    }
    internet.sleep(30 * SECOND).await;
    for (from, to) in [(dialer, listener), (listener, dialer)] {
        let paths = paths(from, to);
        assert!(paths.len() == 1 && (paths[0] == Path::Direct) == is_direct, "{paths:?}");
        from.connection(&to.peer_id()).unwrap().ping().await.unwrap();
    }
    assert_eq!([waiting(&mut near), waiting(&mut far)], [[], []]);
    took
}

/// Tries both ways round, both kinds of relay, and dialers with and without a connection to the relay.
fn assert_row([one, other]: [NatOptions; 2], is_direct: bool) {
    let mut times = Vec::new();
    for seed in 0..16 {
        let [is_swapped, is_limited, has_relay] = [1, 2, 4].map(|bit| seed & bit != 0);
        let (near, far) = if is_swapped { (other, one) } else { (one, other) };
        println!("{near:?} dials {far:?}; limited: {is_limited}, dialer has the relay: {has_relay}");
        times.push(Internet::run_seeded(seed, async |internet| {
            let relay = internet.relay(if is_limited { RelayConfig::default() } else { unlimited() }).await;
            let dialer = internet.behind(near, |node| if has_relay { relay.as_relay()(node) } else { node }).await;
            let listener = internet.behind(far, relay.as_relay()).await;
            meet(internet, [&dialer, &listener], is_limited, is_direct).await
        }));
    }
    println!("decided after {times:?}");
    assert!(times.iter().all(|time| *time <= DECIDED_WITHIN), "{times:?}");
}

#[test]
fn two_homes_connect_directly() {
    assert_row([HOME, HOME], true);
}

#[test]
fn a_carrier_and_a_home_connect_directly() {
    assert_row([CARRIER, HOME], true);
}

#[test]
fn two_carriers_connect_directly() {
    assert_row([CARRIER, CARRIER], true);
}

#[test]
fn a_forwarded_port_and_a_symmetric_nat_connect_directly() {
    assert_row([FORWARDED, SYMMETRIC], true);
}

#[test]
fn a_symmetric_nat_and_a_home_stay_relayed() {
    assert_row([SYMMETRIC, HOME], false);
}

#[test]
fn a_symmetric_nat_and_a_carrier_stay_relayed() {
    assert_row([SYMMETRIC, CARRIER], false);
}

#[test]
fn two_symmetric_nats_stay_relayed() {
    assert_row([SYMMETRIC, SYMMETRIC], false);
}

#[test]
fn the_sessions_with_a_hundred_homes_all_outlive_the_relay() {
    Internet::run(async |internet| {
        let relay = internet.relay(RelayConfig { max_circuits_per_peer: 100, ..unlimited() }).await;
        let operator = internet.behind(HOME, relay.as_relay()).await;
        let mut circuits = Vec::new();
        for _ in 0..100 {
            let device = internet.behind(HOME, relay.as_relay()).await;
            device.serve_echo();
            circuits.push(device.circuit().await);
        }

        let sessions = join_all(circuits.iter().map(|circuit| operator.open(circuit, ECHO))).await;
        // The replaced circuits can still be closing, which the relay reports.
        let _ = relay.shutdown_gracefully(SECOND).await;
        for session in sessions {
            assert_echoes(&mut session.unwrap()).await;
        }
    });
}

#[test]
fn hosts_in_one_home_meet_at_their_local_addresses() {
    for (seed, router) in (0..).zip([HOME, CARRIER, SYMMETRIC]) {
        Internet::run_seeded(seed, async |internet| {
            let relay = internet.relay(RelayConfig::default()).await;
            let ip = internet.add_router(router, &[2, 3]).ip();
            let (dialer, listener) =
                (internet.start(ip, |node| node).await, internet.start(ip, relay.as_relay()).await);
            let took = meet(internet, [&dialer, &listener], true, true).await;
            println!("decided after {took:?}");
            assert!(took <= DECIDED_WITHIN, "{took:?}");
            assert_eq!(dialer.connection(&listener.peer_id()).unwrap().remote_addr(), listener.private);
        });
    }
}

#[test]
fn hosts_that_dial_each_other_at_once_end_with_one_connection() {
    for (seed, delay) in (0..).zip((0..=400).step_by(20).map(Duration::from_millis)) {
        let (router, is_direct) = if seed % 3 == 2 { (SYMMETRIC, false) } else { (HOME, true) };
        Internet::run_seeded(seed, async |internet| {
            let relay = internet.relay(RelayConfig::default()).await;
            let alice = internet.behind(router, relay.as_relay()).await;
            let bob = internet.behind(HOME, relay.as_relay()).await;
            let (of_alice, of_bob, start) = (alice.circuit().await, bob.circuit().await, internet.now());
            let late = async {
                internet.sleep(delay).await;
                bob.connect_to(&of_alice).await
            };
            for outcome in <[_; 2]>::from(join(alice.connect_to(&of_bob), late).await) {
                match outcome {
                    Ok(connection) => assert_eq!((connection.path(), is_direct), (Path::Direct, true), "{delay:?}"),
                    Err(error) => {
                        assert!(!is_direct && matches!(error, ReachError::OnlyLimitedRelay { .. }), "{error}")
                    }
                }
            }
            assert!(internet.since(start) <= DECIDED_WITHIN, "{delay:?}: {:?}", internet.since(start));
            internet.sleep(30 * SECOND).await;
            assert_eq!([paths(&alice, &bob).len(), paths(&bob, &alice).len()], [1, 1], "{delay:?}");
        });
    }
}

#[test]
fn events_connections_and_peer_info_agree_on_each_path() {
    Internet::run(async |internet| {
        let relay = internet.relay(unlimited()).await;
        let (alice, bob) = (internet.behind(HOME, |node| node).await, internet.behind(HOME, relay.as_relay()).await);
        let (mut events, peer, addr) = (alice.path_events(), bob.peer_id(), bob.circuit().await);
        let relayed = alice.connect_to(&addr).await.unwrap();
        let path =
            Path::Relayed(Circuit { relay: relay.peer_id(), limit: None, is_restricted: false, scope: Scope::Global });
        assert_eq!((relayed.path(), paths(&alice, &bob)), (path, vec![path]));
        assert_eq!(relayed.remote_addr(), relay.addr.to_circuit().unwrap());
        assert_eq!(waiting(&mut events), [Event::PathChanged { peer, connection: relayed.id().unwrap(), path }]);

        let changed = events.next().await.unwrap();
        let direct = alice.connection(&peer).unwrap();
        assert_eq!(changed, Event::PathChanged { peer, connection: direct.id().unwrap(), path: Path::Direct });
        assert_eq!((direct.path(), paths(&alice, &bob)), (Path::Direct, vec![path, Path::Direct]));
        assert_eq!(direct.remote_addr(), bob.addr.without_peer().unwrap());
        relayed.closed().await;
        let far = bob.connection(&alice.peer_id()).unwrap();
        assert_eq!((direct.role(), far.role(), far.path()), (Role::Dialer, Role::Listener, Path::Direct));
    });
}

#[test]
fn either_end_can_turn_hole_punching_off() {
    for near_punches in [false, true] {
        Internet::run(async |internet| {
            let relay = internet.relay(RelayConfig::default()).await;
            let dialer = internet.behind(HOME, |node| node.hole_punching(near_punches)).await;
            let listener = internet.behind(HOME, |node| relay.as_relay()(node).hole_punching(!near_punches)).await;
            // The listener of a circuit begins the punch, and the dialer waits 5 s for that.
            let took = meet(internet, [&dialer, &listener], true, false).await;
            assert!(took <= if near_punches { 6 * SECOND } else { SECOND }, "{took:?}");
        });
    }
}

#[test]
fn a_banned_address_in_a_punch_is_not_dialed() {
    Internet::run(async |internet| {
        let relay = internet.relay(unlimited()).await;
        let (mut addrs, mut acceptors) = (Vec::new(), Vec::new());
        for _ in ["banned", "not banned"] {
            addrs.push(SocketAddr::new(internet.make_public(internet.next_host()), 80));
            acceptors.push(internet.add_host().listen(([0; 4], 80).into()).await.unwrap());
        }
        let alice = internet.behind(HOME, |node| node).await;
        let bob = internet.behind(HOME, |node| relay.as_relay()(node).hole_punching(false)).await;
        alice.ban(Prefix::host(addrs[0].ip()), None).unwrap();
        alice.connect_to(&bob.circuit().await).await.unwrap().ping().await.unwrap();

        let mut stream = bob.open_stream(&alice.peer_id(), &[DCUTR]).await.unwrap();
        tell(&mut stream, &Message::Connect(addrs).encode()).await;
        hear(&mut stream).await;
        tell(&mut stream, &Message::Sync.encode()).await;
        internet.sleep(10 * SECOND).await;
        let cx = &mut Context::from_waker(Waker::noop());
        let is_dialed: Vec<bool> = acceptors.iter_mut().map(|acceptor| acceptor.poll_accept(cx).is_ready()).collect();
        assert_eq!(is_dialed, [false, true]);
    });
}
