//! Identify, asked of peers that answer one request at a time.

use std::{pin::pin, time::Duration};

use futures_util::{
    FutureExt,
    future::{Either, join_all, select},
};
use septa_core::{
    Connection as Core, Identity,
    connection::{ReadError, StreamId},
    protocol::identify::{Info, Listener, PROTOCOL},
};
use septa_driver::node::{Event, EventFilter, EventKind};
use septa_sim::LinkOptions;

use crate::{
    cancel::polled,
    node::Nodes,
    scripted::scripted,
    world::{AT_CONNECT, Conditions, World, calm, conditions},
};

const LATENCY: Duration = Duration::from_millis(30);

/// Serves one identify stream, as js-libp2p does: a second one is reset while the first is open.
#[derive(Default)]
struct OneRequest {
    id: Option<StreamId>,
    refused: usize,
}

impl OneRequest {
    fn act(&mut self, core: &mut Core) {
        if let Some(id) = self.id {
            match core.stream(id).read(&mut [0; 8]) {
                Err(ReadError::Blocked) => {}
                _ => {
                    core.stream(id).release();
                    self.id = None;
                }
            }
        }
        while let Some(id) = core.accept() {
            if self.id.is_some() {
                self.refused += 1;
                core.stream(id).reset(0);
                core.stream(id).release();
                continue;
            }
            let key = Identity::from_ed25519_seed([7; 32]).public_key().clone();
            let info = Info { public_key: Some(key), agent_version: Some("one/1".into()), ..Info::default() };
            let mut listener = Listener::new(&info).unwrap();
            let mut message = vec![0; 1000];
            let length = listener.poll_transmit(&mut message);
            assert_eq!(core.stream(id).write(&message[..length]), Ok(length));
            core.stream(id).finish().unwrap();
            self.id = Some(id);
        }
    }
}

#[test]
fn requests_at_once_share_one_stream_and_its_response() {
    for conditions in conditions(4) {
        let world = World::new(conditions);
        world.run(async {
            let (near, _far) = world.connected().await;
            let responses = join_all((0..30).map(|_| near.identify())).await;
            assert!(responses.iter().all(|response| response == &responses[0] && response.is_ok()), "{conditions:?}");
            assert_eq!(near.stats().streams_opened, AT_CONNECT + 1);
            // The next one asks again: the peer may have changed.
            near.identify().await.unwrap();
            assert_eq!(near.stats().streams_opened, AT_CONNECT + 2);
        });
        world.end();
    }
}

/// The node asks each new peer by itself.
#[test]
fn an_application_can_ask_a_peer_that_answers_one_request_while_its_node_does() {
    for pause in [0, 1, 29, 31, 59, 61, 89, 91, 119, 121] {
        let link = LinkOptions { latency: LATENCY, ..LinkOptions::default() };
        let nodes = Nodes::new(Conditions { link, ..calm() }, 2);
        nodes.run(async {
            let node = &nodes.nodes[0];
            let mut opened = node.subscribe(EventFilter::new().kind(EventKind::Opened));
            node.bind(&nodes.addr(0)).await.unwrap();
            let mut served = OneRequest::default();
            let addr = nodes.addr(0).socket_addr().unwrap();
            let peer = scripted(nodes.hosts[1].clone(), addr, [PROTOCOL], |core, _| {
                served.act(core);
                None
            });
            let test = async {
                let Some(Event::Opened { peer, .. }) = opened.next().await else { panic!() };
                let connection = node.connection(&peer).unwrap();
                nodes.sleep(Duration::from_millis(pause)).await;
                for _ in 0..3 {
                    let response =
                        connection.identify().await.unwrap_or_else(|error| panic!("after {pause} ms: {error}"));
                    assert_eq!(response.info.agent_version.as_deref(), Some("one/1"));
                }
            };
            assert!(matches!(select(pin!(peer), pin!(test)).await, Either::Right(_)), "the connection was lost");
            assert_eq!(served.refused, 0, "after {pause} ms");
        });
        nodes.end();
    }
}

#[test]
fn a_caller_that_gives_up_leaves_the_request_to_the_others() {
    for polls in 1..8 {
        let link = LinkOptions { latency: LATENCY, ..LinkOptions::default() };
        let world = World::new(Conditions { link, ..calm() });
        world.run(async {
            let (near, _far) = world.connected().await;
            let mut first = Box::pin(near.identify());
            assert!(first.as_mut().now_or_never().is_none());
            let mut second = Box::pin(near.identify());
            assert!(second.as_mut().now_or_never().is_none());
            let _ = polled(polls, first).await;
            second.await.unwrap();
            assert_eq!(near.stats().streams_opened, AT_CONNECT + 1);
        });
        world.end();
    }
}

#[test]
fn requests_end_with_their_connection() {
    let link = LinkOptions { latency: LATENCY, ..LinkOptions::default() };
    let world = World::new(Conditions { link, ..calm() });
    world.run(async {
        let (near, _far) = world.connected().await;
        let mut requests = Box::pin(join_all((0..3).map(|_| near.identify())));
        assert!(requests.as_mut().now_or_never().is_none());
        world.simulation.reset_connections();
        assert!(requests.await.iter().all(Result::is_err));
        assert!(near.identify().await.is_err());
    });
    world.end();
}
