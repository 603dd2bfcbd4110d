//! Port mapping on each runtime and on mio, against miniupnpd. `.ci/run port-map` runs it in a home of the NAT lab.

use std::{env, sync::Arc, time::Duration};

use septa_async_std::AsyncStdRuntime;
use septa_core::{Identity, Multiaddr, host::Event};
use septa_driver::{Node, Runtime, adapter};
use septa_nat::Nat;
use septa_smol::SmolRuntime;
use septa_tokio::TokioRuntime;

#[test]
#[ignore = "asks the router: run it on the host a of interop/lab/run upnp nat-pmp"]
fn each_runtime_finds_the_router_and_maps_a_port() {
    assert!(env::var_os("SEPTA_LAB").is_some(), "run this test under interop/lab/run");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        map_port(Arc::new(TokioRuntime::current().unwrap())).await;
        map_port(Arc::new(SmolRuntime::new().unwrap())).await;
        map_port(Arc::new(AsyncStdRuntime::new().unwrap())).await;
    });
}

#[test]
#[ignore = "asks the router: run it on the host a of interop/lab/run upnp nat-pmp"]
fn a_host_on_mio_maps_its_port() {
    assert!(env::var_os("SEPTA_LAB").is_some(), "run this test under interop/lab/run");
    let (mut host, mut sockets) = septa_driver::mio::start(adapter::new_identity().unwrap()).unwrap();
    let listener = sockets.bind(&mut host, "tcp://0.0.0.0:0").unwrap().socket_addr().unwrap();
    let now = sockets.now();
    let nat = Nat::new(Default::default(), host.peer_id(), adapter::new_seed().unwrap(), now, adapter::unix_time());
    sockets.map_ports(nat.unwrap().run_on(&mut host, now).unwrap());

    let mapped = Multiaddr::from_socket_addr(([11, 0, 0, 110], listener.port()).into());
    while !host.announced_addrs().contains(&mapped) {
        assert!(sockets.now().saturating_duration_since(now) < Duration::from_secs(60), "no port was mapped");
        sockets.wait(&mut host, Some(Duration::from_millis(10))).unwrap();
    }

    // A mapping that is not removed would be reported first.
    host.shutdown_gracefully(sockets.now(), Duration::from_secs(10));
    assert_eq!(sockets.wait(&mut host, None).unwrap(), Some(Event::ShutDown));
}

async fn map_port(runtime: Arc<dyn Runtime>) {
    let route = runtime.default_route().await.unwrap();
    assert_eq!(route.gateway, Some([10, 0, 0, 1].into()));

    let node = Node::builder(Identity::generate(runtime.seed())).port_mapping(true).build(runtime).unwrap();
    let listener = node.bind("0.0.0.0:0").await.unwrap().socket_addr().unwrap();
    let mapped = node.mapped_addrs().await.unwrap();
    assert_eq!(mapped[0].socket_addr(), Some(([11, 0, 0, 110], listener.port()).into()));
    node.shutdown_gracefully(Duration::from_secs(10)).await.unwrap();
}
