//! The answering side of a whole protocol, at its limits.

use alloc::{vec, vec::Vec};
use core::{assert_matches, iter};

use super::{CANCEL, ERROR, REQUEST, TIMEOUT, at, frame, peer};
use crate::{
    ConnectionId,
    requests::rpc::{
        AnswerError, Config, RequestId,
        answering::{Ending, Limits, Mode, Offer, RequestStream, Scheduler, Step, Wake},
    },
};

pub(super) const MAX_OF_PEER: usize = 2;
pub(super) const LIMITS: Limits = Limits {
    max_answering_in_all: 3,
    max_received_bytes: 4,
    max_received_bytes_in_all: 6,
    max_waiting_streams: 2,
    read_timeout: TIMEOUT,
};

/// An event loop that knows streams by their index.
pub(super) struct Service {
    pub(super) scheduler: Scheduler<usize, char>,
    pub(super) streams: Vec<RequestStream>,
    pub(super) is_receiver_woken: bool,
    woken: Vec<(usize, Wake)>,
}

impl Service {
    pub(super) fn new(mode: Mode, limits: Limits) -> Self {
        let scheduler = Scheduler::new(mode, &Config { max_answering: MAX_OF_PEER, ..Config::default() }, limits);
        Self { scheduler, streams: Vec::new(), is_receiver_woken: false, woken: Vec::new() }
    }

    fn offer(&mut self, from: u8, name: char) -> Offer<char> {
        self.scheduler.offer(peer(from), name, |_| false).0
    }

    pub(super) fn open(&mut self, from: u8) -> usize {
        let Offer::Granted(permit, _) = self.offer(from, '-') else { panic!("no slot") };
        let store = |stream| {
            self.streams.push(stream);
            self.streams.len() - 1
        };
        let admitted = self.scheduler.admit(permit, ConnectionId(0), at(0), store).unwrap();
        if let Some(replaced) = admitted.replaced {
            self.remove(replaced);
        }
        admitted.stream
    }

    pub(super) fn with<T>(&mut self, index: usize, f: impl FnOnce(&mut RequestStream) -> T) -> T {
        let (result, key) = (f(&mut self.streams[index]), self.streams[index].key());
        let changes = self.streams[index].settle(&mut |wake| self.woken.push((index, wake)));
        self.is_receiver_woken |= changes.has_request && self.scheduler.announce(&key);
        if changes.is_stalled {
            self.scheduler.stall(&key);
        }
        if changes.frees_peer {
            self.scheduler.streams_of(&key.peer()).into_iter().for_each(|other| self.touch(other));
        }
        if let Some(other) = self.scheduler.next_to_resume() {
            self.streams[other].resume();
            self.touch(other);
        }
        result
    }

    fn touch(&mut self, index: usize) {
        self.with(index, |_| {});
    }

    pub(super) fn deliver(&mut self, index: usize, bytes: &[u8]) {
        assert_eq!(self.step(index), Step::Read);
        self.with(index, |stream| stream.handle_chunk(&mut bytes.to_vec().into()));
    }

    fn step(&mut self, index: usize) -> Step {
        self.with(index, |stream| stream.next_step(None))
    }

    fn take(&mut self) -> Option<(usize, RequestId)> {
        let index = self.scheduler.next_turn()?;
        Some((index, self.with(index, RequestStream::take_request).unwrap().0))
    }

    pub(super) fn remove(&mut self, index: usize) -> bool {
        self.with(index, |stream| stream.end(Ending::Lost, &mut |_| {}));
        self.scheduler.remove(&self.streams[index].key())
    }
}

#[test]
fn cancelled_requests_count_against_their_peer_until_they_are_released() {
    let mut service = Service::new(Mode::Multiplexed, LIMITS);
    for round in 0..=MAX_OF_PEER {
        let stream = service.open(0);
        service.deliver(stream, &frame(REQUEST, 0, b""));
        let taken = service.take();
        assert_eq!(taken.is_some(), round < MAX_OF_PEER);
        if let Some((_, id)) = taken {
            service.deliver(stream, &frame(CANCEL, 0, b""));
            assert_eq!(service.woken.pop(), Some((stream, Wake::Cancelled(id))));
            assert_eq!(service.streams[stream].respond(id, b""), Err(AnswerError::NotDue));
        }
        service.remove(stream);
    }
    for peers in [1, 0, 0] {
        service.scheduler.release(&peer(0));
        assert_eq!((service.scheduler.peers(), service.scheduler.answering()), (peers, peers));
    }
}

#[test]
fn peers_take_turns_up_to_the_total_however_many_streams_they_have() {
    let mut service = Service::new(Mode::Exchange, LIMITS);
    for from in [0, 0, 1, 1] {
        let stream = service.open(from);
        service.deliver(stream, &[0]);
    }
    assert_eq!(iter::from_fn(|| Some(service.take()?.0)).collect::<Vec<_>>(), [0, 2, 1]);
    assert!(service.scheduler.release(&peer(0)));
    assert_eq!(service.take().unwrap().0, 3);
}

#[test]
fn excess_exchanges_are_parked_and_then_refused_unless_one_was_lost() {
    let mut service = Service::new(Mode::Exchange, LIMITS);
    let [first, second] = [0; MAX_OF_PEER].map(|from| service.open(from));
    let offers = ['a', 'b', 'c'].map(|name| service.offer(0, name));
    assert_matches!(offers, [Offer::Parked, Offer::Parked, Offer::Refused('c')]);
    let (offer, lost) = service.scheduler.offer(peer(0), 'd', |name| *name == 'a');
    assert!(matches!(offer, Offer::Parked) && lost == ['a']);
    assert!(service.remove(first));
    assert_matches!(service.offer(0, 'e'), Offer::Parked, "the slot has passed on");
    assert_eq!(service.scheduler.next_unparked().unwrap().1, 'b');
    assert_eq!(service.scheduler.close(), (vec![second], vec!['d', 'e']));
    assert_matches!(service.offer(1, 'f'), Offer::Refused('f'));
}

#[test]
fn an_announced_length_reserves_memory_of_the_peer_and_of_all() {
    for (from, max) in [(0, LIMITS.max_received_bytes), (1, LIMITS.max_received_bytes_in_all)] {
        for (len, step) in [(max - 1, Step::Read), (max, Step::Wait)] {
            let mut service = Service::new(Mode::Exchange, LIMITS);
            let [first, second] = [0, from].map(|from| service.open(from));
            service.deliver(first, &[len as u8]);
            assert_eq!(service.step(second), step);
            service.deliver(first, &vec![7; len]);
            assert_eq!(service.woken, []);
            service.take().unwrap();
            assert_eq!(service.woken.contains(&(second, Wake::Stream)), step == Step::Wait);
            assert_eq!(service.step(second), Step::Read);
        }
    }
}

/// One thread can settle a stream just before another removes it, and report the changes afterwards.
#[test]
fn a_removed_stream_gets_no_turn_and_does_not_stall() {
    let mut service = Service::new(Mode::Exchange, LIMITS);
    let [old, _] = [0, 0].map(|from| service.open(from));
    let key = service.streams[old].key();
    service.deliver(old, &[0]);
    service.scheduler.stall(&key);
    service.scheduler.remove(&key);
    assert!(!service.scheduler.announce(&key));
    service.scheduler.stall(&key);
    assert_eq!((service.scheduler.next_turn(), service.scheduler.has_stalled()), (None, false));
}

#[test]
fn only_progress_extends_the_deadline_of_a_response() {
    let mut service = Service::new(Mode::Exchange, LIMITS);
    let index = service.open(0);
    service.deliver(index, &[0]);
    let (_, id) = service.take().unwrap();
    let stream = &mut service.streams[index];
    stream.respond(id, b"answer").unwrap();
    for (now, written, deadline) in [(1, 0, 6), (2, 1, 7), (3, 0, 7)] {
        stream.transmitted(written);
        stream.next_step(Some(at(now)));
        assert_eq!(stream.poll_timeout(), Some(at(deadline)));
    }
    for (now, ending) in [(6, None), (7, Some(Ending::Refused))] {
        service.with(index, |stream| stream.handle_timeout(at(now)));
        assert_eq!(service.streams[index].ending(), ending);
    }
}

#[test]
fn closing_refuses_taken_and_waiting_requests() {
    let mut service = Service::new(Mode::Multiplexed, LIMITS);
    let index = service.open(0);
    service.deliver(index, &[0, 1].map(|number| frame(REQUEST, number, b"")).concat());
    let (_, id) = service.take().unwrap();
    let mut woken = Vec::new();
    service.with(index, |stream| stream.close(&mut |wake| woken.push(wake)));
    assert_eq!(woken, [Wake::Cancelled(id), Wake::Stream]);
    let stream = &service.streams[index];
    assert_eq!((stream.ending(), stream.stats().queued_messages), (Some(Ending::Closed), 2));
    assert!(stream.peek_transmit().starts_with(&frame(ERROR, 0, b"no more requests are answered")));
}
