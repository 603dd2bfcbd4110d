//! Channels for a third-party protocol in which each end sends on its own stream.

use std::{pin::pin, time::Duration};

use futures_util::{
    AsyncReadExt, FutureExt,
    future::{Either, select},
};
use septa_core::{ProtocolId, connection::codes};
use septa_driver::{
    Channel, Node, ReadError, Stream,
    channel::{ChannelError, ChannelOptions, CompressionLevel, Received},
};

use super::{
    connected_to, message,
    shared::{read_frame, write_frame},
};
use crate::{
    node::Nodes,
    world::{calm, conditions, pattern},
};

const FLOODSUB: ProtocolId = ProtocolId::from_static("/floodsub/1.0.0");

fn open(nodes: &Nodes, number: usize) -> Channel {
    nodes.nodes[number].one_way_channel(FLOODSUB, ChannelOptions::default()).unwrap()
}

/// go-libp2p takes anything that comes on the stream that it has opened, its end included, for the end of the peer.
async fn assert_left_alone(nodes: &Nodes, stream: &mut Stream) {
    let (read, pause) = (stream.read_chunk(), nodes.sleep(Duration::from_secs(5)));
    assert!(matches!(select(pin!(read), pin!(pause)).await, Either::Right(_)), "something came");
}

#[test]
fn the_stream_of_the_peer_is_read_and_otherwise_left_alone() {
    for conditions in conditions(4) {
        let nodes = Nodes::new(conditions, 2);
        nodes.run(async {
            let channel = open(&nodes, 0);
            let mut incoming = nodes.nodes[1].accept(FLOODSUB).unwrap();
            connected_to(&nodes, 1).await;
            nodes.sleep(Duration::from_millis(50)).await;
            let mut theirs = nodes.nodes[1].open_stream(&nodes.peer(0), &[FLOODSUB]).await.unwrap();
            write_frame(&mut theirs, b"first").await;
            assert_eq!(message(&channel).await.1, b"first");

            channel.send(nodes.peer(1), b"second").await.unwrap();
            let mut ours = incoming.next().await.unwrap().stream;
            assert_eq!(read_frame(&mut ours).await, b"second", "{conditions:?}");
            assert_left_alone(&nodes, &mut theirs).await;
            // Neither is ended: both go on.
            channel.send(nodes.peer(1), b"third").await.unwrap();
            assert_eq!(read_frame(&mut ours).await, b"third");
            write_frame(&mut theirs, b"fourth").await;
            assert_eq!(message(&channel).await.1, b"fourth");
            assert_left_alone(&nodes, &mut theirs).await;

            channel.close();
            let mut rest = Vec::new();
            ours.read_to_end(&mut rest).await.unwrap();
            assert!(rest.is_empty());
            assert_eq!(theirs.read_chunk().await, Err(ReadError::Reset(codes::stream::NO_ERROR)));
        });
        nodes.end();
    }
}

#[test]
fn both_ends_can_be_channels() {
    for conditions in conditions(8) {
        let nodes = Nodes::new(conditions, 2);
        nodes.run(async {
            let channels = [open(&nodes, 0), open(&nodes, 1)];
            connected_to(&nodes, 1).await;
            for size in [0, 1, 20_000, 3] {
                for (from, to) in [(0, 1), (1, 0)] {
                    channels[from].send(nodes.peer(to), pattern(size)).await.unwrap();
                }
                for (from, to) in [(0, 1), (1, 0)] {
                    let (peer, body) = message(&channels[to]).await;
                    assert!(peer == nodes.peer(from) && body == pattern(size), "{conditions:?}");
                }
            }
            drop(channels);
        });
        nodes.end();
    }
}

#[test]
fn a_peer_that_ends_its_stream_may_open_another_one() {
    let nodes = Nodes::new(calm(), 2);
    nodes.run(async {
        let channel = open(&nodes, 0);
        connected_to(&nodes, 1).await;
        nodes.sleep(Duration::from_millis(50)).await;
        for round in 0..3_u8 {
            let mut theirs = nodes.nodes[1].open_stream(&nodes.peer(0), &[FLOODSUB]).await.unwrap();
            write_frame(&mut theirs, &[round]).await;
            theirs.finish().unwrap();
            assert_eq!(message(&channel).await.1, [round]);
            assert_eq!(theirs.read_chunk().await, Ok(None), "after its end this end is done with it, too");
        }
        assert!(channel.recv().now_or_never().is_none());
        drop(channel);
    });
    nodes.end();
}

#[test]
fn messages_of_other_protocols_are_not_compressed() {
    let nodes = Nodes::new(calm(), 1);
    let options = ChannelOptions { compression: Some(CompressionLevel::default()), ..ChannelOptions::default() };
    let refused = nodes.nodes[0].one_way_channel(FLOODSUB, options).unwrap_err();
    assert_eq!(refused, ChannelError::ForeignCompression);
    nodes.end();
}

/// The peer refuses our stream because it does not serve the protocol yet. Later it does, and says so by sending.
#[test]
fn messages_do_not_wait_for_the_next_try_once_the_peer_has_opened_a_stream() {
    for seconds in [0, 3, 20, 100] {
        let nodes = Nodes::new(calm(), 2);
        nodes.run(async {
            let near = nodes.nodes[0].channel("late").unwrap();
            connected_to(&nodes, 1).await;
            near.send(nodes.peer(1), b"early").await.unwrap();
            nodes.sleep(Duration::from_secs(seconds) + Duration::from_millis(100)).await;
            let far = nodes.nodes[1].channel("late").unwrap();
            far.send(nodes.peer(0), b"now").await.unwrap();
            let before = nodes.simulation.now();
            assert_eq!(message(&near).await.1, b"now");
            let Some(Received::Message { body, .. }) = far.recv().await else { panic!() };
            assert_eq!(body, "early");
            let waited = nodes.simulation.now().saturating_duration_since(before);
            assert!(waited < Duration::from_millis(100), "{waited:?} after {seconds} seconds");
            drop((near, far));
        });
        nodes.end();
    }
}

#[test]
fn a_receiver_that_leaves_first_fails_the_senders_shutdown_only_if_it_has_not_taken_every_message() {
    let kinds = [Node::one_way_channel, Node::shared_channel];
    for (conditions, open) in conditions(4).flat_map(|it| kinds.map(|open| (it, open))) {
        for (taken, is_dropped) in [(3, false), (3, true), (2, false), (2, true)] {
            let nodes = Nodes::new(conditions, 2);
            nodes.run(async {
                let [sender, receiver] =
                    [0, 1].map(|it| open(&nodes.nodes[it], FLOODSUB, ChannelOptions::default()).unwrap());
                connected_to(&nodes, 1).await;
                for _ in 0..3 {
                    sender.send(nodes.peer(1), b"reading").await.unwrap();
                }
                for _ in 0..taken {
                    message(&receiver).await;
                }
                if is_dropped {
                    drop(receiver);
                }
                _ = nodes.nodes[1].shutdown_gracefully(Duration::from_secs(30)).await;
                nodes.sleep(Duration::from_secs(1)).await;

                let result = nodes.nodes[0].shutdown_gracefully(Duration::from_secs(30)).await;
                assert_eq!(result.is_ok(), taken == 3, "{conditions:?}: {result:?}");
            });
        }
    }
}
