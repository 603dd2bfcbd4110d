//! The messages that wait for one peer's stream.

use alloc::{collections::VecDeque, sync::Arc};
use core::{mem, time::Duration};

use bytes::Bytes;
use septa_core::Instant;

use super::cache::{Envelope, Serial};
use crate::gossip::Config;

/// An offered message must be able to leave within this time. Stock peers count a broken promise after 3 seconds.
pub(crate) const PROMISE: Duration = Duration::from_secs(2);

/// The bytes that a [reference](Queued::to_reference) counts as. Too many for it to share an RPC.
pub(crate) const REFERENCE_LEN: usize = 1024;

/// Why a message is sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Publish,
    Answer,
    Forward,
}

#[derive(Clone)]
pub(crate) struct Queued {
    pub(crate) envelope: Arc<Envelope>,
    pub(crate) serial: Option<Serial>,
    pub(crate) purpose: Purpose,
    pub(crate) since: Instant,
}

impl Queued {
    pub(crate) fn len(&self) -> usize {
        if self.is_reference() { REFERENCE_LEN } else { self.envelope.frame.len() }
    }

    /// Returns an entry without the frame, which stays in the cache until it is sent.
    ///
    /// A long message then displaces no others, and peers that do not read cannot each keep one in memory.
    pub(crate) fn to_reference(&self) -> Self {
        Self { envelope: Arc::new(Envelope { frame: Bytes::new(), ..Envelope::clone(&self.envelope) }), ..*self }
    }

    pub(crate) fn is_reference(&self) -> bool {
        self.envelope.frame.is_empty()
    }
}

/// An amount of messages.
#[derive(Clone, Copy, Default)]
pub(crate) struct Load {
    pub(crate) messages: usize,
    pub(crate) bytes: usize,
}

impl Load {
    pub(crate) fn add(&mut self, len: usize) {
        *self = Self { messages: self.messages.saturating_add(1), bytes: self.bytes.saturating_add(len) };
    }

    pub(crate) fn remove(&mut self, len: usize) {
        *self = Self { messages: self.messages.saturating_sub(1), bytes: self.bytes.saturating_sub(len) };
    }

    /// Whether a queue with this load has room for a message of `len` bytes.
    pub(crate) fn admits(self, config: &Config, len: usize) -> bool {
        self.messages == 0
            || (self.messages < config.max_queue_messages && self.bytes.saturating_add(len) <= config.max_queue_bytes)
    }
}

#[derive(Default)]
pub(crate) struct Queue {
    /// Own messages and answers. They go first and are never displaced.
    urgent: VecDeque<Queued>,
    forwarded: VecDeque<Queued>,
    urgent_load: Load,
    /// The number of own messages.
    own: usize,
    load: Load,
    /// Bytes taken since the last heartbeat; `None` if the queue has been empty since.
    drained: Option<usize>,
    /// The load that the messages offered in this heartbeat would bring about.
    promised: Load,
    /// Bytes that the peer takes within [`PROMISE`]; `None` if it keeps up.
    pace: Option<usize>,
}

impl Queue {
    pub(crate) fn load(&self) -> Load {
        self.load
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Queued> {
        self.urgent.iter().chain(&self.forwarded)
    }

    /// Whether a message fits, if need be by displacing forwarded ones.
    pub(crate) fn admits(&self, config: &Config, len: usize) -> bool {
        self.urgent_load.admits(config, len)
    }

    pub(crate) fn is_half_full(&self, config: &Config) -> bool {
        self.load.messages > config.max_queue_messages / 2 || self.load.bytes > config.max_queue_bytes / 2
    }

    /// Whether the peer is to blame for a full queue: it reads slowly, or has filled half of it by IWANT.
    pub(crate) fn is_lagging(&self, now: Instant) -> bool {
        let answers = || self.urgent.iter().filter(|queued| queued.purpose == Purpose::Answer);
        self.urgent.front().is_some_and(|first| first.since.saturating_add(PROMISE) <= now)
            || answers().count() > self.urgent_load.messages / 2
            || answers().map(Queued::len).sum::<usize>() > self.urgent_load.bytes / 2
    }

    pub(crate) fn own(&self) -> usize {
        self.own
    }

    /// Takes the oldest forwarded message if one of `len` bytes has no room.
    pub(crate) fn displace(&mut self, config: &Config, len: usize) -> Option<Queued> {
        if self.load.admits(config, len) {
            return None;
        }
        let oldest = self.forwarded.pop_front()?;
        self.load.remove(oldest.len());
        Some(oldest)
    }

    pub(crate) fn push(&mut self, queued: Queued) {
        self.load.add(queued.len());
        self.own = self.own.saturating_add((queued.purpose == Purpose::Publish).into());
        if queued.purpose == Purpose::Forward {
            self.forwarded.push_back(queued);
        } else {
            self.urgent_load.add(queued.len());
            self.urgent.push_back(queued);
        }
    }

    /// Takes the next message, unless it is longer than `max_len`.
    pub(crate) fn pop(&mut self, max_len: usize) -> Option<Queued> {
        let len = self.urgent.front().or(self.forwarded.front()).map(Queued::len).filter(|len| *len <= max_len)?;
        self.load.remove(len);
        self.drained = self.drained.filter(|_| self.load.messages > 0).map(|drained| drained.saturating_add(len));
        let Some(queued) = self.urgent.pop_front() else { return self.forwarded.pop_front() };
        self.urgent_load.remove(len);
        self.own = self.own.saturating_sub((queued.purpose == Purpose::Publish).into());
        Some(queued)
    }

    /// Reserves room for a message that is about to be offered. False if it could not leave in time.
    pub(crate) fn promise(&mut self, config: &Config, len: usize) -> bool {
        let is_in_time = self.pace.is_none_or(|pace| self.promised.bytes.saturating_add(len) <= pace);
        let can_leave = is_in_time && self.promised.admits(config, len);
        if can_leave {
            self.promised.add(len);
        }
        can_leave
    }

    /// Measures the peer's pace, once a heartbeat.
    pub(crate) fn measure(&mut self, config: &Config, has_backlog: bool) {
        let drained = mem::replace(&mut self.drained, (self.load.messages > 0).then_some(0));
        let scale = |bytes| (bytes as u128).saturating_mul(PROMISE.as_nanos()).checked_div(config.heartbeat.as_nanos());
        self.pace = drained.and_then(|bytes: usize| usize::try_from(scale(bytes)?).ok());
        self.promised = self.load;
        // The stream's own buffers are full then, so an answer could not leave in time.
        if has_backlog {
            self.pace = Some(0);
        }
    }
}
