//! `send_many` and `recv_many`.

use std::assert_matches;

use futures_util::future::join;
use septa_driver::channel::{CompressionLevel, DropReason, WhenFull};

use super::*;

fn numbers(events: &[Received]) -> Vec<usize> {
    let number = |event: &Received| match event {
        Received::Message { body, .. } => number_of(body),
        other => panic!("no message but {other:?}"),
    };
    events.iter().map(number).collect()
}

#[test]
fn a_batch_beyond_the_watermarks_arrives_in_order() {
    for compression in [None, Some(CompressionLevel::MIN)] {
        let nodes = Nodes::new(calm(), 2);
        nodes.run(async {
            let channels = connected(&nodes, &ChannelOptions { compression, ..small_marks() }).await;
            let (mut messages, mut events): (Vec<_>, _) = ((0..50).map(number).collect(), Vec::new());
            let receive = async {
                while events.len() < 50 {
                    assert!((1..=3).contains(&channels[1].recv_many(&mut events, 3).await));
                }
            };
            let (sent, ()) = join(channels[0].send_many(nodes.peer(1), &mut messages), receive).await;
            assert_eq!((sent, messages.len()), (Ok(50), 0));
            assert_eq!(numbers(&events), Vec::from_iter(0..50));
        });
        nodes.end();
    }
}

#[test]
fn a_cancelled_or_failed_batch_keeps_exactly_what_was_not_sent() {
    let nodes = Nodes::new(calm(), 2);
    nodes.run(async {
        let (channel, peer) = (nodes.nodes[0].channel_with("chat", small_marks()).unwrap(), nodes.peer(1));
        let mut messages = vec![number(0), number(1), vec![0; 2 << 20], number(2)];
        assert_matches!(channel.send_many(peer, &mut messages).await, Err(SendError::TooLong { .. }));
        assert_eq!((messages.len(), channel.totals().0.dropped.get(DropReason::TooLong)), (2, 1));
        let mut messages: Vec<_> = (2..20).map(number).collect();
        assert_eq!(channel.send_many(peer, &mut messages).now_or_never(), None);
        let stats = channel.stats(&peer).unwrap();
        assert_eq!((number_of(&messages[0]), messages.len(), stats.messages, stats.waiting), (10, 10, 10, 0));
    });
    nodes.end();
}

#[test]
fn a_batch_does_not_count_dropped_messages() {
    let nodes = Nodes::new(calm(), 2);
    nodes.run(async {
        let mut options = small_marks();
        options.config.when_full = WhenFull::DropNewest;
        let channel = nodes.nodes[0].channel_with("chat", options).unwrap();
        assert_eq!(channel.send_many(nodes.peer(1), &mut vec!["hello"; 25]).await, Ok(10));
    });
    nodes.end();
}

#[test]
fn recv_many_appends_what_has_arrived_and_ends_with_the_channel() {
    let nodes = Nodes::new(calm(), 2);
    nodes.run(async {
        let channels = connected(&nodes, &ChannelOptions::default()).await;
        let mut events = Vec::new();
        assert_eq!(channels[1].recv_many(&mut events, 8).now_or_never(), None);
        channels[0].send_many(nodes.peer(1), &mut (0..3).map(number).collect()).await.unwrap();
        nodes.sleep(Duration::from_secs(1)).await;
        channels[1].close();
        let mut counts = Vec::new();
        for limit in [0, 2, 8, 8] {
            counts.push(channels[1].recv_many(&mut events, limit).await);
        }
        assert_eq!((counts, numbers(&events)), (vec![0, 2, 1, 0], vec![0, 1, 2]));
    });
    nodes.end();
}

#[test]
fn a_shutdown_sends_the_messages_queued_just_before() {
    let nodes = Nodes::new(calm(), 2);
    nodes.run(async {
        let channels = connected(&nodes, &ChannelOptions::default()).await;
        channels[0].send(nodes.peer(1), "first").await.unwrap();
        message(&channels[1]).await;
        channels[0].send_many(nodes.peer(1), &mut vec!["last"; 3]).await.unwrap();
        let mut received = Vec::new();
        let shutdown = nodes.nodes[0].shutdown_gracefully(LONG);
        let ended = futures_util::future::join(shutdown, channels[1].recv_many(&mut received, 8)).await;
        assert_eq!(ended, (Ok(()), 3));
    });
    nodes.end();
}
