//! The bytes in a pipe.

use std::collections::VecDeque;

use septa_core::Instant;

/// Unread bytes and their arrival times. Never empty.
///
/// An empty pipe does not allocate it, because most of the thousands of pipes are usually empty.
#[derive(Default)]
pub(super) struct InFlight {
    bytes: VecDeque<u8>,
    /// The number of the first bytes that a plain socket has taken in.
    received: usize,
    /// Divides the other bytes by arrival time.
    segments: VecDeque<Segment>,
}

/// Bytes that arrive together.
struct Segment {
    arrives: Instant,
    len: usize,
}

impl InFlight {
    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// The arrival time of the first byte that was not received.
    pub(super) fn next_arrival(&self) -> Option<Instant> {
        self.segments.front().map(|segment| segment.arrives)
    }

    /// Appends bytes, which must not arrive before earlier ones.
    pub(super) fn push(&mut self, arrives: Instant, bytes: &[u8]) {
        self.bytes.extend(bytes);
        match self.segments.back_mut().filter(|segment| segment.arrives == arrives) {
            Some(segment) => segment.len += bytes.len(),
            None => self.segments.push_back(Segment { arrives, len: bytes.len() }),
        }
    }

    /// Moves bytes that have arrived into `out`, and returns their number.
    pub(super) fn take(&mut self, now: Instant, out: &mut [u8]) -> usize {
        let mut count = 0;
        while count < out.len() {
            let Some(segment) = self.segments.front_mut().filter(|segment| segment.arrives <= now) else { break };
            let taken = segment.len.min(out.len() - count);
            segment.len -= taken;
            count += taken;
            if segment.len == 0 {
                self.segments.pop_front();
            }
        }
        self.copy_to(&mut out[..count]);
        self.bytes.drain(..count);
        count
    }

    pub(super) fn received(&self) -> usize {
        self.received
    }

    /// Counts the bytes that have arrived as received.
    pub(super) fn receive(&mut self, now: Instant) {
        while let Some(segment) = self.segments.front().filter(|segment| segment.arrives <= now) {
            self.received += segment.len;
            self.segments.pop_front();
        }
    }

    /// Copies received bytes into `out`, and returns their number.
    pub(super) fn peek(&self, out: &mut [u8]) -> usize {
        let count = self.received.min(out.len());
        self.copy_to(&mut out[..count]);
        count
    }

    /// Removes received bytes.
    pub(super) fn consume(&mut self, count: usize) {
        self.received -= count;
        self.bytes.drain(..count);
    }

    pub(super) fn lose_unreceived(&mut self) {
        self.bytes.truncate(self.received);
        self.segments.clear();
    }

    /// Fills `out` with the first bytes. There must be enough.
    fn copy_to(&self, out: &mut [u8]) {
        let (first, second) = self.bytes.as_slices();
        let in_first = out.len().min(first.len());
        let (from_first, from_second) = out.split_at_mut(in_first);
        from_first.copy_from_slice(&first[..in_first]);
        from_second.copy_from_slice(&second[..from_second.len()]);
    }
}
