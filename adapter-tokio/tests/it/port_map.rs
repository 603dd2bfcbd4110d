//! Port mapping on each runtime, against miniupnpd. `.ci/run port-map` runs it in a home of the NAT lab.

use std::{env, sync::Arc, time::Duration};

use septa_async_std::AsyncStdRuntime;
use septa_core::Identity;
use septa_driver::{Node, Runtime};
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

async fn map_port(runtime: Arc<dyn Runtime>) {
    let route = runtime.default_route().await.unwrap();
    assert_eq!(route.gateway, Some([10, 0, 0, 1].into()));

    let node = Node::builder(Identity::generate(runtime.seed())).port_mapping(true).build(runtime).unwrap();
    let listener = node.bind("0.0.0.0:0").await.unwrap().socket_addr().unwrap();
    let mapped = node.mapped_addrs().await.unwrap();
    assert_eq!(mapped[0].socket_addr(), Some(([11, 0, 0, 110], listener.port()).into()));
    node.shutdown(Duration::from_secs(10)).await;
}
