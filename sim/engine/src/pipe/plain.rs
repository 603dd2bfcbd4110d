//! What a plain socket needs of a pipe: a receive buffer, readiness, and a peer that loses power.

use std::{
    task::{Context, Waker},
    time::Duration,
};

use septa_core::Instant;

use super::{Pipe, faults::Receiver};

/// Everything that has reached the reader's end. A later stall does not take it back.
#[derive(Clone, Copy, Default)]
pub(crate) struct Received {
    /// The number of unread bytes.
    pub(crate) len: usize,
    pub(crate) has_end: bool,
    pub(crate) is_reset: bool,
}

impl Pipe {
    /// Takes in what has arrived, and wakes `waker` at the next arrival.
    pub(crate) fn receive(&mut self, waker: &Waker, now: Instant) -> Received {
        if !self.is_stalled() {
            self.take_arrivals(now);
        }
        let received = Received {
            len: self.in_flight.as_ref().map_or(0, |in_flight| in_flight.received()),
            has_end: self.ending.as_ref().is_some_and(|ending| ending.is_end_received),
            is_reset: self.is_reset(now),
        };
        if received.is_reset {
            self.reader = None;
            return received;
        }

        // An alarm that is due is not stopped, because it is the edge of the bytes that were just taken in.
        self.reader.get_or_insert_with(|| waker.clone());
        self.count_held_back(now);
        if let Some(arrives) = self.next_arrival().filter(|arrives| *arrives > now && !self.is_stalled()) {
            self.await_arrival(arrives);
        }
        received
    }

    fn take_arrivals(&mut self, now: Instant) {
        let mut until = now;
        if let Some(ending) = &mut self.ending {
            until = ending.reset.map_or(now, |reset| reset.min(now));
            ending.is_end_received |= ending.end.is_some_and(|end| end <= until);
            ending.has_failed = ending.is_reset(false, now);
        }
        if self.receiver_state() == Receiver::Open
            && let Some(in_flight) = &mut self.in_flight
        {
            in_flight.receive(until);
        }
    }

    /// Copies received bytes into `out`, and returns their number.
    pub(crate) fn peek(&self, out: &mut [u8]) -> usize {
        self.in_flight.as_ref().map_or(0, |in_flight| in_flight.peek(out))
    }

    /// Moves received bytes into `out`, and returns their number.
    pub(crate) fn read_received(&mut self, out: &mut [u8]) -> usize {
        let limit = self.common.options.read_cut.limit(&mut self.rng).min(out.len());
        let count = self.peek(&mut out[..limit]);
        self.consume(count);
        count
    }

    fn consume(&mut self, count: usize) {
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.consume(count);
        }
        self.make_room(count);
    }

    /// Whether a write would not block. Otherwise `waker` is woken when that may have changed.
    pub(crate) fn poll_writable(&mut self, waker: &Waker, now: Instant) -> bool {
        if self.has_ended() {
            return true;
        }
        if self.room() == 0 {
            self.writer = Some(waker.clone());
            return false;
        }
        self.poll_unsent(&Context::from_waker(waker), now).is_ready()
    }

    /// Whether the sender waits for an acknowledgement, or for room.
    pub(crate) fn is_sending(&self, now: Instant) -> bool {
        self.last_arrival > now || self.room() == 0
    }

    /// Sets the waker of a plain socket at the sender's end.
    pub(crate) fn watch_as_sender(&mut self, waker: Option<Waker>) {
        self.faults.get_or_insert_default().plain_sender = waker;
    }

    /// Sets the waker of a plain socket at the reader's end.
    pub(crate) fn watch_as_reader(&mut self, waker: Option<Waker>) {
        self.faults.get_or_insert_default().plain_reader = waker;
    }

    /// Lets the plain sockets at both ends start or stop the timers by which they notice a dead peer.
    pub(super) fn wake_plain_sockets(&self) {
        let Some(faults) = &self.faults else { return };
        for waker in faults.plain_sender.iter().chain(&faults.plain_reader) {
            waker.wake_by_ref();
        }
    }

    pub(crate) fn receiver_state(&self) -> Receiver {
        self.faults.as_ref().map_or(Receiver::Open, |faults| faults.receiver)
    }

    pub(crate) fn set_receiver_state(&mut self, state: Receiver) {
        self.faults.get_or_insert_default().receiver = state;
        self.wake_plain_sockets();
    }

    /// Cuts the power of the reader. The bytes that it has acknowledged are not sent again.
    pub(crate) fn power_off_reader(&mut self, now: Instant) {
        if !self.is_stalled() {
            self.take_arrivals(now);
        }
        self.consume(self.in_flight.as_ref().map_or(0, |in_flight| in_flight.received()));
        self.set_receiver_state(Receiver::PoweredOff);
    }

    /// Loses what a stall holds back, because the sender no longer retransmits it.
    pub(crate) fn stop_retransmitting(&mut self) {
        if !self.is_stalled() {
            return;
        }
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.lose_unreceived();
        }
        self.in_flight.take_if(|in_flight| in_flight.len() == 0);
        if let Some(ending) = self.ending.as_mut().filter(|ending| !ending.is_end_received) {
            ending.end = None;
        }
    }

    /// Returns when data arrives that the reader's host answers with a reset.
    pub(crate) fn rejection(&self) -> Option<Instant> {
        let faults = self.faults.as_ref()?;
        let bytes = self.in_flight.as_ref().and_then(|in_flight| in_flight.next_arrival());
        match faults.receiver {
            // The writes of other senders fail as soon as the close has reached them.
            Receiver::Open => bytes.filter(|_| self.is_abandoned && faults.plain_sender.is_some()),
            Receiver::ShutDown => bytes,
            Receiver::PoweredOff => None,
            Receiver::Rebooted => bytes.or(self.next_arrival()),
        }
    }

    /// Keeps the mapping of a router, if probes at this interval refresh it in time.
    pub(crate) fn keep_mapping(&mut self, interval: Duration) {
        if let Some(faults) = &mut self.faults {
            faults.max_idle.take_if(|max| interval < *max);
        }
    }
}
