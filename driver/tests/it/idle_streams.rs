//! The idle streams of channels and requests give way to new work.

use std::time::Duration;

use septa_core::ProtocolId;
use septa_driver::requests::RequestOptions;

use crate::{node::Nodes, world::calm};

/// More than the 256 streams of a connection.
const NAMES: usize = 300;
const UPLOAD: ProtocolId = ProtocolId::from_static("/upload/1");

async fn connect(nodes: &Nodes, transport: &str) {
    let address = nodes.nodes[1].bind(format!("{transport}://{}:4002", nodes.simulation.ip(2))).await.unwrap();
    nodes.nodes[0].connect_to(&address).await.unwrap();
}

async fn assert_has_room(nodes: &Nodes) {
    let _incoming = nodes.nodes[0].accept(UPLOAD).unwrap();
    let mut streams = Vec::new();
    for _ in 0..200 {
        streams.push(nodes.nodes[1].open(nodes.peer(0), UPLOAD.as_str()).await.unwrap());
    }
}

#[test]
fn hundreds_of_channels_work_in_both_directions() {
    for transport in ["tcp", "quic"] {
        let nodes = Nodes::new(calm(), 2);
        nodes.run(async {
            connect(&nodes, transport).await;
            let open = |name: usize| [0, 1].map(|it| nodes.nodes[it].channel(&name.to_string()).unwrap());
            let channels = Vec::from_iter((0..NAMES).map(open));
            for ends in channels.iter().chain(&channels) {
                for (from, to) in [(0, 1), (1, 0)] {
                    ends[from].send(nodes.peer(to), b"hello").await.unwrap();
                    ends[to].recv().await.unwrap();
                    ends[from].flush(nodes.peer(to)).await.unwrap();
                }
            }
            assert_has_room(&nodes).await;
        });
    }
}

#[test]
fn hundreds_of_named_requests_work_and_make_room_for_the_server() {
    for transport in ["tcp", "quic"] {
        let nodes = Nodes::new(calm(), 2);
        nodes.run(async {
            connect(&nodes, transport).await;
            let mut kept = Vec::new();
            for name in (0..NAMES).map(|it| it.to_string()) {
                let [client, server] =
                    [0, 1].map(|it| nodes.nodes[it].requests(&name, RequestOptions::default()).unwrap());
                let answer = async { server.next().await.unwrap().respond(b"yes").unwrap() };
                let ask = client.request(nodes.peer(1), b"there?", Duration::from_secs(30));
                assert_eq!(futures_util::future::join(answer, ask).await.1.unwrap(), "yes");
                kept.push([client, server]);
            }
            assert_has_room(&nodes).await;
        });
    }
}
