//! Shared channels with peers that keep only the stream they opened.

use std::time::Duration;

use futures_util::FutureExt;
use septa_core::{ProtocolId, connection::codes};
use septa_driver::{
    channel::{ChannelOptions, Received},
    node::InboundStream,
};
use septa_sim::LinkOptions;

use super::{
    connected_to, message,
    shared::{read_frame, write_frame},
};
use crate::{
    node::Nodes,
    world::{Conditions, calm, conditions},
};

const FOREIGN: ProtocolId = ProtocolId::from_static("/elsewhere/1.0.0");

/// It did not serve the protocol at first; then it opens a stream, and our message is to leave on that.
#[test]
fn the_stream_of_a_peer_that_has_refused_ours_is_used_at_once() {
    for seconds in [0, 3, 20, 100] {
        let nodes = Nodes::new(calm(), 2);
        nodes.run(async {
            let channel = nodes.nodes[0].shared_channel(FOREIGN, ChannelOptions::default()).unwrap();
            connected_to(&nodes, 1).await;
            channel.send(nodes.peer(1), b"early").await.unwrap();
            nodes.sleep(Duration::from_secs(seconds) + Duration::from_millis(100)).await;
            let before = nodes.simulation.now();
            let mut theirs = nodes.nodes[1].open_stream(&nodes.peer(0), &[FOREIGN]).await.unwrap();
            write_frame(&mut theirs, b"hello").await;
            assert_eq!(read_frame(&mut theirs).await, b"early");
            let waited = nodes.simulation.now().saturating_duration_since(before);
            assert!(waited < Duration::from_millis(100), "{waited:?} after {seconds} seconds");
            assert_eq!(message(&channel).await.1, b"hello");
            drop((channel, theirs));
        });
        nodes.end();
    }
}

/// Both open a stream at once, and the peer resets the one that it did not open, as Glueberry does. What was written on
/// that is sent on the other one or told as lost.
#[test]
fn a_message_on_a_stream_that_the_peer_resets_for_its_own_is_not_lost_in_silence() {
    let (mut lost, mut arrived) = (0, 0);
    for (number, conditions) in conditions(12).enumerate() {
        let latency = Duration::from_millis(10);
        let conditions = Conditions { link: LinkOptions { latency, ..conditions.link }, ..conditions };
        // Who dialed, and how much later the peer opens its own.
        let (us, peer) = if number % 2 == 0 { (0, 1) } else { (1, 0) };
        let delay = Duration::from_millis([0, 5, 10, 15, 19, 20][number / 2 % 6]);
        let nodes = Nodes::new(conditions, 2);
        nodes.run(async {
            let channel = nodes.nodes[us].shared_channel(FOREIGN, ChannelOptions::default()).unwrap();
            let mut incoming = nodes.nodes[peer].accept(FOREIGN).unwrap();
            connected_to(&nodes, 1).await;
            nodes.sleep(Duration::from_secs(1)).await;
            channel.send(nodes.peer(peer), b"first").await.unwrap();
            nodes.sleep(delay).await;
            let mut theirs = nodes.nodes[peer].open_stream(&nodes.peer(us), &[FOREIGN]).await.unwrap();
            write_frame(&mut theirs, b"theirs").await;
            // The application gets to it when our message is there, and does not read it.
            nodes.sleep(Duration::from_millis(15)).await;
            if let Some(Some(InboundStream { mut stream, .. })) = incoming.next().now_or_never() {
                stream.reset(codes::stream::NO_ERROR);
            }
            nodes.sleep(Duration::from_millis(100)).await;
            channel.send(nodes.peer(peer), b"second").await.unwrap();
            let mut told = 0;
            for _ in 0..2 {
                match channel.recv().now_or_never() {
                    Some(Some(Received::Lost { peer: from, .. })) if from == nodes.peer(peer) => told += 1,
                    Some(Some(Received::Message { body, .. })) => assert_eq!(body, "theirs"),
                    _ => {}
                }
            }
            let next = read_frame(&mut theirs).await;
            if next == b"first" {
                arrived += 1;
                assert_eq!((told, read_frame(&mut theirs).await), (0, b"second".to_vec()), "{conditions:?}");
            } else {
                lost += 1;
                assert_eq!((told, next), (1, b"second".to_vec()), "{conditions:?}, {delay:?}");
            }
            drop((channel, incoming, theirs));
        });
        nodes.end();
    }
    assert!(lost > 0, "{arrived} arrived, and none was lost");
}

/// One that reads our message and then drops the stream has not lost it, whatever it opens later.
#[test]
fn a_stream_that_is_reset_after_its_message_was_read_is_no_loss() {
    let nodes = Nodes::new(calm(), 2);
    nodes.run(async {
        let channel = nodes.nodes[0].shared_channel(FOREIGN, ChannelOptions::default()).unwrap();
        let mut incoming = nodes.nodes[1].accept(FOREIGN).unwrap();
        connected_to(&nodes, 1).await;
        for _ in 0..3 {
            channel.send(nodes.peer(1), b"read").await.unwrap();
            let mut stream = incoming.next().await.unwrap().stream;
            assert_eq!(read_frame(&mut stream).await, b"read");
            drop(stream);
            nodes.sleep(Duration::from_secs(100)).await;
            assert!(channel.recv().now_or_never().is_none());
        }
        let mut theirs = nodes.nodes[1].open_stream(&nodes.peer(0), &[FOREIGN]).await.unwrap();
        write_frame(&mut theirs, b"later").await;
        assert_eq!(message(&channel).await.1, b"later");
        drop((channel, theirs));
    });
    nodes.end();
}
