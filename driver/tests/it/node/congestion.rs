//! A system that refuses the chosen congestion control, as the sockets of [`Faulty`] do.

use std::assert_matches;

use septa_core::{Host, Identity, connection::Congestion, host, node::Scope};
use septa_driver::{
    EventLoop, Node,
    node::{Component, Event, EventFilter, EventKind},
};

use super::{LONG, Nodes};
use crate::{faulty::Faulty, world::calm};

#[test]
fn a_node_goes_on_and_reports_the_refusal_once() {
    let nodes = Nodes::new(calm(), 2);
    let (runtime, _) = Faulty::around(&nodes.hosts[0]);
    let node = Node::builder(Identity::generate(runtime.seed())).congestion(Congestion::Bbr).build(runtime).unwrap();
    let mut failures = node.subscribe(EventFilter::new().kind(EventKind::Failing));

    nodes.run(async {
        for (number, peer) in (0..).zip(&nodes.nodes) {
            let addr = peer.bind(&nodes.addr(number)).await.unwrap();
            node.connect_to(&addr).await.unwrap();
        }
    });

    let events = [failures.try_next(), failures.try_next()];
    assert_matches!(events, [Some(Event::Failing { component: Component::Congestion, .. }), None]);
    assert!(node.health().is_healthy);
}

#[test]
fn an_event_loop_reports_the_refusal_once() {
    let nodes = Nodes::new(calm(), 2);
    let (runtime, _) = Faulty::around(&nodes.hosts[0]);
    let builder = Host::builder(Identity::generate(runtime.seed()), runtime.seed());
    let mut host = builder.congestion(Congestion::Bbr).build(runtime.now()).unwrap();
    let mut sockets = EventLoop::new(runtime.clone());

    let mut failures = Vec::new();
    nodes.run(async {
        for (number, peer) in (0..).zip(&nodes.nodes) {
            let addr = peer.bind(&nodes.addr(number)).await.unwrap();
            host.node_mut().dial_addr(runtime.now(), &addr, Scope::Machine).unwrap();
        }
        while let Ok(event) = runtime.timeout(LONG, sockets.next(&mut host)).await {
            if let host::Event::Node(Event::Failing { component, .. }) = event {
                failures.push(component);
            }
        }
    });
    assert_eq!(failures, [Component::Congestion]);
}
