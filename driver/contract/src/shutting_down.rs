//! Graceful and forced shutdowns.

use std::time::Duration;

use futures_util::future::{join, join5};
use septa_core::Identity;
use septa_driver::{
    ListenError,
    node::{self, EventFilter, Intent, Node},
};

use super::{
    ends::{Ends, any_addr},
    world::{ECHO, LONG, MOMENT, OTHER, World, identity, write_all},
};

/// A shutdown wakes all callers, notifies the peers and leaves no task.
pub async fn a_shutdown_ends_everything(ends: &Ends) {
    let world = World::new(ends);
    let (near, far) = world.connected().await;
    let addr = world.bob.listen_addrs().remove(0);
    let (mut stream, mut inbound) = world.stream(&near).await;
    let mut streams = world.take_streams();
    let shutdown = world.bob.shutdown_gracefully(MOMENT);
    let (accepted, opened, _closed, read, outcome) =
        join5(streams.next(), far.accept_stream(), near.closed(), inbound.read_chunk(), shutdown).await;
    assert!(accepted.is_none() && opened.is_err() && read.is_err());
    assert!(outcome.is_err(), "the stream was still open");
    assert!(stream.read_chunk().await.is_err());
    assert_eq!((world.bob.live_tasks(), world.bob.stats().connections), (0, 0));
    assert!(world.bob.listen_addrs().is_empty());
    assert_eq!(world.bob.bind(any_addr()).await.unwrap_err(), ListenError::ShutDown);
    assert_eq!(world.bob.dial_addr(&addr).await.unwrap_err(), node::ShutDown);
    // Again, and by several at once.
    let _losses = join(world.bob.shutdown_gracefully(LONG), world.bob.shutdown_gracefully(Duration::ZERO)).await;
    world.end().await;
}

/// A node's shutdown ends its dials and connections and wakes all callers.
pub async fn a_node_ends_with_all_its_tasks(ends: &Ends) {
    let alice = Node::builder(identity(1)).build(ends.dialer.clone()).unwrap();
    let bob = Node::builder(identity(2)).build(ends.listener.clone()).unwrap();
    let addr = bob.bind(&any_addr()).await.unwrap();
    let mut streams = bob.accept(ECHO).unwrap();
    let mut events = bob.subscribe(EventFilter::new());
    let peer = bob.peer_id();
    alice.connect_to(&addr).await.unwrap();
    let gone = ends.listener.listen(super::ends::any_port()).await.unwrap().local_addr().unwrap();
    let nobody = Identity::from_ed25519_seed([9; 32]).peer_id();
    alice.add_peer(nobody, &[septa_core::Multiaddr::from_socket_addr(gone)], Intent::Persistent).unwrap();
    let mut stream = alice.open_stream(&peer, &[ECHO]).await.unwrap();
    write_all(&mut stream, b"x").await.unwrap();
    let inbound = streams.next().await.unwrap();
    let (of_bob, of_alice, (), next) = futures_util::future::join4(
        bob.shutdown_gracefully(MOMENT),
        alice.shutdown_gracefully(MOMENT),
        async { while events.next().await.is_some() {} },
        streams.next(),
    )
    .await;
    assert!(of_bob.is_err() || of_alice.is_err(), "the stream was still open");
    assert!(next.is_none());
    drop((stream, inbound));
    for node in [&alice, &bob] {
        let stats = node.stats();
        assert_eq!((node.live_tasks(), stats.connections, stats.dialing), (0, 0, 0));
        assert_eq!(node.health().panicked_tasks, 0);
        assert_eq!(node.accept(OTHER).err(), Some(node::AcceptError::ShutDown));
    }
}

/// An address is free as soon as a node has stopped listening on it.
pub async fn an_address_is_free_when_listening_has_stopped(ends: &Ends) {
    let node = Node::builder(identity(1)).build(ends.listener.clone()).unwrap();
    let mut addr = node.bind(&any_addr()).await.unwrap();
    for _ in 0..20 {
        assert!(node.stop_listening(&addr));
        addr = node.bind(&addr).await.expect("the address is free");
    }
    // A node that was dropped leaves nothing behind.
    drop(node.clone().shutdown_on_drop());
    let world = World::new(ends);
    world.bob.bind(addr.without_peer().unwrap()).await.expect("the address is free");
    node.shutdown_gracefully(LONG).await.unwrap();
    assert_eq!(node.live_tasks(), 0);
    world.end().await;
}
