//! A transport that takes bytes more slowly than the application writes them, so that questions arrive late.

use super::*;
use crate::{multistream, testing::RawPeer};

/// A dialer that has proposed a protocol on a stream.
fn proposing() -> (RawPeer, StreamId) {
    let mut peer = RawPeer::new(Role::Dialer, Config::default());
    peer.upgrade();
    while peer.connection.poll_event().is_some() {}
    let id = peer.connection.open(peer.now, &[ECHO]).unwrap();
    (peer, id)
}

/// The same over a transport that has refused bytes since.
fn proposing_over_a_full_transport() -> (RawPeer, StreamId) {
    let (mut peer, id) = proposing();
    peer.connection.handle_transmit_blocked(peer.now);
    peer.connection.handle_transmitted(peer.now);
    (peer, id)
}

/// Lets the time pass; the peer sends something each second, so that it is known to live. With `answers` it answers the
/// pings in `pings` and those that come.
fn pass(peer: &mut RawPeer, pings: &mut Vec<Vec<u8>>, seconds: u64, answers: bool) -> Vec<Event> {
    let mut told = Vec::new();
    for _ in 0..seconds {
        peer.now = peer.now.saturating_add(Duration::from_secs(1));
        peer.connection.handle_timeout(peer.now);
        let output = peer.receive();
        let is_ping = |bytes: &&[u8]| bytes.starts_with(&header(PING, SYN, 0, 0)[..8]);
        pings.extend(output.windows(12).filter(is_ping).map(<[u8]>::to_vec));
        if answers {
            pings.drain(..).for_each(|ping| peer.send(&[&header(PING, ACK, 0, 0)[..8], &ping[8..]].concat()));
        }
        peer.send(&header(WINDOW_UPDATE, NONE, 99, 1));
        told.extend(core::iter::from_fn(|| peer.connection.poll_event()));
    }
    told
}

fn refused(id: StreamId) -> [Event; 2] {
    [Event::Refused { id, reason: RefuseReason::TimedOut }, Event::Readable { id }]
}

#[test]
fn an_answer_that_comes_late_because_the_question_did_is_in_time() {
    let (mut peer, id) = proposing_over_a_full_transport();
    let mut pings = Vec::new();
    assert_eq!(pass(&mut peer, &mut pings, 40, false), [], "nothing shows that the peer has the question");
    let mut listener = multistream::Listener::new([ECHO].into_iter().collect());
    listener.handle_recv(b"\x13/multistream/1.0.0\n\x0d/test/echo/1\n").unwrap();
    let mut out = [0; 100];
    let length = listener.poll_transmit(&mut out);
    peer.send(&data(ACK, 1, &out[..length]));
    assert_eq!(pass(&mut peer, &mut pings, 1, true), [Event::Negotiated { id }]);
}

#[test]
fn a_stream_that_is_opened_while_the_transport_takes_nothing_has_its_whole_time() {
    let (mut peer, _) = proposing();
    peer.connection.handle_transmit_blocked(peer.now);
    peer.now = peer.now.saturating_add(Duration::from_secs(1));
    let id = peer.connection.open(peer.now, &[ECHO]).unwrap();
    peer.now = peer.now.saturating_add(Duration::from_secs(9));
    peer.connection.handle_transmitted(peer.now);
    let told = pass(&mut peer, &mut Vec::new(), 20, false);
    assert!(!told.contains(&refused(id)[0]), "{told:?}");
}

#[test]
fn the_time_for_the_answer_counts_from_when_the_peer_has_the_question() {
    let (mut peer, id) = proposing_over_a_full_transport();
    let mut pings = Vec::new();
    assert_eq!(pass(&mut peer, &mut pings, 30, false), []);
    assert_eq!(pass(&mut peer, &mut pings, 10, true), []);
    assert_eq!(pass(&mut peer, &mut pings, 4, true), refused(id));
}

#[test]
fn a_peer_that_answers_neither_question_nor_ping_does_not_hold_the_stream_for_ever() {
    let (mut peer, id) = proposing_over_a_full_transport();
    let mut pings = Vec::new();
    assert_eq!(pass(&mut peer, &mut pings, 69, false), []);
    assert_eq!(pass(&mut peer, &mut pings, 2, false), refused(id));
}

#[test]
fn over_a_transport_that_takes_everything_the_question_is_with_the_peer_at_once() {
    let (mut peer, id) = proposing();
    let mut pings = Vec::new();
    assert_eq!(pass(&mut peer, &mut pings, 9, false), []);
    assert_eq!(pass(&mut peer, &mut pings, 1, false), refused(id));
}

#[test]
fn only_authenticated_input_is_a_sign_of_life() {
    assert_eq!(RawPeer::new(Role::Dialer, Config::default()).connection.last_received(), None);
    let (mut peer, _) = proposing();
    assert_eq!(peer.connection.last_received(), Some(peer.now));
    let heard_at = peer.now.saturating_add(Duration::from_secs(1));
    peer.now = heard_at;
    peer.send(&header(PING, SYN, 0, 7));
    peer.now = heard_at.saturating_add(Duration::from_secs(1));
    peer.receive();
    // The start of a record, which anyone on the path could send.
    peer.send_raw(&[0, 40, 1]);
    assert_eq!(peer.connection.last_received(), Some(heard_at));
}
