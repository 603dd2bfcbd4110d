//! A shutdown while a finished stream or a channel waits for its reader, directly and through a relay.

use std::assert_matches;

use futures_util::future::join;
use septa_contract::world::{ECHO, pattern, read_to_end};
use septa_driver::{
    channel::Received,
    node::{EventFilter, EventKind},
};

use super::{Internet, SECOND, SYMMETRIC, unlimited, waiting};

#[test]
fn a_shutdown_delivers_to_a_pausing_reader_or_reports_the_loss() {
    for (is_relayed, pause) in [(false, 90), (false, 110), (true, 90), (true, 110)] {
        Internet::run(async |internet| {
            let relay = internet.relay(unlimited()).await;
            let alice = internet.behind(SYMMETRIC, |node| node).await;
            let bob = internet.behind(SYMMETRIC, relay.as_relay()).await;
            let (reader, addr) = if is_relayed { (&bob, bob.circuit().await) } else { (&relay, relay.addr.clone()) };
            let mut streams = reader.accept(ECHO).unwrap();
            let mut losses = alice.subscribe(EventFilter::new().kind(EventKind::Undelivered));

            let data = pattern(400_000);
            let mut stream = alice.connect_to(&addr).await.unwrap().open_stream(&[ECHO]).await.unwrap();
            stream.send(&data).await.unwrap();
            stream.finish().unwrap();
            drop(stream);

            let read = async {
                let mut stream = streams.next().await.unwrap().stream;
                internet.sleep(pause * SECOND).await;
                read_to_end(&mut stream).await.is_ok_and(|read| read == data)
            };
            let (outcome, has_arrived) = join(alice.shutdown_gracefully(100 * SECOND), read).await;
            assert_eq!(outcome.is_ok(), has_arrived, "{outcome:?}");
            let expected = if pause < 100 { (true, 0) } else { (false, 1) };
            assert_eq!((has_arrived, waiting(&mut losses).len()), expected, "{is_relayed}, {pause}");
        });
    }
}

#[test]
fn a_relayed_channel_loses_nothing_when_all_connections_break_during_a_shutdown() {
    Internet::run(async |internet| {
        let relay = internet.relay(unlimited()).await;
        let alice = internet.behind(SYMMETRIC, |node| node).await;
        let bob = internet.behind(SYMMETRIC, relay.as_relay()).await;
        let near = alice.channel("data").unwrap();
        let far = bob.channel("data").unwrap();
        alice.connect_to(&bob.circuit().await).await.unwrap();
        for number in 0..200 {
            near.send(bob.peer_id(), vec![number; 10_000]).await.unwrap();
        }

        let read = async {
            for number in 0..200 {
                let received = far.recv().await;
                assert_matches!(received, Some(Received::Message { body, .. }) if body == vec![number; 10_000]);
                if number == 5 {
                    internet.simulation.reset_connections();
                }
            }
        };
        let (outcome, ()) = join(alice.shutdown_gracefully(100 * SECOND), read).await;
        outcome.unwrap();
        assert!(near.totals().0.requeued_messages > 0);
    });
}
