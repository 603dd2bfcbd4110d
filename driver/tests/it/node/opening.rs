//! The node knows that a connection is open before the application gets its streams or its handshake.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, Mutex},
    task::{Context, Wake, Waker},
    time::Duration,
};

use futures_util::{AsyncReadExt, AsyncWriteExt, future::join};
use septa_core::{
    PeerId,
    connection::{Config, HandshakeMode},
};
use septa_driver::{Node, node::PeerState};
use septa_sim::LinkOptions;

use super::Nodes;
use crate::world::{Conditions, ECHO, NO_ERROR, calm, conditions};

/// A waker that notes the state of a peer, as a task on another thread could see it at that moment.
struct Watcher {
    node: Node,
    peer: PeerId,
    seen: Arc<Mutex<Option<PeerState>>>,
    task: Waker,
}

impl Wake for Watcher {
    fn wake(self: Arc<Self>) {
        *self.seen.lock().unwrap() = Some(self.node.state(&self.peer));
        self.task.wake_by_ref();
    }
}

/// Awaits `future`, and also returns the state of `peer` at its last wake-up.
async fn with_state<T>(node: &Node, peer: PeerId, future: impl Future<Output = T>) -> (T, PeerState) {
    let (mut future, seen) = (pin!(future), Arc::default());
    let output = poll_fn(|cx| {
        let watcher = Watcher { node: node.clone(), peer, seen: Arc::clone(&seen), task: cx.waker().clone() };
        future.as_mut().poll(&mut Context::from_waker(&Arc::new(watcher).into()))
    })
    .await;
    (output, seen.lock().unwrap().expect("the future has waited"))
}

/// With a latency, the dialer's first stream arrives together with the end of its handshake.
fn delayed(conditions: Conditions) -> Conditions {
    Conditions { link: LinkOptions { latency: Duration::from_millis(10), ..conditions.link }, ..conditions }
}

#[test]
fn the_peer_of_an_inbound_stream_is_established() {
    for conditions in conditions(4).map(delayed) {
        let nodes = Nodes::new(conditions, 2);
        let [alice, bob] = [0, 1].map(|number| &nodes.nodes[number]);
        nodes.run(async {
            let (mut streams, addr) = (bob.accept(ECHO).unwrap(), bob.bind(&nodes.addr(1)).await.unwrap());
            let dialing = async {
                let mut stream = alice.connect_to(&addr).await.unwrap().open_stream(&[ECHO]).await.unwrap();
                stream.write_all(b"hello").await.unwrap();
                stream
            };
            let ((_, state), _) = join(with_state(bob, alice.peer_id(), streams.next()), dialing).await;
            assert_eq!(state, PeerState::Established, "{conditions:?}");
        });
        nodes.end();
    }
}

#[test]
fn the_stream_of_a_connection_that_closes_at_once_arrives() {
    let nodes = Nodes::new(delayed(calm()), 2);
    let [alice, bob] = [0, 1].map(|number| &nodes.nodes[number]);
    nodes.run(async {
        let (mut streams, addr) = (bob.accept(ECHO).unwrap(), bob.bind(&nodes.addr(1)).await.unwrap());
        let dialing = async {
            let connection = alice.connect_to(&addr).await.unwrap();
            let mut stream = connection.open_stream(&[ECHO]).await.unwrap();
            stream.write_all(b"hello").await.unwrap();
            connection.close(NO_ERROR);
            stream
        };
        let (inbound, _) = join(streams.next(), dialing).await;
        let mut text = [0; 5];
        inbound.unwrap().stream.read_exact(&mut text).await.unwrap();
        assert_eq!(&text, b"hello");
    });
    nodes.end();
}

#[test]
fn the_peer_of_an_application_handshake_is_connected() {
    let config = Config { handshake: HandshakeMode::APPLICATION, ..Config::default() };
    let nodes = Nodes::with(calm(), 2, |_, builder| builder.connection_config(config.clone()));
    let [alice, bob] = [0, 1].map(|number| &nodes.nodes[number]);
    nodes.run(async {
        let addr = bob.bind(&nodes.addr(1)).await.unwrap();
        let near = with_state(alice, bob.peer_id(), alice.next_handshake());
        let far = with_state(bob, alice.peer_id(), bob.next_handshake());
        let (((_, near), (_, far)), _) = join(join(near, far), alice.dial_addr(&addr)).await;
        assert_eq!([near, far], [PeerState::Connected; 2]);
    });
    nodes.end();
}
