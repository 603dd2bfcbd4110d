//! An upload over a line whose rate and delay change, with each limit on the backlog.

use alloc::collections::VecDeque;
use core::time::Duration;
use std::{println, vec, vec::Vec};

use super::support::*;
use crate::{
    Instant, Role,
    yamux::{Config, MIN_BULK_TRANSMIT, Session, StreamId, header::Kind},
};

const MS: Duration = Duration::from_millis(1);
/// 5 Mbit/s, in bytes per millisecond.
const RATE: usize = 625;

struct Upload {
    now: Instant,
    sender: Session,
    receiver: Session,
    stream: StreamId,
    buffer: Vec<u8>,
    /// Bytes per millisecond.
    rate: usize,
    /// The whole round trip is spent on the way back.
    delay: Duration,
    /// How often the sender's event loop runs, in milliseconds.
    loop_interval: usize,
    takes_mark: bool,
    mark: usize,
    blocked_at: Option<Instant>,
    unsent: VecDeque<u8>,
    replies: VecDeque<(Instant, Vec<u8>)>,
}

#[derive(Debug)]
struct Outcome {
    /// The share of the line's rate.
    percent: usize,
    /// The longest time that bytes waited for the line.
    queue_ms: usize,
}

impl Upload {
    fn new(takes_mark: bool) -> Self {
        let mut sender = Session::new(Role::Dialer, Config::default(), NOW);
        Self {
            now: NOW,
            stream: sender.open().unwrap(),
            sender,
            receiver: listener(Config::default()),
            buffer: vec![0; 64 * 1024],
            rate: RATE,
            delay: 50 * MS,
            loop_interval: 1,
            takes_mark,
            mark: usize::MAX,
            blocked_at: None,
            unsent: VecDeque::new(),
            replies: VecDeque::new(),
        }
    }

    fn run(&mut self, millis: usize) -> Outcome {
        let mut carried = 0;
        let mut longest = 0;
        for tick in 0..millis {
            self.now = self.now.saturating_add(MS);
            if tick.is_multiple_of(self.loop_interval) {
                self.run_sender();
            }
            longest = longest.max(self.unsent.len());
            carried += self.run_receiver();
        }

        let outcome = Outcome { percent: 100 * carried / (self.rate * millis), queue_ms: longest / self.rate };
        println!("mark {}, {} kB/s, {:?}, {millis} ms: {outcome:?}", self.takes_mark, self.rate, self.delay);
        outcome
    }

    fn run_sender(&mut self) {
        while self.replies.front().is_some_and(|(arrives, _)| *arrives <= self.now) {
            self.sender.handle_recv(self.now, &self.replies.pop_front().unwrap().1).unwrap();
        }
        if let Some(since) = self.blocked_at.take_if(|_| self.unsent.len() < self.mark / 2) {
            self.sender.handle_unblocked(self.now, since);
        }

        while self.blocked_at.is_none() {
            let _ = self.sender.write(self.stream, &self.buffer);
            let max = self.sender.max_transmit().unwrap_or(usize::MAX).min(self.buffer.len());
            let len = self.sender.poll_transmit(self.now, &mut self.buffer[..max]);
            if len == 0 {
                break;
            }
            if len >= MIN_BULK_TRANSMIT {
                self.sender.handle_bulk_transmit();
            }
            if self.takes_mark {
                self.sender.update_unsent_limit(|mark| {
                    self.mark = mark as usize;
                    true
                });
            }
            self.unsent.extend(&self.buffer[..len]);
            self.blocked_at = (self.unsent.len() >= self.mark).then_some(self.now);
        }
    }

    /// Returns the number of bytes that the line has carried.
    fn run_receiver(&mut self) -> usize {
        let len = self.rate.min(self.unsent.len());
        let (front, back) = self.unsent.as_slices();
        self.receiver.handle_recv(self.now, &front[..len.min(front.len())]).unwrap();
        self.receiver.handle_recv(self.now, &back[..len.saturating_sub(front.len())]).unwrap();
        self.unsent.drain(..len);
        let _ = self.receiver.accept();
        self.receiver.consume(self.stream, usize::MAX);

        if let reply @ 1.. = self.receiver.poll_transmit(self.now, &mut self.buffer) {
            self.replies.push_back((self.now.saturating_add(self.delay), self.buffer[..reply].to_vec()));
        }
        len
    }
}

#[test]
fn both_limits_follow_the_rate() {
    for takes_mark in [true, false] {
        let mut upload = Upload::new(takes_mark);
        for rate in [RATE, 20 * RATE, RATE, RATE / 10, RATE] {
            upload.rate = rate;
            upload.run(4000);
            let outcome = upload.run(6000);
            let most = if takes_mark { 15 } else { 70 } + 5000 / rate;
            assert!(outcome.percent >= 97 && outcome.queue_ms <= most, "{takes_mark}, {rate}: {outcome:?}");
        }
    }
}

#[test]
fn both_limits_fill_a_long_line_within_ten_round_trips() {
    for takes_mark in [true, false] {
        let mut upload = Upload { rate: 20 * RATE, delay: 200 * MS, ..Upload::new(takes_mark) };
        upload.run(2000);
        assert!(upload.run(3000).percent >= 97);
    }
}

#[test]
fn a_late_event_loop_does_not_throttle_itself() {
    for takes_mark in [true, false] {
        let mut upload = Upload { rate: 4 * RATE, loop_interval: 30, ..Upload::new(takes_mark) };
        upload.run(3000);
        assert!(upload.run(3000).percent >= 90);
    }
}

#[test]
fn delay_that_others_cause_does_not_throttle_the_data_in_flight() {
    let mut upload = Upload::new(false);
    upload.run(2000);
    for delay in [80, 110, 300] {
        upload.delay = delay * MS;
        upload.run(6000);
        assert!(upload.run(5000).percent >= 90);
    }

    upload.delay = 50 * MS;
    upload.run(15_000);
    assert!(upload.run(1000).queue_ms <= 110);
}

#[test]
fn a_short_round_trip_has_no_limit_until_the_socket_stays_full() {
    let mut upload = Upload { delay: MS, ..Upload::new(true) };
    upload.run(1000);
    assert!(upload.sender.backlog_limit.is_none());

    upload.mark = 100_000;
    upload.run(5000);
    assert!(upload.run(1000).queue_ms <= 20);
}

/// A sender with a limit on its data in flight, of which it has none.
fn drained() -> Upload {
    let mut upload = Upload::new(false);
    upload.run(3000);
    while upload.run_receiver() > 0 {}
    for (_, reply) in upload.replies.drain(..) {
        upload.sender.handle_recv(upload.now.saturating_add(50 * MS), &reply).unwrap();
    }
    upload
}

#[test]
fn a_remote_that_answers_no_probe_gets_three_and_still_the_go_away() {
    let mut sender = drained().sender;
    let pings = sent(&mut sender).into_iter().filter(|frame| frame.0 == Kind::Ping);
    assert_eq!(pings.count(), 3);
    assert!(!sender.wants_transmit() && !sender.is_flushed());

    sender.go_away(0);
    assert_eq!(sent(&mut sender).last().unwrap().0, Kind::GoAway);
}

#[test]
fn sparse_streams_do_not_starve_bulk_data() {
    let mut session = Session::new(Role::Dialer, quiet(), NOW);
    session.ready.favor_sparse_streams();
    let bulk = session.open().unwrap();
    let sparse = session.open().unwrap();
    session.write(bulk, &vec![0; 200_000]).unwrap();
    for _ in 0..200 {
        session.write(sparse, &[0; 1000]).unwrap();
        assert!(session.poll_transmit(NOW, &mut [0; 1012]) > 0);
    }
    assert!(session.stream_stats(bulk).unwrap().bytes_sent >= 80_000);
}
