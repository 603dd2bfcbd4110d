//! A node has a handle of requests, and does not serve them.

use std::time::Duration;

use futures_util::future::join;
use septa_core::{Format, ProtocolId};
use septa_driver::requests::{RequestError, RequestOptions, TypedRequests};

use crate::{node::Nodes, world::calm};

const SECOND: Duration = Duration::from_secs(1);

/// Runs a test with typed and with named requests. Only the second node listens.
fn with_each_kind(test: impl AsyncFn(&Nodes, [TypedRequests<u8, u8>; 2])) {
    for is_named in [false, true] {
        let nodes = Nodes::new(calm(), 2);
        let handles = [0, 1].map(|it| match is_named {
            true => nodes.nodes[it].requests("job", RequestOptions::default()).unwrap().typed(Format::Cbor),
            false => nodes.nodes[it].typed_requests("/job/1", Format::Cbor).unwrap(),
        });
        nodes.run(async {
            let address = nodes.nodes[1].bind(nodes.addr(1)).await.unwrap();
            nodes.nodes[0].connect_to(&address).await.unwrap();
            nodes.sleep(SECOND).await;
            test(&nodes, handles).await;
        });
    }
}

async fn is_announced(nodes: &Nodes, protocol: &ProtocolId) -> bool {
    let connection = nodes.nodes[0].connect(nodes.peer(1)).await.unwrap();
    connection.identify().await.unwrap().info.protocols.contains(protocol)
}

#[test]
fn a_request_to_a_caller_fails_as_not_handled() {
    with_each_kind(async |nodes, [client, _caller]| {
        for (client, time) in [(client.clone(), 10 * SECOND), (client.with_wait_for_ready(false), Duration::ZERO)] {
            let begun = nodes.simulation.now();
            let error = client.request(nodes.peer(1), &1).await.unwrap_err();
            assert!(matches!(error, RequestError::Unsupported { .. }) && error.is_unhandled(), "{error}");
            let took = nodes.simulation.now().saturating_duration_since(begun);
            assert!((time..time + SECOND).contains(&took), "{took:?}");
        }
    });
}

#[test]
fn the_protocol_is_announced_when_serving_begins_and_an_earlier_request_is_sent_again() {
    with_each_kind(async |nodes, [client, server]| {
        let protocol = server.untyped().protocol();
        let serve_late = async {
            nodes.sleep(5 * SECOND).await;
            assert!(!is_announced(nodes, protocol).await);
            server.serve(|_, number| async move { number + 1 });
        };
        assert_eq!(join(client.request(nodes.peer(1), &1), serve_late).await.0.unwrap(), 2);
        nodes.sleep(SECOND).await;
        assert!(is_announced(nodes, protocol).await);
    });
}
