//! What becomes of a node that cannot accept connections.

use std::{assert_matches, io, time::Duration};

use septa_core::Identity;
use septa_driver::{
    Node,
    node::{Component, Event, EventFilter, EventKind},
};

use super::{LONG, Nodes};
use crate::{
    faulty::{Faulty, fail},
    world::calm,
};

/// `EMFILE`.
const TOO_MANY_FILES: i32 = if cfg!(windows) { 10_024 } else { 24 };
const WORDS: &str = if cfg!(windows) { "Too many open sockets" } else { "Too many open files" };

fn failures() -> EventFilter {
    EventFilter::new().kind(EventKind::Failing).kind(EventKind::Recovered)
}

#[test]
fn a_listener_without_descriptors_says_so_once_and_once_more_when_it_works_again() {
    let mut nodes = Nodes::new(calm(), 1);
    let (host, faults) = Faulty::around(&nodes.hosts[0]);
    let node = Node::builder(Identity::from_ed25519_seed([50; 32])).build(host).unwrap();
    nodes.run(async {
        let mut events = node.subscribe(failures());
        for _ in 0..6 {
            fail(&faults.accepts, io::Error::from_raw_os_error(TOO_MANY_FILES));
        }
        let addr = node.bind(&nodes.addr(0)).await.unwrap();
        let Some(Event::Failing { component, cause }) = events.next().await else { panic!("no event") };
        assert_eq!(component, Component::Listener(addr.clone()));
        assert!(cause.contains(WORDS), "{cause}");
        let health = node.health();
        assert!(!health.is_healthy && health.listeners[0].error.as_ref().unwrap().contains(WORDS));
        // 5, 10, 20, 40, 80 and 160 ms.
        nodes.sleep(Duration::from_millis(314)).await;
        assert_eq!((events.try_next(), node.health().is_healthy), (None, false));
        nodes.sleep(Duration::from_millis(2)).await;
        assert_eq!(events.try_next(), Some(Event::Recovered { component: Component::Listener(addr) }));
        assert!(node.health().is_healthy);
        node.shutdown_gracefully(LONG).await.unwrap();
        assert_eq!(events.next().await, None);
    });
    nodes.nodes.push(node);
    nodes.end();
}

#[test]
fn a_listener_whose_task_has_died_says_so() {
    let nodes = Nodes::new(calm(), 1);
    let (host, faults) = Faulty::around(&nodes.hosts[0]);
    let node = Node::builder(Identity::from_ed25519_seed([50; 32])).build(host).unwrap();
    nodes.run(async {
        let mut events = node.subscribe(failures());
        *faults.panics.lock().unwrap() = true;
        let addr = node.bind(&nodes.addr(0)).await.unwrap();
        let Some(Event::Failing { component, cause }) = events.next().await else { panic!("no event") };
        assert_eq!(component, Component::Listener(addr.clone()));
        assert!(cause.contains("listen on the address again"), "{cause}");
        let health = node.health();
        assert!(!health.listeners[0].is_listening && health.listeners[0].error.is_some());
        assert!(node.stop_listening(&addr));
        assert_eq!(events.try_next(), None);
        node.bind(&nodes.addr(0)).await.unwrap();
        assert_eq!(events.next().await, Some(Event::Recovered { component: Component::Listener(addr) }));
        node.shutdown_gracefully(LONG).await.unwrap();
        assert_eq!(events.next().await, None);
    });
    nodes.end();
}

#[test]
fn stopping_a_listener_that_fails_is_no_failure() {
    let nodes = Nodes::new(calm(), 1);
    let (host, faults) = Faulty::around(&nodes.hosts[0]);
    let node = Node::builder(Identity::from_ed25519_seed([50; 32])).build(host).unwrap();
    nodes.run(async {
        let mut events = node.subscribe(failures());
        for round in 0..2 {
            fail(&faults.accepts, io::Error::from_raw_os_error(TOO_MANY_FILES));
            let addr = node.bind(&nodes.addr(0)).await.unwrap();
            let failing = events.next().await;
            assert_matches!(failing, Some(Event::Failing { .. }), "{round}: {failing:?}");
            assert!(node.stop_listening(&addr));
            nodes.sleep(Duration::from_secs(1)).await;
            assert_eq!(events.try_next(), None);
        }
        node.shutdown_gracefully(LONG).await.unwrap();
    });
    nodes.end();
}
