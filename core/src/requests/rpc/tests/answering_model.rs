//! Random schedules against one plain queue for each peer. The application runs only when woken.

use alloc::collections::VecDeque;

use proptest::prelude::*;

use super::{
    CANCEL, REQUEST,
    answering::{LIMITS, MAX_OF_PEER, Service},
    frame,
};
use crate::requests::rpc::{
    RequestId,
    answering::{Limits, Mode, RequestStream},
};

const BODY: &[u8] = b"ab";

#[derive(Default)]
struct Peer {
    stream: usize,
    sent: u8,
    /// Requests that were neither taken nor cancelled.
    expected: VecDeque<u8>,
    /// Requests that the application holds, with their streams.
    taken: VecDeque<(usize, RequestId)>,
}

/// Lets the application take one turn. False if it sleeps.
fn take(service: &mut Service, peers: &mut [Peer]) -> bool {
    let Some(stream) = service.scheduler.next_turn() else {
        service.is_receiver_woken = false;
        return false;
    };
    assert!(service.is_receiver_woken, "a turn was available without a wake-up");
    let peer = peers.iter_mut().find(|peer| peer.stream == stream).unwrap();
    match service.with(stream, RequestStream::take_request) {
        Some((id, _)) => {
            assert_eq!(peer.expected.pop_front().map(u64::from), Some(id.get()));
            peer.taken.push_back((stream, id));
        }
        None => _ = service.scheduler.release(&service.streams[stream].key().peer()),
    }
    assert!(peer.taken.len() <= MAX_OF_PEER);
    assert!(peers.iter().map(|peer| peer.taken.len()).sum::<usize>() <= LIMITS.max_answering_in_all);
    true
}

/// Answers the oldest taken request of a peer. False if there is none.
fn answer(service: &mut Service, peer: &mut Peer) -> bool {
    let Some((stream, id)) = peer.taken.pop_front() else { return false };
    assert_eq!(service.with(stream, |stream| stream.respond(id, b"")).is_ok(), stream == peer.stream);
    service.is_receiver_woken |= service.scheduler.release(&service.streams[stream].key().peer());
    true
}

proptest! {
    #[test]
    fn every_request_is_taken_once_in_order_within_the_limits(
        max_bytes in 1..10_usize,
        steps in prop::collection::vec((0..12, 0..3_u8), 0..120),
    ) {
        let service = &mut Service::new(Mode::Multiplexed, Limits { max_received_bytes_in_all: max_bytes, ..LIMITS });
        let mut peers = [0, 1, 2].map(|from| Peer { stream: service.open(from), ..Peer::default() });
        for (kind, from) in steps {
            let peer = &mut peers[usize::from(from)];
            match kind {
                0..4 => {
                    service.deliver(peer.stream, &frame(REQUEST, peer.sent, BODY));
                    peer.expected.push_back(peer.sent);
                    peer.sent += 1;
                }
                4 => {
                    let number = peer.expected.pop_front().unwrap_or(peer.sent);
                    service.deliver(peer.stream, &frame(CANCEL, number, b""));
                }
                5 => (peer.stream, peer.sent, peer.expected) = (service.open(from), 0, VecDeque::new()),
                6..9 => _ = answer(service, peer),
                _ => _ = take(service, &mut peers),
            }
            for peer in &peers {
                prop_assert_eq!(service.streams[peer.stream].stats().waiting, peer.expected.len());
            }
        }
        while take(service, &mut peers) || peers.iter_mut().any(|peer| answer(service, peer)) {}
        for peer in &peers {
            prop_assert!(peer.expected.is_empty(), "never taken: {:?}", peer.expected);
            service.remove(peer.stream);
        }
        let scheduler = &service.scheduler;
        prop_assert!(scheduler.peers() == 0 && scheduler.budget().has_room() && !scheduler.has_stalled());
    }
}
