//! Relays, routers and nodes that start again.

use std::{
    assert_matches,
    net::Ipv4Addr,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_contract::world::ECHO;
use septa_core::{Identity, Multiaddr};
use septa_driver::{
    FileStorage, Node,
    nat::{Path, RelayConfig},
    node::{Component, Event, EventFilter, EventKind, Intent, Subscription},
    runtime::Runtime,
};
use septa_sim::plan::{Fault, Restart, Timed};

use super::{CARRIER, HOME, Internet, SECOND, TestNode, assert_echoes, tcp, unlimited, waiting};

const DOWNTIMES: [Duration; 3] = [SECOND, Duration::from_secs(30), Duration::from_secs(600)];

fn relay_identity() -> Identity {
    Identity::from_ed25519_seed([1; 32])
}

async fn start_relay(runtime: Arc<dyn Runtime>, latest: Arc<Mutex<Option<Node>>>) {
    let node = Node::builder(relay_identity()).serve_relay(RelayConfig::default()).build(runtime).unwrap();
    node.bind(&tcp(Ipv4Addr::UNSPECIFIED.into())).await.unwrap();
    *latest.lock().unwrap() = Some(node);
}

fn health_events(host: &TestNode) -> Subscription {
    host.subscribe(EventFilter::new().kind(EventKind::Failing).kind(EventKind::Recovered))
}

/// Dials from a new home until that works, and returns how long it took.
async fn time_to_reach(internet: &Internet, circuit: &Multiaddr) -> Duration {
    let (start, visitor) = (internet.now(), internet.behind(HOME, |node| node).await);
    while visitor.connect_to(circuit).await.is_err() {
        internet.sleep(SECOND / 4).await;
    }
    internet.since(start)
}

fn assert_reachable_after(downtime: Duration, crashes: bool, seed: u64) {
    Internet::run_seeded(seed, async |internet| {
        let (id, latest) = (relay_identity().peer_id(), Arc::<Mutex<Option<Node>>>::default());
        let (addr, booted) = (tcp(internet.make_public(1)).with_peer(id).unwrap(), latest.clone());
        let host = internet.boot("relay", move |boot| start_relay(boot.runtime, booted.clone()));
        internet.hosts.set(host.get());
        let bob = internet.behind(HOME, |node| node.relays([addr])).await;
        let (mut events, circuit) = (health_events(&bob), bob.circuit().await);
        time_to_reach(internet, &circuit).await;

        let relay = latest.lock().unwrap().take().unwrap();
        if crashes {
            let fault = Fault::Crash { host, restart: Restart::Same };
            internet.play(&[Timed { at: Duration::ZERO, length: downtime, fault }]).unwrap();
        } else {
            let _ = relay.shutdown_gracefully(30 * SECOND).await;
        }
        internet.sleep(downtime / 2).await;
        assert_eq!(bob.relay_addrs().await.unwrap_err().errors[0].0, id);
        internet.sleep(downtime / 2).await;
        if !crashes {
            start_relay(relay.runtime().clone(), latest.clone()).await;
        }

        let took = time_to_reach(internet, &circuit).await;
        println!("down for {downtime:?}, reached {took:?} after the start");
        assert!(took <= 10 * SECOND, "{took:?}");
        internet.sleep(60 * SECOND).await;
        let (events, component) = (waiting(&mut events), Component::Relay(id));
        assert_matches!(&events[0], Event::Failing { component: failing, .. } if *failing == component, "{events:?}");
        assert_eq!(events[1..], [Event::Recovered { component }]);
        internet.nodes.borrow_mut().insert(0, latest.lock().unwrap().take().unwrap());
    });
}

#[test]
fn a_node_is_reached_within_ten_seconds_after_its_relay_has_quit_and_started() {
    (0..3).for_each(|seed| DOWNTIMES.into_iter().for_each(|downtime| assert_reachable_after(downtime, false, seed)));
}

#[test]
fn a_node_is_reached_within_ten_seconds_after_its_relay_has_crashed_and_started() {
    (0..3).for_each(|seed| DOWNTIMES.into_iter().for_each(|downtime| assert_reachable_after(downtime, true, seed)));
}

#[test]
fn a_node_is_reached_again_after_its_router_has_restarted() {
    Internet::run(async |internet| {
        let relay = internet.relay(RelayConfig::default()).await;
        let router = internet.add_router(HOME, &[internet.next_host()]);
        let bob = internet.start(router.ip(), relay.as_relay()).await;
        let (mut events, circuit) = (health_events(&bob), bob.circuit().await);
        internet.restart_router(router);
        let took = time_to_reach(internet, &circuit).await;
        println!("reached {took:?} after the restart");
        // Only keep-alive shows that the mapping is lost, which takes up to 35 s.
        assert!(took <= 45 * SECOND, "{took:?}");
        let events = waiting(&mut events);
        assert_matches!(events[..], [Event::Failing { .. }, Event::Recovered { .. }], "{events:?}");
    });
}

#[test]
fn a_direct_connection_that_dies_is_punched_again() {
    Internet::run(async |internet| {
        let relay = internet.relay(RelayConfig::default()).await;
        let router = internet.add_router(CARRIER, &[internet.next_host()]);
        let alice = internet.start(router.ip(), |node| node).await;
        let bob = internet.behind(HOME, relay.as_relay()).await;
        alice.add_peer(bob.peer_id(), &[bob.circuit().await], Intent::Persistent).unwrap();
        let first = alice.connect(bob.peer_id()).await.unwrap();
        // The circuit has closed by then.
        internet.sleep(10 * SECOND).await;
        internet.restart_router(router);
        first.closed().await;
        let (lost, mut events) = (internet.now(), alice.path_events());
        while !matches!(events.next().await, Some(Event::PathChanged { path: Path::Direct, .. })) {}
        println!("direct again after {:?}", internet.since(lost));
        assert!(internet.since(lost) <= 10 * SECOND, "{:?}", internet.since(lost));
    });
}

#[test]
fn a_direct_connection_is_punched_again_although_a_stream_has_kept_the_circuit() {
    Internet::run(async |internet| {
        let relay = internet.relay(unlimited()).await;
        let alice = internet.behind(HOME, |node| node).await;
        let bob = internet.behind(HOME, relay.as_relay()).await;
        bob.serve_echo();
        alice.add_peer(bob.peer_id(), &[bob.circuit().await], Intent::Persistent).unwrap();
        let circuit = alice.connect(bob.peer_id()).await.unwrap();
        let mut session = circuit.open_stream(&[ECHO]).await.unwrap();
        internet.sleep(20 * SECOND).await;

        let direct = alice.connection(&bob.peer_id()).unwrap();
        assert_eq!((direct.path(), circuit.path() == Path::Direct), (Path::Direct, false));
        direct.close(0);
        direct.closed().await;
        internet.sleep(10 * SECOND).await;

        assert_eq!(alice.connection(&bob.peer_id()).unwrap().path(), Path::Direct);
        assert_echoes(&mut session).await;
    });
}

#[test]
fn a_hole_is_punched_although_the_last_connection_to_the_relay_still_exists() {
    Internet::run(async |internet| {
        let relay = internet.relay(RelayConfig::default()).await;
        let bob = internet.behind(HOME, relay.as_relay()).await;
        let alice = internet.behind(CARRIER, |node| node).await;
        // This starts NAT traversal, which shares the listener's port.
        alice.reachability().await;
        let (local, remote) = (([0; 4], super::PORT).into(), relay.addr.socket_addr().unwrap());
        let _lingering = alice.runtime().connect_from(local, remote).await.unwrap();
        assert_eq!(alice.connect_to(&bob.circuit().await).await.unwrap().path(), Path::Direct);
    });
}

#[test]
fn a_stored_circuit_address_leads_to_the_peer_again() {
    let folder = tempfile::tempdir().unwrap();
    let book = || Arc::new(FileStorage::open(folder.path().join("book")).unwrap());
    Internet::run(async |internet| {
        let relay = internet.relay(RelayConfig::default()).await;
        let bob = internet.behind(HOME, relay.as_relay()).await;
        let (peer, circuit) = (bob.peer_id(), bob.circuit().await);
        internet.add_router(HOME, &[internet.next_host()]);
        let runtime = internet.add_host();
        let start = || Node::builder(Identity::from_ed25519_seed([2; 32])).storage(book()).build(runtime.clone());

        let first = start().unwrap();
        first.add_peer(peer, &[circuit], Intent::Persistent).unwrap();
        first.connect(peer).await.unwrap();
        first.shutdown_gracefully(30 * SECOND).await.unwrap();
        drop(first);
        // Until then, the router would still let the old connection's packets in.
        internet.sleep(2 * HOME.lifetime).await;

        let second = start().unwrap();
        internet.nodes.borrow_mut().push(second.clone());
        assert!(second.recollection().set_aside.is_none());
        let mut events = second.subscribe(EventFilter::new().kind(EventKind::PathChanged));
        let relayed = internet.within(3 * SECOND, events.next()).await.flatten();
        assert_matches!(relayed, Some(Event::PathChanged { path: Path::Relayed(_), .. }));
        assert_eq!(second.connect(peer).await.unwrap().path(), Path::Direct);
    });
}
