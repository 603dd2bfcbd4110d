//! Topics, and the discovery of their peers.

use std::{collections::BTreeSet, iter};

use futures_util::future::join;
use septa_driver::{
    mesh::Verdict,
    node::{Event, UndeliveredCause},
};

use super::{
    pair::{each_pair, end},
    subject::Setup,
};
use crate::ends::Ends;

/// Nodes of both kinds know one address, find each other by peer exchange, and go on without the first.
pub fn nodes_that_know_one_address_find_each_other_and_publish(ends: &Ends) {
    each_pair(ends, async |pair| {
        let first = pair.start_listener(9, Setup::default()).await;
        let (hub, mut members) = (first.subscribe(None, None), Vec::new());
        for number in 1..=4 {
            let setup = Setup::default();
            let node = if number % 2 == 1 {
                pair.start_dialer(number, setup).await
            } else {
                pair.start_listener(number, setup).await
            };
            let topic = node.subscribe(Some(first.addr.clone()), None);
            // The first node passes an address on once it has dialed it back.
            node.event(|event| matches!(event, Event::HandshakeFailed { .. }).then_some(())).await;
            members.push((topic, node));
            hub.wait_for_peers(members.len()).await;
        }
        for (topic, _) in &members {
            topic.wait_for_peers(4).await;
        }
        first.shutdown().await;
        for (topic, node) in &members {
            assert!(topic.publish(node.id.to_string().as_bytes()).await >= 3);
        }
        for (topic, node) in &members {
            let mut authors = BTreeSet::from([node.id]);
            while authors.len() < members.len() {
                let message = topic.recv().await;
                assert_eq!(message.data, message.from.to_string());
                assert!(authors.insert(message.from));
            }
        }
        end(members.iter().map(|(_, node)| node)).await;
    });
}

/// Only the messages that the validator accepts arrive.
pub fn a_validator_keeps_messages_out(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let far = bob.subscribe(None, Some(|data| if data == b"good" { Verdict::Accept } else { Verdict::Ignore }));
        let near = alice.subscribe(Some(bob.addr.clone()), None);
        near.wait_for_peers(1).await;
        for data in ["bad", "worse", "good"] {
            assert_eq!(near.publish(data.as_bytes()).await, 1);
        }
        let message = far.recv().await;
        assert_eq!((message.from, message.via, message.data), (alice.id, alice.id, "good".into()));
        // The subscription and the messages, which can share a frame.
        pair.eventually(|| {
            let (received, sent) = alice.messages(&bob);
            sent > 1 && bob.messages(&alice) == (sent, received)
        })
        .await;
        end([&alice, &bob]).await;
    });
}

/// They are gone when the call returns.
pub fn a_ban_drops_the_unread_messages(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let far = bob.subscribe(None, None);
        let near = alice.subscribe(None, None);
        near.wait_for_peers(1).await;
        for number in 0..100 {
            near.publish(&[number]).await;
        }
        far.recv().await;

        bob.ban(alice.id);
        assert_eq!(far.try_recv(), None);
        end([&alice, &bob]).await;
        assert_eq!(far.try_recv(), None);
    });
}

/// The shutdown waits until the new peer has named its topics.
pub fn a_message_published_just_before_a_shutdown_arrives(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let far = bob.subscribe(None, None);
        let near = alice.subscribe(None, None);
        near.publish(b"last").await;
        alice.shutdown().await;
        assert_eq!(far.recv().await.data, "last");
        end([&bob]).await;
    });
}

/// They are more than a host reads while its application takes no events.
pub fn messages_that_have_arrived_can_be_taken_after_a_shutdown(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let far = bob.subscribe(None, None);
        let near = alice.subscribe(None, None);
        near.wait_for_peers(1).await;
        for number in 0..100 {
            near.publish(&[number]).await;
        }
        alice.shutdown().await;
        bob.shutdown().await;
        assert_eq!(iter::from_fn(|| far.try_recv()).count(), 100);
    });
}

/// The report comes before the events end.
pub fn a_shutdown_reports_a_message_without_a_subscriber(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let near = alice.subscribe(None, None);
        near.publish(b"last").await;
        end([&alice, &bob]).await;
        let report =
            alice.event(|event| if let Event::Undelivered(report) = event { Some(report) } else { None }).await;
        assert_eq!((report.messages, report.cause), (1, UndeliveredCause::NoSubscriber));
    });
}

/// Nodes that know no address find each other by mDNS. It sends multicast, so it needs a network of its own.
pub fn neighbours_find_each_other_by_multicast(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] =
            pair.apart(Setup { listen: "/ip4/0.0.0.0/tcp/0".parse().unwrap(), ..Setup::default() }).await;
        let (near, far) = (alice.subscribe_nearby(), bob.subscribe_nearby());
        join(near.wait_for_peers(1), far.wait_for_peers(1)).await;
        assert_eq!(near.publish(b"found").await, 1);
        assert_eq!(far.recv().await.from, alice.id);
        end([&alice, &bob]).await;
    });
}
