//! A transport that takes bytes more slowly than the application writes them, so that questions arrive late.

use alloc::collections::VecDeque;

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

/// Two connections and a proxy between them, which takes bytes at once and passes them on slowly.
struct Proxied {
    pair: Pair,
    /// What the proxy holds from each end.
    held: [VecDeque<u8>; 2],
    bytes_per_second: usize,
    /// Once the proxy holds this much, it takes nothing until it is empty.
    capacity: usize,
    is_full: [bool; 2],
    /// The streams of each end, and how many bytes it has yet to write to them.
    streams: [Vec<(StreamId, usize)>; 2],
    read: usize,
}

impl Proxied {
    fn new(bytes_per_second: usize) -> Self {
        let config = Config { protocols: [ECHO].into_iter().collect(), ..Config::default() };
        let pair = Pair::open(PairConfig { dialer: config.clone(), listener: config, ..PairConfig::default() });
        let (held, is_full, streams) = Default::default();
        Self { pair, held, bytes_per_second, capacity: usize::MAX, is_full, streams, read: 0 }
    }

    fn open(&mut self, end: End, protocols: &[ProtocolId], len: usize) {
        let now = self.pair.now;
        self.streams[end as usize].push((self.pair.connection(end).open(now, protocols).unwrap(), len));
    }

    /// Lets a second pass, in which both ends read and write all they can. No stream and no connection may fail.
    fn second(&mut self) {
        let now = self.pair.now.saturating_add(Duration::from_secs(1));
        self.pair.now = now;
        let mut buffer = alloc::vec![0; TRANSMIT_BUFFER];
        for end in End::BOTH {
            let (connection, us, them) = (self.pair.connection(end), end as usize, end.other() as usize);
            let len = self.held[them].len().min(self.bytes_per_second);
            connection.handle_recv(now, &mut self.held[them].drain(..len).collect::<Vec<_>>()).unwrap();
            connection.handle_timeout(now);
            while let Some(event) = connection.poll_event() {
                assert!(!matches!(event, Event::Refused { .. } | Event::Closed), "{end:?} at {now:?}: {event:?}");
            }
            self.streams[us].extend(core::iter::from_fn(|| connection.accept()).map(|id| (id, 0)));
            if self.held[us].is_empty() && core::mem::take(&mut self.is_full[us]) {
                connection.handle_transmitted(now);
            }
            loop {
                for (id, left) in &mut self.streams[us] {
                    while let Ok(len @ 1..) = connection.stream(*id).read(&mut buffer) {
                        self.read += len;
                    }
                    *left -= connection.stream(*id).write(&buffer[..buffer.len().min(*left)]).unwrap_or(0);
                }
                self.is_full[us] |= self.held[us].len() >= self.capacity;
                if self.is_full[us] {
                    break connection.handle_transmit_blocked(now);
                }
                match connection.poll_transmit(now, &mut buffer).unwrap() {
                    0 => break,
                    len => self.held[us].extend(&buffer[..len]),
                }
            }
        }
    }

    fn run_until_read(&mut self, total: usize) {
        let is_done = |_| {
            self.second();
            self.read == total
        };
        assert!((0..2 * total / 10_000).any(is_done));
    }
}

const WINDOW: usize = 256 * 1024;

#[test]
fn streams_wait_for_minutes_behind_data_in_a_proxy() {
    for (asker, first) in End::BOTH.into_iter().flat_map(|end| [(end, 0), (end, 1)]) {
        let mut line = Proxied::new(20_000);
        (0..10).for_each(|_| line.open(End::Dialer, &[ECHO], 2 * WINDOW));
        (0..3).for_each(|_| line.second());
        line.open(asker, &[OTHER, ECHO][first..], 1);
        line.run_until_read(20 * WINDOW + 1);
    }
}

#[test]
fn a_proxy_that_takes_long_to_make_room_is_no_write_stall() {
    let mut line = Proxied { capacity: 4 * WINDOW, ..Proxied::new(20_000) };
    (0..6).for_each(|_| line.open(End::Dialer, &[ECHO], WINDOW));
    line.run_until_read(6 * WINDOW);
}

/// A dialer that has sent much data with its proposal.
fn proposing_with_data() -> (RawPeer, StreamId) {
    let (mut peer, id) = proposing();
    peer.connection.stream(id).write(&[0; 16 * 1024]).unwrap();
    peer.receive();
    (peer, id)
}

/// Grants credit every `step` seconds, but answers nothing. Returns the seconds until `is_over`.
fn feign_progress(peer: &mut RawPeer, step: u64, is_over: impl Fn(&Event) -> bool) -> Option<u64> {
    (1..=3600).find(|second| {
        if second % step == 0 {
            peer.send(&header(WINDOW_UPDATE, NONE, 1, 1));
        }
        pass(peer, &mut Vec::new(), 1, false).iter().any(&is_over)
    })
}

#[test]
fn a_peer_that_feigns_progress_holds_a_stream_for_half_an_hour() {
    let is_refused = |event: &Event| matches!(event, Event::Refused { .. });
    assert_eq!(feign_progress(&mut proposing_with_data().0, 50, is_refused), Some(10 + 30 * 60));
    assert_eq!(feign_progress(&mut proposing_with_data().0, 80, is_refused), Some(10 + 60));
}

#[test]
fn a_peer_that_grants_without_reading_holds_the_connection_for_half_an_hour() {
    let (mut peer, id) = proposing_with_data();
    let mut listener = multistream::Listener::new([ECHO].into_iter().collect());
    listener.handle_recv(b"\x13/multistream/1.0.0\n\x0d/test/echo/1\n").unwrap();
    let mut out = [0; 100];
    let length = listener.poll_transmit(&mut out);
    peer.send(&data(ACK, id.get(), &out[..length]));
    peer.connection.handle_transmit_blocked(peer.now);
    assert_eq!(feign_progress(&mut peer, 20, |event| *event == Event::Closed), Some(30 * 60 + 30));
    assert_eq!(peer.connection.close_reason(), Some(&CloseReason::WriteStall));
}
