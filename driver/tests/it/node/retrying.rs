//! `Node::open` asks a full peer again.

use std::{sync::Arc, time::Duration};

use futures_util::{AsyncReadExt, AsyncWriteExt, future::join_all};
use septa_core::connection::Config;
use septa_driver::{
    NodeBuilder, Stream,
    node::{NodeLimits, OpenError},
};

use super::Nodes;
use crate::world::{ECHO, calm};

/// A client on host 0, which is connected to a server with these settings.
fn connected(server: fn(NodeBuilder) -> NodeBuilder) -> Nodes {
    let nodes = Nodes::with(calm(), 2, |number, builder| if number == 1 { server(builder) } else { builder });
    nodes.run(async {
        let address = nodes.nodes[1].bind(&nodes.addr(1)).await.unwrap();
        nodes.nodes[0].connect_to(&address).await.unwrap();
    });
    nodes
}

async fn open(nodes: &Nodes) -> Result<Stream, OpenError> {
    nodes.nodes[0].open(nodes.peer(1), ECHO.as_str()).await
}

fn few_streams(builder: NodeBuilder) -> NodeBuilder {
    let mut config = Config::default();
    let yamux = Arc::make_mut(&mut config.yamux);
    yamux.max_streams = 32;
    yamux.accept_backlog = 32;
    yamux.ack_backlog = 32;
    builder.connection_config(config)
}

fn short_backlog(builder: NodeBuilder) -> NodeBuilder {
    builder.limits(NodeLimits { max_waiting_streams_per_connection: 1, ..NodeLimits::default() })
}

#[test]
fn a_thousand_streams_at_once_are_all_served() {
    for server in [|builder| builder, few_streams, short_backlog] {
        let nodes = connected(server);
        nodes.serve_echo(&nodes.nodes[1]);
        nodes.run(join_all((0..1000).map(|_| async {
            let mut stream = open(&nodes).await.unwrap();
            stream.write_all(b"hello").await.unwrap();
            stream.close().await.unwrap();

            let mut reply = Vec::new();
            stream.read_to_end(&mut reply).await.unwrap();
            assert_eq!(reply, b"hello");
        })));
        nodes.end();
    }
}

#[test]
fn a_peer_that_stays_full_is_asked_for_ten_seconds_and_sees_no_flood() {
    let nodes = connected(short_backlog);
    let _unaccepted = nodes.nodes[1].accept(ECHO).unwrap();
    nodes.run(async {
        let _first = open(&nodes).await.unwrap();
        let start = nodes.hosts[0].now();
        for outcome in join_all((0..100).map(|_| open(&nodes))).await {
            assert_eq!(outcome.unwrap_err().code(), "overloaded");
        }

        // The last retries have taken turns.
        let waited = nodes.hosts[0].now().saturating_duration_since(start);
        assert!((Duration::from_millis(10_300)..Duration::from_secs(11)).contains(&waited), "{waited:?}");
    });
    nodes.end();
}
