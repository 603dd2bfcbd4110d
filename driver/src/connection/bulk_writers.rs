//! Schedules large writes: the streams of a connection that send bulk data write one at a time, in turns.

use std::{collections::BTreeMap, mem, time::Duration};

use septa_core::Instant;

/// Bytes that a stream writes in one turn.
const TURN_LEN: usize = 256 * 1024;

/// A stream that was called and has not written is passed over after one to two times this.
const CALL_TIMEOUT: Duration = Duration::from_millis(5);

/// The line in which large writes wait while the connection has enough to send. `K` identifies a stream.
///
/// Without it, every busy stream would fill its queue. Each byte would leave the processor's caches before it is
/// encrypted, and the writers would compete for the connection. With it, one at a time writes straight to the socket.
///
/// | place of a stream | event | next |
/// |---|---|---|
/// | outside | it [`asks`](Self::ask), nobody waits, and the last turn was its own or is framed | in turn |
/// | outside | it asks otherwise | waiting |
/// | waiting | it is first, the last one called has written, and that is framed | called |
/// | waiting | it is near the front, and the last one called does not come | called |
/// | called | it asks, however late | in turn |
/// | in turn | it has written [`TURN_LEN`] bytes, or another turn begins | outside |
/// | any | it [`leaves`](Self::leave) | outside |
///
/// A turn is *framed* once the connection has put about as many bytes into Yamux frames as the turn wrote. The frames
/// of all streams count. So while streams outside the line are busy too, turns start before the earlier ones have left.
/// The queues of the bulk writers then fill, and the core's scheduler divides the bandwidth as usual.
///
/// Bounded by the number of streams.
#[derive(Debug)]
pub(super) struct BulkWriters<K> {
    /// The waiting streams, by their tickets.
    line: BTreeMap<u64, K>,
    /// The streams that are waiting or called, with their tickets.
    tickets: BTreeMap<K, u64>,
    next_ticket: u64,
    /// The stream that had the last turn, and the bytes left of it.
    current: Option<(K, usize)>,
    /// The value of [`Progress::framed`] at which the turns so far count as framed.
    due: u64,
    /// The last stream called, until it has written.
    expected: Option<K>,
    /// When to check that it has.
    deadline: Option<Instant>,
    /// A stream was called since the last check.
    has_called: bool,
    /// Additional streams to call when one is passed over. It doubles, so that many which never come cause few delays.
    batch: usize,
    /// The rest of such a batch.
    extra_calls: usize,
}

/// How far the output of the connection is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    /// All bytes framed so far.
    pub(super) framed: u64,
    pub(super) has_output: bool,
}

impl<K: Ord + Copy> BulkWriters<K> {
    pub(super) fn new() -> Self {
        Self {
            line: BTreeMap::new(),
            tickets: BTreeMap::new(),
            next_ticket: 0,
            current: None,
            due: 0,
            expected: None,
            deadline: None,
            has_called: false,
            batch: 0,
            extra_calls: 0,
        }
    }

    /// Returns the number of bytes that `stream` can write now; [`wrote`](Self::wrote) must follow. `None` if it waits.
    pub(super) fn ask(&mut self, stream: K, progress: Progress) -> Option<usize> {
        let is_framed = self.catch_up(progress);
        let is_alone = self.line.is_empty() && self.expected.is_none();
        let left = self.current.filter(|(current, _)| *current == stream).map(|(_, left)| left);
        match (self.tickets.get(&stream), left) {
            (Some(ticket), _) if self.line.contains_key(ticket) => return None,
            (Some(_), _) => _ = self.tickets.remove(&stream),
            (None, _) if is_alone && (left.is_some() || is_framed) => {}
            (None, Some(1..)) => return left,
            (None, _) => {
                self.line.insert(self.next_ticket, stream);
                self.tickets.insert(stream, self.next_ticket);
                self.next_ticket += 1;
                return None;
            }
        }
        self.current = Some((stream, TURN_LEN));
        Some(if is_alone { usize::MAX } else { TURN_LEN })
    }

    /// `stream` has written `len` bytes; 0 if it was blocked or has failed.
    pub(super) fn wrote(&mut self, stream: K, len: usize) {
        if self.expected.take_if(|expected| *expected == stream).is_some() {
            self.batch = 0;
        }
        if let Some((_, left)) = self.current.as_mut().filter(|(current, _)| *current == stream) {
            *left = left.saturating_sub(len);
        }
        // A little more than the write, so that a backlog of earlier turns shrinks.
        self.due = self.due.saturating_add((len + len / 16) as u64);
    }

    /// `stream` no longer takes turns.
    pub(super) fn leave(&mut self, stream: K) {
        self.expected.take_if(|expected| *expected == stream);
        if let Some(ticket) = self.tickets.remove(&stream) {
            self.line.remove(&ticket);
        }
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.line.is_empty()
    }

    /// Returns a stream to wake. After every event, call this until it returns `None`, then check the deadline.
    pub(super) fn next_to_call(&mut self, progress: Progress) -> Option<K> {
        if self.extra_calls > 0 {
            self.extra_calls -= 1;
            return self.line.pop_first().map(|(_, stream)| stream);
        }
        if self.expected.is_some() || !self.catch_up(progress) {
            return None;
        }
        self.expected = Some(self.line.pop_first()?.1);
        self.has_called = true;
        // The time is not known here, so the first check is due at once.
        self.deadline.get_or_insert(Instant::EPOCH);
        self.expected
    }

    /// When to call [`handle_timeout`](Self::handle_timeout).
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Passes over a stream that does not come: its write may have been cancelled, or its task is busy.
    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if self.deadline.take_if(|deadline| *deadline <= now).is_none() || self.expected.is_none() {
            return;
        }
        if mem::take(&mut self.has_called) {
            self.deadline = Some(now.saturating_add(CALL_TIMEOUT));
        } else {
            self.expected = None;
            self.extra_calls = self.batch.min(self.line.len());
            self.batch = self.batch.saturating_mul(2).saturating_add(1);
        }
    }

    /// Whether the turns so far count as framed. If so, the next one counts from here.
    fn catch_up(&mut self, progress: Progress) -> bool {
        let is_framed = !progress.has_output || progress.framed >= self.due;
        if is_framed {
            self.due = progress.framed;
        }
        is_framed
    }
}

#[cfg(test)]
mod tests;
