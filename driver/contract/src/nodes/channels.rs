//! Channels of every form.

use std::{assert_matches, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{
    FutureExt,
    future::{join, join_all, join4},
};
use septa_core::{node::PeerState, yamux::INITIAL_WINDOW};
use septa_driver::channel::{ChannelOptions, Epoch, Received, SendError, TrySendError, Watermarks};

use super::{
    pair::{Pair, each_pair, end},
    subject::{Channel, Form, Setup, Subject, Unsent},
};
use crate::{ends::Ends, world::pattern};

const FORMS: [Form; 4] = [Form::Named, Form::Compressed, Form::Shared, Form::OneWay];
const UNCOMPRESSED: [Form; 3] = [Form::Named, Form::Shared, Form::OneWay];
/// The capacity of a small channel, which is much more than a stream holds.
const HIGH: usize = 24;

/// Alice keeps a connection to bob. Both have the channel open, and one message has passed.
struct World {
    alice: Subject,
    bob: Subject,
    near: Channel,
    far: Channel,
    epoch: Epoch,
}

impl World {
    async fn new(pair: &Pair<'_>, form: Form, options: ChannelOptions) -> Self {
        println!("{form:?}");
        let mut setup = Setup::default();
        // Keeps the capacity of an unread stream constant.
        Arc::make_mut(&mut setup.connections.yamux).max_window = INITIAL_WINDOW;
        let [alice, bob] = pair.apart(setup).await;
        let (near, far) = (alice.channel(form, options.clone()), bob.channel(form, options));
        near.send(&bob, b"before the dial").await.unwrap();
        alice.keep(&bob);
        let (epoch, body) = next(&far, &alice).await;
        assert_eq!(body, "before the dial");
        Self { alice, bob, near, far, epoch }
    }

    /// Receives exactly the first `count` numbered messages, in order.
    async fn take(&self, count: u8) {
        for number in 0..count {
            assert!(next(&self.far, &self.alice).await.1 == numbered(number), "message {number}");
        }
    }

    async fn end(&self) {
        end([&self.alice, &self.bob]).await;
    }
}

fn small() -> ChannelOptions {
    let mut options = ChannelOptions::default();
    options.config.watermarks = Watermarks { high_messages: HIGH, low_messages: 2, ..Watermarks::default() };
    options.config.max_received_messages = 2;
    options
}

/// A message of which only a few fit into a stream's window and buffers.
fn numbered(number: u8) -> Vec<u8> {
    vec![number; 60_000]
}

/// Sends numbered messages until the queue is full, and returns their count. It stays full until the peer receives.
fn fill(channel: &Channel, to: &Subject) -> u8 {
    let is_refused = |number: &u8| match channel.try_send(to, &numbered(*number)) {
        Ok(()) => false,
        Err(TrySendError::Full { .. }) => true,
        Err(error) => panic!("{error}"),
    };
    (0..u8::MAX).find(is_refused).expect("the queue has a limit")
}

async fn next(channel: &Channel, from: &Subject) -> (Epoch, Bytes) {
    match channel.recv().await {
        Received::Message { peer, epoch, body } if peer == from.id => (epoch, body),
        other => panic!("no message but {other:?}"),
    }
}

/// Both ends send and receive at the same time.
pub fn messages_arrive_whole_and_in_order_both_ways(ends: &Ends) {
    let messages = Vec::from_iter([0, 1, 127, 128, 20_000, 5].repeat(5).into_iter().chain([300_000, 2]).map(pattern));
    let send = async |channel: &Channel, to: &Subject| {
        for message in &messages {
            channel.send(to, message).await.unwrap();
        }
    };
    let take = async |channel: &Channel, from: &Subject| {
        for message in &messages {
            let (_, body) = next(channel, from).await;
            assert!(body == *message, "{} bytes instead of {}", body.len(), message.len());
        }
    };
    each_pair(ends, async |pair| {
        for form in FORMS {
            let World { alice, bob, near, far, .. } = &World::new(pair, form, small()).await;
            join4(send(near, bob), take(near, bob), send(far, alice), take(far, alice)).await;
            let count = messages.len() as u64;
            pair.eventually(|| [alice.messages(bob), bob.messages(alice)] == [(count, count + 1), (count + 1, count)])
                .await;
            end([alice, bob]).await;
        }
    });
}

/// A message at the length limit is sent. A longer one, and one for the node itself, are refused at once.
pub fn impossible_messages_are_refused(ends: &Ends) {
    each_pair(ends, async |pair| {
        let World { alice, bob, near, far, .. } = &World::new(pair, Form::Named, ChannelOptions::default()).await;
        let longer = pattern(ChannelOptions::default().config.max_message_len + 1);
        let refused = near.send(bob, &longer).await;
        assert_matches!(refused, Err(Unsent::Other(SendError::TooLong { .. })));
        let refused = near.send(alice, b"").await;
        assert_matches!(refused, Err(Unsent::Other(SendError::ToSelf { .. })));
        near.send(bob, &longer[1..]).await.unwrap();
        assert!(next(far, alice).await.1 == longer[1..]);
        end([alice, bob]).await;
    });
}

/// A full channel blocks the sender until the receiver reads, and blocks no other stream.
pub fn a_sender_waits_until_the_receiver_reads(ends: &Ends) {
    each_pair(ends, async |pair| {
        for form in UNCOMPRESSED {
            let world = World::new(pair, form, small()).await;
            let World { alice, bob, near, .. } = &world;
            let count = fill(near, bob);
            let last = numbered(count);
            let mut send = pin!(near.send(bob, &last));
            for _ in 0..5 {
                alice.ping(bob).await;
                assert_eq!(send.as_mut().now_or_never(), None);
            }
            assert_matches!(near.stats().messages, 3..=HIGH, "{:?}", near.stats());
            assert_eq!(join(send, world.take(count + 1)).await.0, Ok(()));
            world.end().await;
        }
    });
}

/// A compressed channel sends fewer bytes than its messages have.
pub fn compression_shrinks_messages(ends: &Ends) {
    each_pair(ends, async |pair| {
        let world = World::new(pair, Form::Compressed, small()).await;
        for number in 0..10 {
            world.near.send(&world.bob, &numbered(number)).await.unwrap();
        }
        world.take(10).await;
        let stats = world.near.stats();
        assert!(stats.sent_messages == 11 && stats.sent_bytes < 1000, "{stats:?}");
        world.end().await;
    });
}

/// A receiver that is written from the manual gets the documented bytes, on a new stream after it has reset the first.
pub fn a_reset_stream_is_opened_again(ends: &Ends) {
    each_pair(ends, async |pair| {
        // All at once, because each waits a second.
        let forms = UNCOMPRESSED.map(async |form| {
            let bob = pair.start_listener(2, Setup { serves: form.protocol(), ..Setup::default() }).await;
            let alice = pair.start_dialer(1, Setup::default()).await;
            let near = alice.channel(form, ChannelOptions::default());
            alice.connect(&bob.addr).await.unwrap();
            for message in [b"hello", b"again"] {
                near.send(&bob, message).await.unwrap();
                let ((_, mut stream), mut wire) = (bob.accept().await, Vec::new());
                if form == Form::Named {
                    stream.finish();
                }
                while wire.len() < 6 {
                    wire.extend(stream.read().await.unwrap().unwrap());
                }
                assert_eq!(wire, [&[5], &message[..]].concat(), "{form:?}");
                stream.reset(0);
                // A message that is sent before the reset arrives is lost.
                bob.ping(&alice).await;
            }
            end([&alice, &bob]).await;
        });
        join_all(forms).await;
    });
}

/// Messages wait while the peer refuses the channel, and arrive once it opens it.
pub fn messages_wait_for_a_peer_that_refuses(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        // Neither variant falls back to the other.
        let (near, _other) = (alice.channel(Form::Named, small()), bob.channel(Form::Compressed, small()));
        near.send(&bob, b"early").await.unwrap();
        for _ in 0..5 {
            alice.ping(&bob).await;
        }
        assert_eq!((near.stats().messages, near.stats().sent_messages), (1, 0));
        let far = bob.channel(Form::Named, small());
        far.send(&alice, b"open").await.unwrap();
        assert_eq!([next(&far, &alice).await.1, next(&near, &bob).await.1], ["early", "open"]);
        end([&alice, &bob]).await;
    });
}

/// Messages for a disconnected peer arrive after it reconnects, in a later epoch.
pub fn messages_wait_for_a_lost_peer(ends: &Ends) {
    each_pair(ends, async |pair| {
        for form in FORMS {
            let World { alice, bob, near, far, epoch } = &World::new(pair, form, small()).await;
            alice.close(bob, 0);
            // Until the connection has closed, messages may still be sent on it and lost.
            alice.until_state(bob, PeerState::Backoff).await;
            near.send(bob, b"later").await.unwrap();
            let (later, body) = next(far, alice).await;
            assert!(body == "later" && later > *epoch, "{body:?} in {later:?} after {epoch:?}");
            end([alice, bob]).await;
        }
    });
}

/// The queue for a peer that stays away is dropped, and its sender is told.
pub fn messages_for_an_absent_peer_are_dropped_in_time(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let near = alice.channel(Form::Named, ChannelOptions { keep: Duration::from_millis(20), ..small() });
        // On a busy machine, a queue can be dropped before it is full.
        while near.send(&bob, b"in vain").await != Err(Unsent::PeerGone) {}
        assert_eq!((near.stats().messages, near.stats().sent_messages), (0, 0));
        end([&alice, &bob]).await;
    });
}

/// A closed channel takes no more messages, and still sends those that it has.
pub fn a_closed_channel_sends_its_queue(ends: &Ends) {
    each_pair(ends, async |pair| {
        for form in UNCOMPRESSED {
            let world = World::new(pair, form, small()).await;
            let count = fill(&world.near, &world.bob);
            world.near.close();
            let refused = world.near.send(&world.bob, b"late").await;
            assert_matches!(refused, Err(Unsent::Other(SendError::Closed { .. })));
            world.take(count).await;
            world.end().await;
        }
    });
}

/// A peer that opens the channel during a sender's pause gets the message then, although it sends none itself.
pub fn a_channel_that_is_opened_late_ends_the_pause(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let near = alice.channel(Form::Named, small());
        let mut known = alice.identified(&bob, 0).await;
        near.send(&bob, b"early").await.unwrap();
        for _ in 0..5 {
            alice.ping(&bob).await;
        }
        let _far = bob.channel(Form::Named, small());
        while !known.info().protocols.contains(&Form::Named.protocol()) {
            known = alice.identified(&bob, known.revision()).await;
        }
        // In the simulator, round trips take no time, so the pause cannot run out during them.
        for round in 0.. {
            if near.stats().sent_messages == 1 {
                break;
            }
            assert!(round < 5000, "the sender still pauses");
            alice.ping(&bob).await;
        }
        end([&alice, &bob]).await;
    });
}

/// A disconnect lets an open stream take the queued messages first.
pub fn a_disconnect_sends_the_message_queued_just_before(ends: &Ends) {
    each_pair(ends, async |pair| {
        for form in FORMS {
            let World { alice, bob, near, far, .. } = &World::new(pair, form, small()).await;
            near.send(bob, b"last").await.unwrap();
            alice.disconnect(bob);
            assert_eq!(next(far, alice).await.1, "last");
            end([alice, bob]).await;
        }
    });
}
