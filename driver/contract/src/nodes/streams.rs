//! Data transfer, closing and refusal of streams.

use std::assert_matches;

use futures_util::future::{join, join_all};
use septa_core::{
    connection::{ReadError, RefuseReason, WriteError},
    node::Event,
};

use super::{
    pair::{each_pair, end},
    subject::{Setup, Stream, Subject},
};
use crate::{
    ends::Ends,
    world::{ECHO, OTHER, pattern},
};

/// Sends `data` on a new stream, lets the peer echo one stream, and compares.
pub(super) async fn exchange(from: &Subject, to: &Subject, data: &[u8]) {
    let send = async {
        let mut stream = from.open(to, &[ECHO]).await.unwrap();
        stream.write(data).await.unwrap();
        stream.finish();
        stream.read_to_end().await
    };
    let echo = async {
        let (peer, mut stream) = to.accept().await;
        let received = stream.read_to_end().await;
        stream.write(&received).await.unwrap();
        stream.finish();
        assert_eq!(peer, from.id);
    };
    let (back, ()) = join(send, echo).await;
    assert!(back == data, "{} bytes were sent, {} came back", data.len(), back.len());
}

/// Opens a stream, passes one byte and returns both ends.
pub(super) async fn stream(from: &Subject, to: &Subject) -> (Stream, Stream) {
    let mut stream = from.open(to, &[ECHO]).await.unwrap();
    stream.write(b"!").await.unwrap();
    let (_, mut inbound) = to.accept().await;
    assert_eq!(inbound.read().await, Ok(Some("!".into())));
    (stream, inbound)
}

/// Many streams at once, opened by both ends, each with more than a window.
pub fn every_byte_arrives_both_ways_on_many_streams(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let (data, ways) = (pattern(300_010), [(&alice, &bob), (&bob, &alice)]);
        join_all(
            ways.iter().cycle().take(6).enumerate().map(|(skipped, (from, to))| exchange(from, to, &data[skipped..])),
        )
        .await;
        end([&alice, &bob]).await;
    });
}

/// The read fails, whether the connection is still open or the peer has left.
pub fn a_ban_drops_the_data_that_has_arrived(ends: &Ends) {
    each_pair(ends, async |pair| {
        for has_left in [false, true] {
            let [alice, bob] = pair.connected(Setup::default()).await;
            let mut outbound = alice.open(&bob, &[ECHO]).await.unwrap();
            outbound.write(b"one, two").await.unwrap();
            outbound.finish();
            let (_, mut inbound) = bob.accept().await;
            assert_eq!(inbound.read_up_to(3).await, Ok(Some("one".into())));
            if has_left {
                alice.disconnect(&bob);
                bob.event(|event| matches!(event, Event::Closed { .. }).then_some(())).await;
            }

            bob.ban(alice.id);
            let read = inbound.read().await;
            assert_matches!(read, Err(ReadError::ConnectionLost(_)));

            drop((outbound, inbound));
            end([&alice, &bob]).await;
        }
    });
}

/// Finishing one half leaves the other open.
pub fn each_half_ends_by_itself(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let (mut stream, mut inbound) = stream(&alice, &bob).await;
        stream.write(b"request").await.unwrap();
        stream.finish();
        assert_eq!(stream.write(b"more").await, Err(WriteError::Finished));
        assert_eq!(inbound.read_to_end().await, b"request");
        assert_eq!(inbound.read().await, Ok(None));
        bob.ping(&alice).await;
        inbound.write(b"response").await.unwrap();
        inbound.finish();
        assert_eq!(stream.read_to_end().await, b"response");
        end([&alice, &bob]).await;
    });
}

/// Resetting or releasing a stream ends both halves at the peer.
pub fn a_reset_reaches_the_other_end(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        for code in [0x2a, 0] {
            let (mut stream, mut inbound) = stream(&alice, &bob).await;
            if code > 0 {
                stream.reset(code);
            }
            drop(stream);
            assert_eq!(inbound.read().await, Err(ReadError::Reset(code)));
            assert_eq!(inbound.write(b"y").await, Err(WriteError::Reset(code)));
        }
        alice.ping(&bob).await;
        end([&alice, &bob]).await;
    });
}

/// A refusal fails the open if there were several proposals, and otherwise the first read.
pub fn a_protocol_that_is_not_served_is_refused(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let mut optimistic = alice.open(&bob, &[OTHER]).await.unwrap();
        assert_eq!(optimistic.read().await, Err(ReadError::Refused(RefuseReason::Unsupported)));
        assert_eq!(alice.open(&bob, &[OTHER, OTHER]).await.err(), Some(RefuseReason::Unsupported));
        let chosen = alice.open(&bob, &[OTHER, ECHO]).await.unwrap();
        assert_eq!([chosen.protocol(), bob.accept().await.1.protocol()], [Some(ECHO), Some(ECHO)]);
        drop((optimistic, chosen));
        end([&alice, &bob]).await;
    });
}
