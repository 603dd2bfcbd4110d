//! Long responses travel in parts, so that short ones can pass them on a stream that they share.

use alloc::{collections::VecDeque, vec::Vec};

use bytes::Bytes;

use super::{RequestId, frame::Kind};
use crate::{channel::message, collections::OrdMap};

/// Longest body of a frame on a stream with parts, in bytes.
pub(crate) const PART_LEN: usize = 16 * 1024;

/// The rest of the long responses of a server. They take turns. Bounded by `max_answering`.
#[derive(Debug, Default)]
pub(super) struct Unsent {
    rests: VecDeque<(RequestId, Bytes)>,
    /// The sum of their lengths.
    bytes: usize,
    /// Bytes of short responses that have passed since the last part.
    passed: usize,
}

impl Unsent {
    pub(super) fn len(&self) -> usize {
        self.rests.len()
    }

    #[inline]
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn push(&mut self, id: RequestId, body: Bytes) {
        self.bytes = self.bytes.saturating_add(body.len());
        self.rests.push_back((id, body));
    }

    /// Counts a short response. True if a part is due, because otherwise short ones could fill the stream for ever.
    pub(super) fn count_short(&mut self, len: usize) -> bool {
        self.passed = self.passed.saturating_add(len);
        self.passed >= PART_LEN
    }

    /// Returns the next frame. The last part of a response is an ordinary response.
    pub(super) fn pop_part(&mut self) -> Option<(Kind, RequestId, Bytes)> {
        self.passed = 0;
        let (id, mut rest) = self.rests.pop_front()?;
        self.bytes = self.bytes.saturating_sub(rest.len().min(PART_LEN));
        if rest.len() <= PART_LEN {
            return Some((Kind::Response, id, rest));
        }

        let part = rest.split_to(PART_LEN);
        self.rests.push_back((id, rest));
        Some((Kind::Part, id, part))
    }

    pub(super) fn remove(&mut self, id: RequestId) {
        self.remove_first(|(other, _)| *other == id);
    }

    /// Drops a response of which more than `len` bytes are left.
    pub(super) fn pop_longer(&mut self, len: usize) -> Option<RequestId> {
        self.remove_first(|(_, rest)| rest.len() > len)
    }

    fn remove_first(&mut self, is_wanted: impl Fn(&(RequestId, Bytes)) -> bool) -> Option<RequestId> {
        let index = self.rests.iter().position(is_wanted)?;
        let (id, rest) = self.rests.remove(index)?;
        self.bytes = self.bytes.saturating_sub(rest.len());
        Some(id)
    }
}

/// The beginnings of the long responses of a client. Bounded by its pending requests.
#[derive(Debug)]
pub(super) struct Arriving {
    bodies: OrdMap<RequestId, Vec<u8>>,
    max_len: usize,
}

impl Arriving {
    pub(super) fn new(max_len: usize) -> Self {
        Self { bodies: OrdMap::new(), max_len }
    }

    pub(super) fn len(&self) -> usize {
        self.bodies.len()
    }

    pub(super) fn contains(&self, id: RequestId) -> bool {
        self.bodies.contains_key(&id)
    }

    /// Returns false if the response would become too long.
    pub(super) fn append(&mut self, id: RequestId, part: &[u8]) -> bool {
        let body = self.bodies.entry(id).or_default();
        if part.len() > self.max_len.saturating_sub(body.len()) {
            return false;
        }
        message::grow(body, part.len(), self.max_len);
        body.extend_from_slice(part);
        true
    }

    pub(super) fn take(&mut self, id: RequestId) -> Option<Bytes> {
        self.bodies.remove(&id).map(Bytes::from)
    }
}
