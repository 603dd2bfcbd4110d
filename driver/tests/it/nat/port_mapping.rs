//! Nodes and hosts that ask their routers to forward ports.

use septa_contract::Embedded;
use septa_core::{
    Identity, PeerId,
    host::{self, Running},
    multiaddr::Transport,
    node::Component,
};
use septa_driver::{
    nat::{PortMapError, Reachability, Reason, RelayConfig},
    node::{Event, EventFilter, EventKind},
};
use septa_nat::{Config, Nat};

use super::{HOME, Internet, PORT, SECOND, SYMMETRIC, tcp, waiting};

/// Starts a host, and lets it map its port.
async fn start_host(internet: &Internet) -> (Embedded, Running<Nat>, PeerId) {
    let runtime = internet.add_host();
    let identity = Identity::generate(runtime.seed());
    let id = identity.peer_id();
    let nat = Nat::new(Config::default(), id, runtime.seed(), runtime.now(), runtime.unix_time()).unwrap();
    let embedded = Embedded::start(runtime, identity, PORT).await;
    let nat = embedded.with(|host, now, _| nat.run_on(host, now).unwrap());
    embedded.map_ports(nat);
    internet.sleep(SECOND).await;
    (embedded, nat, id)
}

fn not_removed() -> Event {
    Event::Failing { component: Component::PortMapping, cause: PortMapError::NotRemoved(PORT).to_string() }
}

#[test]
fn strangers_reach_the_mapped_ports_and_autonat_confirms_them() {
    Internet::run(async |internet| {
        let relay = internet.relay(RelayConfig::default()).await;
        let home = internet.behind(SYMMETRIC, |node| node.port_mapping(true)).await;
        home.bind(&Transport::Quic.at(([0; 4], PORT).into())).await.unwrap();
        let reachability = home.reachability().await;
        let addrs = home.mapped_addrs().await.unwrap();
        assert_eq!(addrs.len(), 2);
        assert_eq!(reachability, Reachability::Public { addrs: addrs.clone(), reason: Reason::PortMapped });

        for addr in &addrs {
            let stranger = internet.behind(HOME, |node| node).await;
            let connection = stranger.connect_to(addr).await.unwrap();
            let announced = connection.identify().await.unwrap().info.listen_addrs;
            assert!(announced.contains(&addr.without_peer().unwrap()), "{announced:?}");
            assert_eq!(stranger.mapped_addrs().await, Err(PortMapError::Off));
        }

        home.connect_to(&relay.addr).await.unwrap();
        internet.sleep(SECOND).await;
        assert_eq!(home.reachability().await, Reachability::Public { addrs, reason: Reason::DialedBack });
    });
}

#[test]
fn a_late_router_is_reported_once_and_a_restart_is_repaired() {
    Internet::run(async |internet| {
        let router = internet.add_router(HOME, &[internet.next_host()]);
        internet.set_port_mapping(router, false);
        let home = internet.start(router.ip(), |node| node.port_mapping(true)).await;
        let mut events = home.subscribe(EventFilter::new().kind(EventKind::Failing).kind(EventKind::Recovered));
        assert_eq!(home.mapped_addrs().await, Err(PortMapError::NoRouter));

        internet.sleep(100 * SECOND).await;
        internet.set_port_mapping(router, true);
        internet.sleep(25 * SECOND).await;
        internet.restart_router(router);
        internet.sleep(20 * SECOND).await;
        internet.public(|node| node).await.connect_to(&home.addr).await.unwrap();

        let failing = Event::Failing { component: Component::PortMapping, cause: PortMapError::NoRouter.to_string() };
        assert_eq!(waiting(&mut events), [failing, Event::Recovered { component: Component::PortMapping }]);

        internet.set_port_mapping(router, false);
        let start = internet.now();
        home.shutdown_gracefully(SECOND).await.unwrap();
        assert_eq!(internet.since(start), SECOND);
        assert_eq!(waiting(&mut events), [not_removed()]);
    });
}

#[test]
fn a_port_is_free_for_a_neighbour_after_a_host_a_node_or_a_listener_has_ended() {
    Internet::run(async |internet| {
        let router = internet.add_router(HOME, &[1, 2, 3, 4]);
        let start_neighbour = async || {
            let neighbour = internet.start(router.ip(), |node| node.port_mapping(true)).await;
            assert_eq!(neighbour.mapped_addrs().await, Ok(vec![neighbour.addr.clone()]));
            neighbour
        };

        let (embedded, nat, id) = start_host(internet).await;
        let addrs = vec![tcp(router.ip()).with_peer(id).unwrap()];
        let reachability = embedded.with(|host, _, _| host[nat].reachability());
        assert_eq!(reachability, Some(Reachability::Public { addrs, reason: Reason::PortMapped }));
        embedded.with(|host, now, _| host.shutdown_gracefully(now, 30 * SECOND));
        internet.sleep(SECOND).await;
        assert_eq!(embedded.with(|_, _, events| events.pop()), Some(host::Event::ShutDown));

        start_neighbour().await.shutdown_gracefully(30 * SECOND).await.unwrap();

        let third = start_neighbour().await;
        third.stop_listening(&third.listen_addrs()[0]);
        assert_eq!(third.mapped_addrs().await, Err(PortMapError::NoListener));
        start_neighbour().await;
    });
}

#[test]
fn a_host_reports_a_mapping_that_its_shutdown_leaves_behind() {
    Internet::run(async |internet| {
        let router = internet.add_router(HOME, &[internet.next_host()]);
        let (embedded, ..) = start_host(internet).await;
        internet.set_port_mapping(router, false);

        embedded.with(|host, now, _| host.shutdown_gracefully(now, 30 * SECOND));
        internet.sleep(3 * SECOND).await;
        let events = embedded.with(|_, _, events| std::mem::take(events));
        assert_eq!(events, [host::Event::Node(not_removed()), host::Event::ShutDown]);
    });
}
