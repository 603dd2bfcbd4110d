//! Copies of the state whose messages the caller delivers or drops.

use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;

use bytes::Bytes;
use septa_core::{
    Instant,
    machine::{Out, Peer},
};

use crate::{
    clock::Clock,
    state::{Config, Error, State},
};

/// The time that a correct wall clock shows at the start.
pub(crate) const DATE: Duration = Duration::from_secs(1_800_000_000);

/// Replica `n` is `Peer::new(n)` to all others.
pub(crate) struct Replicas {
    pub(crate) now: Instant,
    pub(crate) states: Vec<State>,
    pub(crate) clocks: Vec<Clock>,
    /// Senders and receivers that `poll_peer` has named.
    ready: BTreeSet<(usize, usize)>,
}

impl Replicas {
    pub(crate) fn new(count: usize, config: &Config) -> Self {
        let now = Instant::EPOCH;
        let states = (0..count).map(|_| State::new(config.clone(), now)).collect();
        let clocks = (0..count).map(|writer| Clock::new(writer as u64, now, DATE)).collect();
        Self { now, states, clocks, ready: BTreeSet::new() }
    }

    pub(crate) fn link(&mut self, one: usize, other: usize) {
        self.cut(one, other);
        self.states[one].handle_peer(Peer::new(other));
        self.states[other].handle_peer(Peer::new(one));
    }

    pub(crate) fn cut(&mut self, one: usize, other: usize) {
        self.states[one].handle_gone(self.now, &mut self.clocks[one], Peer::new(other));
        self.states[other].handle_gone(self.now, &mut self.clocks[other], Peer::new(one));
    }

    pub(crate) fn set(&mut self, at: usize, key: &str, value: &[u8]) -> Result<(), Error> {
        self.states[at].set(self.now, &mut self.clocks[at], key, value)
    }

    pub(crate) fn delete(&mut self, at: usize, key: &str) -> Result<(), Error> {
        self.states[at].delete(self.now, &mut self.clocks[at], key)
    }

    pub(crate) fn advance(&mut self, by: Duration) {
        self.now = self.now.saturating_add(by);
        for state in self.states.iter_mut().filter(|state| state.poll_timeout() <= self.now) {
            state.handle_timeout(self.now);
        }
    }

    /// Takes the next message. Like the carrier, it only asks for a peer that the sender has named.
    pub(crate) fn take(&mut self, from: usize, to: usize) -> Option<Bytes> {
        while let Some(peer) = self.states[from].poll_peer() {
            self.ready.insert((from, peer.index()));
        }
        let mut out = Out::unframed();
        if self.ready.remove(&(from, to))
            && self.states[from].poll_message(self.now, &self.clocks[from], Peer::new(to), &mut out)
        {
            self.ready.insert((from, to));
        }
        out.drain().next()
    }

    pub(crate) fn deliver(&mut self, from: usize, to: usize, message: &[u8]) {
        self.states[to].handle_message(self.now, &mut self.clocks[to], Peer::new(from), message).unwrap();
    }

    /// Delivers messages until there are none, one on each link in turn. Returns their number.
    pub(crate) fn settle(&mut self) -> usize {
        let (count, mut delivered) = (self.states.len(), 0);
        loop {
            let before = delivered;
            for (from, to) in (0..count * count).map(|pair| (pair / count, pair % count)) {
                if let Some(message) = self.take(from, to) {
                    self.deliver(from, to, &message);
                    delivered += 1;
                }
            }
            if delivered == before {
                return delivered;
            }
            assert!(delivered < 1_000_000, "the replicas never rest");
        }
    }

    /// Lets the default time between comparisons pass, and settles.
    pub(crate) fn round(&mut self) -> usize {
        self.advance(Config::default().compare_interval);
        self.settle()
    }

    pub(crate) fn agree(&self) -> bool {
        self.states.windows(2).all(|pair| pair[0].digest() == pair[1].digest() && pair[0].iter().eq(pair[1].iter()))
    }
}
