//! A subscriber's graceful close overtakes gossip.

use std::{iter::from_fn, time::Duration};

use septa::{
    Event, Node,
    sim::{LinkOptions, Test, Transport},
    topics::Mesh,
};

const SECOND: Duration = Duration::from_secs(1);

fn check(transports: &'static [Transport], publishes_late: bool) {
    Test::new()
        .faults([])
        .setup(|sim| sim.set_link(LinkOptions { latency: SECOND / 100, ..LinkOptions::default() }))
        .listen_on(transports)
        .host("publisher", |cx| async move {
            cx.shared(|publisher: &mut Option<Node>| *publisher = Some(cx.node().clone()));
            Ok(())
        })
        .client("subscriber", move |cx| async move {
            cx.sleep(SECOND).await;
            let publisher = cx.shared(Option::<Node>::take).unwrap();
            let mut events = publisher.events();
            let mesh = Mesh::builder(&publisher).build()?;
            let outbox = mesh.subscribe("news")?;
            let inbox = Mesh::builder(cx.node()).build()?.subscribe("news")?;

            let peer = cx.node().keep(cx.address("publisher"))?;
            outbox.wait_for_peers(1).await?;
            outbox.publish("early").await?;
            inbox.recv().await?;
            cx.sleep(60 * SECOND).await;

            cx.node().disconnect(peer)?;
            if publishes_late {
                outbox.publish("late").await?;
            }
            cx.sleep(SECOND / 1000).await;
            let _announced_late = mesh.subscribe("weather")?;

            assert!(cx.timeout(SECOND, inbox.recv()).await.is_err());
            let is_reported = from_fn(|| events.try_next()).any(|event| matches!(event, Event::Undelivered(_)));
            assert_eq!(is_reported, publishes_late);
            Ok(())
        })
        .check(0..1);
}

#[test]
fn a_published_message_is_reported() {
    check(&[Transport::Tcp], true);
    check(&[Transport::Quic], true);
}

#[test]
fn a_control_message_is_not_reported() {
    check(&[Transport::Tcp], false);
    check(&[Transport::Quic], false);
}
