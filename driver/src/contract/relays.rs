//! Nodes that meet through a relay, and the sockets with which they then connect directly.

use std::{future::poll_fn, io};

use futures_util::future::join;
use septa_core::{Role, node::Path};

use super::{
    ends::{Ends, any_addr, any_port},
    world::{ECHO, LONG, echo, echoed, identity, pattern},
};
use crate::{
    nat::{Reachability, Reason, RelayConfig},
    node::{Event, EventFilter, EventKind, Node},
};

/// A listener that shares its port lets sockets connect from it, and still accepts. It stays the only listener there.
pub async fn sockets_connect_from_a_shared_listening_port(ends: &Ends) {
    let mut shared = ends.dialer.listen(any_port()).await.unwrap();
    let local = shared.local_addr().unwrap();
    shared.share_port().unwrap();
    let mut open = Vec::new();
    for _ in 0..2 {
        let mut acceptor = ends.listener.listen(any_port()).await.unwrap();
        let remote = acceptor.local_addr().unwrap();
        let near = ends.dialer.connect_from(local, remote).await.unwrap();
        let mut far = poll_fn(|cx| acceptor.poll_accept(cx)).await.unwrap();
        assert_eq!((near.local, near.remote, far.remote), (local, remote, local));
        assert!(ends.dialer.connect_from(local, remote).await.is_err(), "two connections have the same addresses");

        let (mut writer, mut byte) = (near.writer, [0]);
        poll_fn(|cx| writer.poll_write(cx, b"!")).await.unwrap();
        poll_fn(|cx| far.reader.poll_read(cx, &mut byte)).await.unwrap();
        assert_eq!(&byte, b"!");
        open.push((acceptor, near.reader, writer, far));
    }
    let second = ends.dialer.listen(local).await;
    assert_eq!(second.err().map(|error| error.kind()), Some(io::ErrorKind::AddrInUse));
    let (near, far) = join(ends.listener.connect(local), poll_fn(|cx| shared.poll_accept(cx))).await;
    assert_eq!(near.unwrap().local, far.unwrap().remote);
}

/// A stream works through a relay that has no limits.
pub async fn a_stream_passes_through_a_relay(ends: &Ends) {
    let config = RelayConfig::allowing([identity(2).peer_id()]);
    let nodes = meet(ends, config, false).await;
    let [relay, alice, bob] = &nodes;
    let path = alice.connection(&bob.peer_id()).unwrap().path();
    assert_eq!(path.circuit().map(|circuit| (circuit.relay, circuit.limit)), Some((relay.peer_id(), None)));
    end(nodes).await;
}

/// Behind a limited relay, `connect` returns once the connection is direct.
pub async fn a_relayed_connection_becomes_direct(ends: &Ends) {
    let nodes = meet(ends, RelayConfig::default(), true).await;
    let [_, alice, bob] = &nodes;
    for (from, to, role) in [(alice, bob, Role::Dialer), (bob, alice, Role::Listener)] {
        ends.eventually(|| from.peer_info(&to.peer_id()).is_some_and(|peer| peer.connections.len() == 1)).await;
        let connection = from.connection(&to.peer_id()).unwrap();
        assert_eq!((connection.path(), connection.role()), (Path::Direct, role));
    }
    end(nodes).await;
}

/// Returns a relay, a node that has dialed through it, and the node that has echoed a stream of the dialer.
async fn meet(ends: &Ends, config: RelayConfig, punches: bool) -> [Node; 3] {
    let relay = Node::builder(identity(3)).serve_relay(config).build(ends.listener.clone()).unwrap();
    let relay_addr = relay.listen(&any_addr()).await.unwrap();
    let alice = Node::builder(identity(1)).build(ends.dialer.clone()).unwrap();
    let bob = Node::builder(identity(2)).relays([relay_addr.clone()]).hole_punching(punches);
    let bob = bob.build(ends.listener.clone()).unwrap();
    for node in [&alice, &bob] {
        node.listen(&any_addr()).await.unwrap();
    }
    let mut streams = bob.accept(ECHO).unwrap();

    let circuit = relay_addr.to_circuit().unwrap().with_peer(bob.peer_id()).unwrap();
    let relays = bob.relay_addrs().await.unwrap();
    assert_eq!(relays, std::slice::from_ref(&circuit));
    let expected = Reachability::BehindNat { relays, symmetric: false, reason: Reason::PrivateAddresses };
    assert_eq!(bob.reachability().await, expected);

    let mut events = alice.subscribe(EventFilter::new().kind(EventKind::PathChanged));
    let connection = alice.connect_to(&circuit).await.unwrap();
    assert_eq!(connection.path() == Path::Direct, punches);
    assert!(matches!(events.next().await, Some(Event::PathChanged { path: Path::Relayed(_), .. })));
    // More than a limited relay would carry, and more than a window.
    let (stream, data) = (alice.open_stream(&bob.peer_id(), &[ECHO]).await.unwrap(), pattern(600_000));
    join(echoed(stream, &data), async { echo(streams.next().await.unwrap().stream).await }).await;
    [relay, alice, bob]
}

async fn end(nodes: [Node; 3]) {
    for node in nodes.iter().rev() {
        node.shutdown(LONG).await;
        assert_eq!((node.live_tasks(), node.stats().connections, node.health().panicked_tasks), (0, 0, 0));
    }
}
