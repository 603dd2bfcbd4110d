//! Counts the messages of a connection without the node's lock, which the machines of all peers would share.

use std::sync::{Mutex, MutexGuard, PoisonError};

use septa_core::{PeerId, node::MessageCounts};

/// The messages that the node has not added to its totals yet. No other lock is taken while this one is held.
#[derive(Default)]
pub(crate) struct Tally(Mutex<State>);

#[derive(Default)]
enum State {
    #[default]
    Empty,
    /// Boxed, because an idle connection has none.
    Counting(Box<(PeerId, MessageCounts)>),
    /// The node has taken the last counts.
    Closed,
}

impl Tally {
    /// Returns false if the tally is closed, so that the caller must tell the node.
    pub(crate) fn add(&self, peer: &PeerId, messages: MessageCounts) -> bool {
        match &mut *self.lock() {
            State::Counting(counted) => counted.1.add(messages),
            State::Closed => return false,
            empty @ State::Empty => *empty = State::Counting(Box::new((*peer, messages))),
        }
        true
    }

    pub(crate) fn take(&self) -> Option<(PeerId, MessageCounts)> {
        self.replace(State::Empty)
    }

    /// Works like [`take`](Self::take), and accepts no more messages.
    pub(crate) fn close(&self) -> Option<(PeerId, MessageCounts)> {
        self.replace(State::Closed)
    }

    fn replace(&self, next: State) -> Option<(PeerId, MessageCounts)> {
        let mut state = self.lock();
        if let State::Closed = *state {
            return None;
        }
        match std::mem::replace(&mut *state, next) {
            State::Counting(counted) => Some(*counted),
            State::Empty | State::Closed => None,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
