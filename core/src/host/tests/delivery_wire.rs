//! A channel against peers that are written from docs/reference/wire.md: honest, older and lying ones.

use alloc::{sync::Arc, vec, vec::Vec};
use core::{assert_matches, iter::from_fn, task::Poll};

use super::delivery::{SECOND, cut, dialed, open, reports};
use crate::{
    ProtocolId,
    channel::{Channel, ChannelOptions, Received},
    connection::{self, ReadError},
    host::{Event, Running, StreamId},
    node::UndeliveredCause as Cause,
    testing::hosts::{Net, peer},
    yamux::{MemoryLimits, MemoryPool},
};

const VERSION_1: ProtocolId = ProtocolId::from_static("/septa/channel/data/1.0.0");
const VERSION_2: ProtocolId = ProtocolId::from_static("/septa/channel/data/2.0.0");

/// Host 0 has the channel, and the test plays host 1.
fn start(serves: ProtocolId, config: &connection::Config) -> (Net, Running<Channel>) {
    let mut net = dialed(1, config);
    net.hosts[1].serve(net.now, &[serves].into_iter().collect());
    let channel = open(&mut net, 0, ChannelOptions::default());
    (net, channel)
}

fn receipt(session: u64, taken: u64, received: u64) -> Vec<u8> {
    [vec![24], [session, taken, received].map(u64::to_be_bytes).concat()].concat()
}

fn greeting(session: u64) -> Vec<u8> {
    [&[8], &session.to_be_bytes()[..]].concat()
}

fn accept(net: &mut Net) -> StreamId {
    net.wait(2 * SECOND);
    let stream = |event| if let Event::Accepted { stream, .. } = event { Some(stream) } else { None };
    net.events[1].drain(..).find_map(stream).unwrap()
}

/// Writes `data`, and returns the response.
pub(super) fn exchange(net: &mut Net, stream: StreamId, data: &[u8]) -> Vec<u8> {
    if !data.is_empty() {
        assert_eq!(net.hosts[1].stream(stream).unwrap().write(data), Ok(data.len()));
    }
    net.wait(SECOND / 4);
    let chunks = from_fn(|| net.hosts[1].stream(stream)?.read_chunk(usize::MAX).ok()?);
    Vec::from_iter(chunks).concat()
}

/// Opens a stream, and returns it with the session that is offered.
fn begin(net: &mut Net) -> (StreamId, u64) {
    let stream = net.hosts[1].open(net.now, &peer(0), &[VERSION_2, VERSION_1]).unwrap();
    let offer = exchange(net, stream, b"");
    let session = u64::from_be_bytes(*offer[1..].first_chunk().unwrap());
    assert_eq!(offer, receipt(session, 0, 0));
    (stream, session)
}

fn abandon(net: &mut Net, stream: StreamId) {
    net.hosts[1].stream(stream).unwrap().release();
    net.wait(SECOND);
}

#[test]
fn a_sender_resumes_at_the_first_message_that_has_not_arrived() {
    let (ref mut net, channel) = start(VERSION_2, &connection::Config::default());
    for message in ["a", "b", "c"] {
        net.hosts[0][channel].try_send(peer(1), message).unwrap();
    }
    let stream = accept(net);
    assert_eq!(exchange(net, stream, &receipt(5, 0, 0)), b"\x08\0\0\0\0\0\0\0\x05\x01a\x01b\x01c");

    cut(net);
    let stream = accept(net);
    assert_eq!(exchange(net, stream, &receipt(6, 0, 0)), greeting(5));
    assert_eq!(exchange(net, stream, &receipt(5, 1, 2)), b"\x01c");
    let (stats, _) = net.hosts[0][channel].totals();
    assert_eq!((stats.acknowledged, stats.unacknowledged), (1, 2));
}

#[test]
fn a_receiver_drops_the_rest_of_a_stream_that_was_replaced() {
    let net = &mut dialed(1, &connection::Config::default());
    let mut options = ChannelOptions::default();
    options.config.max_received_messages = 2;
    let channel = open(net, 0, options);
    let (older, session) = begin(net);
    assert_eq!(exchange(net, older, &greeting(session)), b"");
    assert_eq!(exchange(net, older, b"\x01a\x01b\x01c"), receipt(session, 0, 2));
    net.hosts[1].stream(older).unwrap().finish().unwrap();
    net.wait(SECOND);

    let (newer, _) = begin(net);
    assert_eq!(exchange(net, newer, &greeting(session)), receipt(session, 0, 2));
    assert_eq!(net.hosts[1].stream(older).unwrap().read_chunk(1), Err(ReadError::Reset(0)));
    assert_eq!(exchange(net, newer, b"\x01c"), receipt(session, 0, 3));
    assert_eq!(from_fn(|| net.hosts[0][channel].recv()).count(), 3);
    assert_eq!(exchange(net, newer, b""), receipt(session, 3, 3));
}

#[test]
fn a_receiver_remembers_sixteen_sessions_of_a_peer() {
    for (later, is_remembered) in [(15, true), (16, false)] {
        let (ref mut net, _) = start(VERSION_2, &connection::Config::default());
        let (stream, first) = begin(net);
        abandon(net, stream);
        for _ in 0..later {
            let (stream, _) = begin(net);
            abandon(net, stream);
        }
        let (stream, offered) = begin(net);
        let expected = if is_remembered { first } else { offered };
        assert_eq!(exchange(net, stream, &greeting(first)), receipt(expected, 0, 0));
    }
}

#[test]
fn an_impossible_receipt_hands_the_messages_back() {
    for lie in [receipt(6, 1, 2), receipt(5, 0, 2), receipt(5, 1, 1), receipt(5, 3, 2), receipt(5, 1, 4), vec![25]] {
        let (ref mut net, channel) = start(VERSION_2, &connection::Config::default());
        for message in ["a", "b", "c"] {
            net.hosts[0][channel].try_send(peer(1), message).unwrap();
        }
        let stream = accept(net);
        exchange(net, stream, &receipt(5, 0, 0));
        exchange(net, stream, &[receipt(5, 1, 2), lie].concat());
        assert_eq!(reports(net), [(2, Cause::Broken, false)]);
        let returned = from_fn(|| net.hosts[0][channel].take_returned()).map(|message| message.body);
        assert_eq!(Vec::from_iter(returned), ["b", "c"]);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_peer_that_never_acknowledges_gets_only_what_the_node_can_lend() {
    const KIB: usize = 1024;
    let receiver = peer(1);
    let plenty = MemoryLimits::default().window_loans;
    let cases = [(64 * KIB, 0, 256 * KIB), (64 * KIB, plenty, 16 * KIB * KIB), (1, plenty, 512 * KIB)];
    for (len, window_loans, limit) in cases {
        let mut config = connection::Config::default();
        let memory = MemoryPool::new(MemoryLimits { window_loans, ..MemoryLimits::default() });
        Arc::make_mut(&mut config.yamux).memory = memory.clone();
        let (ref mut net, channel) = start(VERSION_2, &config);
        let message = vec![7; len];
        net.hosts[0][channel].try_send(receiver, &message).unwrap();
        let stream = accept(net);
        let mut read = exchange(net, stream, &receipt(5, 0, 0));
        while !read.is_empty() {
            while net.hosts[0][channel].try_send(receiver, &message).is_ok() {}
            read = exchange(net, stream, b"");
            assert!(net.hosts[0][channel].totals().0.unacknowledged_bytes < limit + 65 * KIB);
        }
        assert!(net.hosts[0][channel].totals().0.unacknowledged_bytes >= limit);
        assert!(memory.lent() >= limit - 256 * KIB);

        net.hosts[0].stop(net.now, channel);
        abandon(net, stream);
        assert_eq!(memory.lent(), 0);
    }
}

#[test]
fn a_break_without_acknowledgements_is_reported_as_a_possible_loss() {
    let (ref mut net, channel) = start(VERSION_1, &connection::Config::default());
    net.hosts[0][channel].try_send(peer(1), "a").unwrap();
    let flush = net.hosts[0][channel].flush(peer(1));
    let stream = accept(net);
    net.hosts[1].stream(stream).unwrap().finish().unwrap();
    assert_eq!(exchange(net, stream, b""), b"\x01a");
    let outcome = net.hosts[0][channel].poll_flush(flush).map_err(|error| error.cause);
    assert_eq!(outcome, Poll::Ready(Err(Cause::Unconfirmed)));

    cut(net);
    net.wait(SECOND);
    assert_eq!(reports(net), [(1, Cause::Broken, false)]);
    assert_matches!(net.hosts[0][channel].recv(), Some(Received::Lost { .. }));
}
