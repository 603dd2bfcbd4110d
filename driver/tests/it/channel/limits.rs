//! Channel limits, and how refusals are reported.

use std::{assert_matches, time::Duration};

use bytes::Bytes;
use futures_util::{AsyncWriteExt, FutureExt};
use septa_core::{ProtocolId, connection::codes};
use septa_driver::{
    ReadError,
    channel::{ChannelError, ChannelOptions, CompressionLevel, SendError, TrySendError},
    node::{Event, EventFilter, EventKind},
};

use super::{connected, connected_to, message};
use crate::{
    node::Nodes,
    world::{calm, conditions, read_to_end},
};

fn with_max(max_message_len: usize) -> ChannelOptions {
    let mut options = ChannelOptions::default();
    options.config.max_message_len = max_message_len;
    options
}

#[test]
fn a_message_that_is_longer_than_the_receiver_takes_is_told_to_it_and_counted() {
    for compression in [None, Some(CompressionLevel::default())] {
        let nodes = Nodes::new(calm(), 2);
        nodes.run(async {
            let options = |max| ChannelOptions { compression, ..with_max(max) };
            let near = nodes.nodes[0].channel_with("long", options(2000)).unwrap();
            let far = nodes.nodes[1].channel_with("long", options(1000)).unwrap();
            let mut told = nodes.nodes[1].subscribe(EventFilter::new().kind(EventKind::MessageTooLong));
            connected_to(&nodes, 1).await;
            near.send(nodes.peer(1), [7; 1000]).await.unwrap();
            assert_eq!(message(&far).await.1.len(), 1000);
            assert!(told.next().now_or_never().is_none());
            for round in 1..=3 {
                near.send(nodes.peer(1), [7; 1001]).await.unwrap();
                // Compressed ones are looked at when they are taken.
                nodes.sleep(Duration::from_secs(1)).await;
                assert!(far.recv().now_or_never().is_none());
                nodes.sleep(Duration::from_secs(100)).await;
                assert_eq!(far.totals().1.too_long_messages, round, "{compression:?}");
            }
            let Some(Event::MessageTooLong { peer, protocol, max_len, .. }) = told.next().await else { panic!() };
            assert_eq!((peer, &protocol, max_len), (nodes.peer(0), far.protocol(), 1000));
            assert!(told.next().now_or_never().is_none(), "once for a connection: a peer must not flood the events");
            assert_eq!(near.totals().1.too_long_messages, 0);
            drop((near, far));
        });
        nodes.end();
    }
}

#[test]
fn a_channel_that_was_closed_can_be_opened_again_at_once() {
    for conditions in conditions(4) {
        let nodes = Nodes::new(conditions, 2);
        nodes.run(async {
            let channels = connected(&nodes, &ChannelOptions::default()).await;
            let [near, mut far] = channels.try_into().unwrap();
            for round in 0..5_u8 {
                near.send(nodes.peer(1), [round]).await.unwrap();
                assert_eq!(message(&far).await.1, [round], "{conditions:?}");
                assert_matches!(nodes.nodes[1].channel("chat"), Err(ChannelError::Accept(_)), "it is open");
                // By its last handle, or by a call while there are others.
                if round % 2 == 0 {
                    drop(far);
                    far = nodes.nodes[1].channel("chat").unwrap();
                } else {
                    far.close();
                    let again = nodes.nodes[1].channel("chat").unwrap();
                    assert!(far.recv().await.is_none());
                    far = again;
                }
                // Until the peer has heard of it, it may write on the stream of the old one.
                nodes.sleep(Duration::from_secs(2)).await;
            }
            drop((near, far));
        });
        nodes.end();
    }
}

#[test]
fn a_message_can_be_text_or_bytes_borrowed_or_given_away() {
    let nodes = Nodes::new(calm(), 2);
    nodes.run(async {
        let channels = connected(&nodes, &ChannelOptions::default()).await;
        let (near, peer) = (&channels[0], nodes.peer(1));
        let (vec, bytes, text) = (b"hello".to_vec(), Bytes::from_static(b"hello"), String::from("hello"));
        near.send(peer, &vec).await.unwrap();
        near.send(peer, &bytes).await.unwrap();
        near.send(peer, &text).await.unwrap();
        near.send(peer, b"hello").await.unwrap();
        near.send(peer, &vec[..]).await.unwrap();
        near.send(peer, "hello").await.unwrap();
        near.try_send(peer, vec).unwrap();
        near.try_send(peer, bytes).unwrap();
        near.try_send(peer, text).unwrap();
        near.try_send(peer, *b"hello").unwrap();
        near.broadcast([peer], "hello", Duration::from_secs(1), 1).await.remove(&peer).unwrap().unwrap();
        for _ in 0..11 {
            assert_eq!(message(&channels[1]).await.1, b"hello");
        }
        drop(channels);
    });
    nodes.end();
}

#[test]
fn a_node_is_told_that_it_cannot_send_to_itself() {
    let nodes = Nodes::new(calm(), 2);
    nodes.run(async {
        let channels = connected(&nodes, &ChannelOptions::default()).await;
        let (near, own, other) = (&channels[0], nodes.peer(0), nodes.peer(1));
        let refused = SendError::ToSelf { channel: near.protocol().clone() };
        assert_eq!(near.send(own, "me").await, Err(refused.clone()));
        assert_eq!(near.try_send(own, "me"), Err(TrySendError::Failed(refused.clone())));
        assert_eq!(near.ready(own).await, Err(refused.clone()));
        let mut all = near.broadcast([own, other], "all", Duration::from_secs(1), 2).await;
        assert_eq!(all.remove(&own), Some(Err(TrySendError::Failed(refused))));
        assert!(all.remove(&other).unwrap().is_ok());
        assert_eq!(message(&channels[1]).await.1, b"all");
        drop(channels);
    });
    nodes.end();
}

/// Not by a channel: the length says it all.
#[test]
fn the_length_alone_ends_the_stream() {
    let nodes = Nodes::new(calm(), 2);
    nodes.run(async {
        let protocol = ProtocolId::from_static("/elsewhere/1.0.0");
        let far = nodes.nodes[1].shared_channel(protocol.clone(), with_max(100)).unwrap();
        connected_to(&nodes, 1).await;
        let mut stream = nodes.nodes[0].open_stream(&nodes.peer(1), &[protocol]).await.unwrap();
        stream.write_all(&[101]).await.unwrap();
        assert_eq!(stream.read_chunk().await, Err(ReadError::Reset(codes::stream::PROTOCOL_VIOLATION)));
        assert!(read_to_end(&mut stream).await.is_err());
        assert_eq!(far.totals().1.too_long_messages, 1);
        drop(far);
    });
    nodes.end();
}
