//! Requests and their responses between nodes, in both modes.

use std::{assert_matches, collections::BTreeMap, pin::pin};

use bytes::Bytes;
use futures_util::{
    FutureExt,
    future::{Either, join, join3, select},
};
use septa_core::{
    PeerId, ProtocolId,
    node::{Config, RateLimits},
};
use septa_driver::{
    node::{Node, NodeBuilder},
    requests::{RequestError, RequestOptions, Requests},
};

use super::{
    ends::{Ends, any_addr},
    polled::{at_every_poll, polled},
    world::{LONG, clean_up, identity, pattern},
};

const EXCHANGE: ProtocolId = ProtocolId::from_static("/test/exchange/1");

/// Alice is connected to bob, and both ask and answer.
struct World {
    alice: Node,
    bob: Node,
    near: Requests,
    far: Requests,
}

impl World {
    /// One in each mode.
    async fn both(ends: &Ends) -> [Self; 2] {
        let mut options = RequestOptions::default();
        // One that is left would block the next one.
        options.config.max_pending = 2;
        let many = Self::with(ends, |node| serving(node.requests("contract", options.clone()).unwrap())).await;
        let one = Self::with(ends, |node| serving(node.exchanges(EXCHANGE, options.clone()).unwrap())).await;
        [many, one]
    }

    async fn with(ends: &Ends, open: impl Fn(&Node) -> Requests) -> Self {
        let alice = builder(1).build(ends.dialer.clone()).unwrap();
        let bob = builder(2).build(ends.listener.clone()).unwrap();
        let (near, far) = (open(&alice), open(&bob));
        let addr = bob.bind(&any_addr()).await.unwrap();
        alice.connect_to(&addr).await.unwrap();
        Self { alice, bob, near, far }
    }

    /// Runs `future` while bob answers.
    async fn answered<T>(&self, future: impl Future<Output = T>) -> T {
        match select(pin!(future), pin!(answer(&self.far))).await {
            Either::Left((result, _)) => result,
            Either::Right(_) => panic!("the answerer has ended"),
        }
    }

    async fn end(self) {
        join(clean_up(&self.alice), clean_up(&self.bob)).await;
    }
}

fn builder(seed: u8) -> NodeBuilder {
    // All connections come from one address, faster than the default rate limit allows.
    let mut rates = RateLimits::inbound_connects();
    (rates.prefix.burst, rates.overall.burst) = (100_000, 100_000);
    let config = Config { connect_rates: rates, handshake_rates: rates, ..Config::default() };
    Node::builder(identity(seed)).config(config)
}

fn backwards(body: &[u8]) -> Bytes {
    body.iter().rev().copied().collect()
}

/// Answers each request with its reversed body. The peer may have cancelled it.
async fn answer(requests: &Requests) {
    while let Some(request) = requests.next().await {
        let response = backwards(request.body());
        let _ = request.respond(&response);
    }
}

async fn ask(requests: &Requests, peer: PeerId, size: usize) {
    let body = pattern(size);
    let got = requests.request(peer, &body, LONG).await.unwrap();
    assert!(got == backwards(&body), "{} bytes came for {size}", got.len());
}

/// A dropped request frees its slot.
pub async fn cancelled_requests(ends: &Ends) {
    for world in World::both(ends).await {
        let peer = world.bob.peer_id();
        let body = pattern(100_000);
        world
            .answered(at_every_poll(async |polls| {
                let mut done = 0;
                for _ in 0..5 {
                    done += usize::from(polled(polls, world.near.request(peer, &body, LONG)).await.is_some());
                }
                ask(&world.near, peer, 100).await;
                done == 5
            }))
            .await;
        world.end().await;
    }
}

/// Closing wakes the callers that wait for a response or a request, on both ends.
pub async fn close_wakes_who_asks_and_who_answers(ends: &Ends) {
    for world in World::both(ends).await {
        let (alice, bob) = (world.alice.peer_id(), world.bob.peer_id());
        let close = async {
            let request = world.far.next().await.unwrap();
            world.near.close();
            request.cancelled().await;
        };
        let (asked, next, ()) = join3(world.near.request(bob, b"?", LONG), world.near.next(), close).await;
        assert_eq!(asked, Err(RequestError::Closed { protocol: world.near.protocol().clone() }));
        assert!(next.is_none());
        let refused = world.far.request(alice, b"?", LONG).await;
        assert_matches!(refused, Err(RequestError::Unsupported { .. }));
        world.end().await;
    }
}

/// A broadcast has a result for a peer that answers and for one that lacks the protocol.
pub async fn a_broadcast_has_a_result_for_each(ends: &Ends) {
    for world in World::both(ends).await {
        let carol = builder(3).build(ends.listener.clone()).unwrap();
        let addr = carol.bind(&any_addr()).await.unwrap();
        world.alice.connect_to(&addr).await.unwrap();
        let (bob, carol_id) = (world.bob.peer_id(), carol.peer_id());
        let body = Bytes::from(pattern(5000));
        let broadcast = world.near.broadcast([carol_id, bob], body.clone(), LONG, 2);
        let results = world.answered(broadcast).await;
        let expected = [(bob, Ok(backwards(&body))), (carol_id, Err(RequestError::Unsupported { peer: carol_id }))];
        assert_eq!(results, BTreeMap::from(expected));
        join(clean_up(&carol), world.end()).await;
    }
}

/// Makes a handle serve, so that the requests of peers wait until a test takes them.
pub(crate) fn serving(requests: Requests) -> Requests {
    assert!(requests.next().now_or_never().is_none());
    requests
}
