//! Channels of messages between nodes.

use std::{
    assert_matches,
    future::poll_fn,
    pin::{Pin, pin},
    sync::Arc,
    task::Poll,
    time::Duration,
};

use futures_util::future::{join, join3, join4};
use septa_core::{
    PeerId,
    connection::Config as ConnectionConfig,
    node::{Backoff, Config, RateLimits},
    yamux::INITIAL_WINDOW,
};
use septa_driver::{
    channel::{Channel, ChannelOptions, Epoch, Received, SendError, TrySendError, Watermarks},
    node::{Intent, Node},
};

use super::{
    ends::{Ends, any_addr},
    polled::{at_every_poll, polled},
    world::{MOMENT, clean_up, identity},
};

const NAME: &str = "contract";
/// A message length of which only a few fit into a stream's window and buffers.
const LENGTH: usize = 60_000;
/// The capacity of a channel, which is much more than a stream holds.
const HIGH: usize = 40;
const LOW: usize = 4;

/// Alice keeps a connection to bob, and both have the channel open.
struct World {
    alice: Node,
    bob: Node,
    near: Channel,
    far: Channel,
}

/// A message of the suite.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Message {
    number: u64,
    /// It belongs to a future that was dropped before it returned, and must not arrive.
    is_given_up: bool,
}

impl Message {
    fn new(number: u64) -> Self {
        Self { number, is_given_up: false }
    }

    fn to_bytes(self) -> Vec<u8> {
        let mut body = vec![7; LENGTH];
        body[..8].copy_from_slice(&self.number.to_be_bytes());
        body[8] = self.is_given_up.into();
        body
    }

    fn from_bytes(body: &[u8]) -> Self {
        assert_eq!(body.len(), LENGTH);
        Self { number: u64::from_be_bytes(body[..8].try_into().unwrap()), is_given_up: body[8] != 0 }
    }
}

impl World {
    async fn new(ends: &Ends) -> Self {
        let mut options = ChannelOptions::default();
        options.config.watermarks = Watermarks { high_messages: HIGH, low_messages: LOW, ..Watermarks::default() };
        options.config.max_received_messages = 4;
        Self::with(ends, options).await
    }

    async fn with(ends: &Ends, options: ChannelOptions) -> Self {
        // All connections come from one address, faster than the default rate limit allows.
        let mut rates = RateLimits::inbound_connects();
        (rates.prefix.burst, rates.overall.burst) = (100_000, 100_000);
        let backoff =
            Backoff { initial: Duration::from_millis(5), max: Duration::from_millis(20), ..Backoff::default() };
        let config = Config { backoff, connect_rates: rates, handshake_rates: rates, ..Config::default() };
        let mut connections = ConnectionConfig::default();
        // Keeps the capacity of an unread stream constant.
        Arc::make_mut(&mut connections.yamux).max_window = INITIAL_WINDOW;
        let node = |seed| Node::builder(identity(seed)).config(config.clone()).connection_config(connections.clone());
        let alice = node(1).build(ends.dialer.clone()).unwrap();
        let bob = node(2).build(ends.listener.clone()).unwrap();
        let near = alice.channel_with(NAME, options.clone()).unwrap();
        let far = bob.channel_with(NAME, options).unwrap();
        let addr = bob.bind(&any_addr()).await.unwrap();
        alice.connect_to(&addr).await.unwrap();
        alice.add_peer(bob.peer_id(), &[addr], Intent::Persistent).unwrap();
        Self { alice, bob, near, far }
    }

    fn peer(&self) -> PeerId {
        self.bob.peer_id()
    }

    /// Sends messages from number `next` on until the channel is full, and returns the next number. The channel stays
    /// full until the peer receives some: the stream alone cannot drain it to the low watermark.
    fn fill(&self, mut next: u64) -> u64 {
        loop {
            match self.near.try_send(self.peer(), Message::new(next).to_bytes()) {
                Ok(_) => next += 1,
                Err(TrySendError::Full { .. }) => return next,
                Err(error) => panic!("{error}"),
            }
        }
    }

    /// Receives exactly the messages with these numbers, in order.
    async fn take(&self, numbers: impl Iterator<Item = u64>) {
        for number in numbers {
            let (peer, _, body) = next(&self.far).await;
            assert_eq!((peer, Message::from_bytes(&body)), (self.alice.peer_id(), Message::new(number)));
        }
    }

    async fn end(&self) {
        join(clean_up(&self.alice), clean_up(&self.bob)).await;
    }
}

async fn next(channel: &Channel) -> (PeerId, Epoch, Vec<u8>) {
    match channel.recv().await {
        Some(Received::Message { peer, epoch, body }) => (peer, epoch, body.to_vec()),
        other => panic!("no message but {other:?}"),
    }
}

/// Receives until the channel closes or its node shuts down.
async fn receive_all(channel: &Channel) -> Vec<Received> {
    let mut all = Vec::new();
    while let Some(received) = channel.recv().await {
        all.push(received);
    }
    all
}

/// Polls a future once, and returns whether it is pending.
async fn waits<F: Future>(mut future: Pin<&mut F>) -> bool {
    poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx).is_pending())).await
}

/// A cancelled send sends nothing and blocks no other sender.
pub async fn cancelled_sends(ends: &Ends) {
    let world = World::new(ends).await;
    let mut first = 0;
    at_every_poll(async |polls| {
        let full = world.fill(first);
        let given_up = Message { number: full, is_given_up: true };
        // It may return only if it was sent, so that what it sends is known only then.
        let send = async {
            world.near.ready(world.peer()).await.unwrap();
            world.near.send(world.peer(), &Message::new(full).to_bytes()).await.unwrap();
        };
        let other = polled(polls.min(1), world.near.send(world.peer(), &given_up.to_bytes())).await;
        assert!(other.is_none(), "nobody reads");
        let (sent, ()) = join(polled(polls, send), world.take(first..full)).await;
        let is_done = sent.is_some();
        first = full + u64::from(is_done);
        world.take(full..first).await;
        assert_eq!(world.near.stats(&world.peer()).map_or(0, |stats| stats.waiting), 0);
        is_done
    })
    .await;
    world.end().await;
}

/// A cancelled receive loses no message.
pub async fn cancelled_receives(ends: &Ends) {
    let world = World::new(ends).await;
    let mut number = 0;
    at_every_poll(async |polls| {
        let send = async { world.near.send(world.peer(), &Message::new(number).to_bytes()).await.unwrap() };
        let (early, _) = join(polled(polls, next(&world.far)), send).await;
        let is_done = early.is_some();
        let (_, _, body) = match early {
            Some(message) => message,
            None => next(&world.far).await,
        };
        assert_eq!(Message::from_bytes(&body), Message::new(number));
        number += 1;
        is_done
    })
    .await;
    world.end().await;
}

/// Closing a channel wakes every waiting caller.
pub async fn close_wakes_everybody(ends: &Ends) {
    let world = World::new(ends).await;
    let full = world.fill(0);
    let peer = world.peer();
    let message = Message::new(full).to_bytes();
    let (mut send, mut ready) = (pin!(world.near.send(peer, &message)), pin!(world.near.ready(peer)));
    let mut receive = pin!(world.near.recv());
    assert!(waits(send.as_mut()).await && waits(ready.as_mut()).await && waits(receive.as_mut()).await);
    world.near.clone().close();
    let (sent, is_ready, received) = join3(send, ready, receive).await;
    assert_matches!(sent, Err(SendError::Closed { .. }));
    assert_matches!(is_ready, Err(SendError::Closed { .. }));
    assert_eq!(received, None);
    let again = world.near.try_send(peer, &message);
    assert_matches!(again, Err(TrySendError::Failed(SendError::Closed { .. })));
    // The name is free again.
    ends.eventually(|| world.alice.channel(NAME).is_ok()).await;
    world.end().await;
}

/// A shutdown closes the node's channels, however full they are.
pub async fn a_shutdown_ends_channels(ends: &Ends) {
    let world = World::new(ends).await;
    let full = world.fill(0);
    let peer = world.peer();
    let message = Message::new(full).to_bytes();
    let (mut send, mut receive) = (pin!(world.near.send(peer, &message)), pin!(receive_all(&world.near)));
    assert!(waits(send.as_mut()).await && waits(receive.as_mut()).await);
    let [near_end, far_end] = [&world.alice, &world.bob].map(|node| node.shutdown_gracefully(MOMENT));
    let (sent, received, near_end, _) = join4(send, receive, near_end, far_end).await;
    assert_eq!(near_end.unwrap_err().undelivered[0].peer, Some(peer));
    assert_matches!(sent, Err(SendError::Closed { .. }));
    // At most the one message that was begun.
    assert!(received.len() <= 1 && received.iter().all(|news| matches!(news, Received::Lost { .. })), "{received:?}");
    world.end().await;
}
