//! Reads streams from quinn, and puts those with a large window in order.
//!
//! quinn closes the connection when a stream has more than 1,024 gaps. With a large window, one overflow of a router's
//! queue causes more. So the data after a gap is taken from quinn and set aside here.

use std::collections::BTreeMap;

use bytes::BytesMut;
use quinn_proto::{Chunk, Connection, ReadError, StreamId, VarInt};
use septa_core::{
    connection::codes,
    quic::{BASE_WINDOW, Read, STREAM_WINDOW},
};

use crate::connection::stream_code;

/// Maximum number of separate runs of bytes that a connection sets aside; one more stops its stream. A full window has
/// fewer packets. Stops a peer that fills memory with scattered single bytes.
const MAX_RUNS: usize = 16 * 1024;
/// A run of this length is not extended, so that its memory is freed soon after it was read.
const RUN_LEN: usize = 16 * 1024;
/// Up to this window of the connection, quinn keeps the order, which is faster.
const MAX_ORDERED_WINDOW: usize = BASE_WINDOW + STREAM_WINDOW as usize;

/// The input of one connection.
pub(crate) struct Reassembly {
    window: usize,
    /// The streams whose window can have grown.
    streams: BTreeMap<StreamId, Stream>,
    /// The data of all streams that was set aside.
    runs: Runs,
}

#[derive(Default)]
struct Stream {
    /// The offset of the next byte for the reader.
    offset: u64,
    is_unordered: bool,
}

impl Reassembly {
    pub(crate) fn new() -> Self {
        Self { window: BASE_WINDOW, streams: BTreeMap::new(), runs: Runs::default() }
    }

    pub(crate) fn set_aside(&self) -> usize {
        self.runs.len
    }

    pub(crate) fn set_window(&mut self, quinn: &mut Connection, len: usize) {
        self.window = len;
        self.apply_window(quinn);
    }

    /// Withholds the connection's credit for the data that was set aside, which quinn counts as read.
    pub(crate) fn apply_window(&self, quinn: &mut Connection) {
        quinn.set_receive_window(VarInt::try_from(self.window.saturating_sub(self.runs.len)).unwrap_or(VarInt::MAX));
    }

    /// Passes at most `max` bytes to `take`, in order.
    pub(crate) fn read(
        &mut self,
        quinn: &mut Connection,
        id: StreamId,
        max: usize,
        take: &mut dyn FnMut(&[u8]),
    ) -> Read {
        let next = match self.streams.get(&id) {
            Some(&Stream { mut offset, is_unordered: true }) => {
                let next = self.read_unordered(quinn, id, &mut offset, max, take);
                self.streams.insert(id, Stream { offset, is_unordered: true });
                next
            }
            _ => self.read_ordered(quinn, id, max, take),
        };

        if matches!(next, Read::Finished | Read::Reset(_)) {
            self.forget(id);
        }
        next
    }

    pub(crate) fn forget(&mut self, id: StreamId) {
        if self.streams.remove(&id).is_some() {
            self.runs.remove(id);
        }
    }

    fn read_ordered(
        &mut self,
        quinn: &mut Connection,
        id: StreamId,
        mut max: usize,
        take: &mut dyn FnMut(&[u8]),
    ) -> Read {
        let mut stream = quinn.recv_stream(id);
        let Ok(mut chunks) = stream.read(true) else { return Read::Reset(codes::stream::NO_ERROR) };
        let mut offset = 0;
        let mut next = Read::More;
        while max > 0 && next == Read::More {
            match chunk_or_end(chunks.next(max)) {
                Ok(chunk) => {
                    max -= chunk.bytes.len();
                    offset = chunk.offset + chunk.bytes.len() as u64;
                    take(&chunk.bytes);
                }
                Err(end) => next = end,
            }
        }

        if offset >= u64::from(STREAM_WINDOW) {
            self.streams.entry(id).or_default().offset = offset;
        }
        // Only a blocked stream is sure to hold no copy of data that was already read.
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.is_unordered = next == Read::Blocked && self.window > MAX_ORDERED_WINDOW;
        }
        next
    }

    fn read_unordered(
        &mut self,
        quinn: &mut Connection,
        id: StreamId,
        offset: &mut u64,
        mut max: usize,
        take: &mut dyn FnMut(&[u8]),
    ) -> Read {
        while max > 0 {
            if let Some(run) = self.runs.take(id, *offset, max) {
                max -= run.len();
                *offset += run.len() as u64;
                take(&run);
                continue;
            }

            let early = match self.read_until_gap(quinn, id, offset, &mut max, take) {
                Ok(Some(chunk)) => chunk,
                Ok(None) => continue,
                Err(end) => return end,
            };
            if !self.runs.insert(id, early.offset, &early.bytes) {
                let _ = quinn.recv_stream(id).stop(codes::stream::RESOURCE_LIMIT.into());
                return Read::Reset(codes::stream::RESOURCE_LIMIT);
            }
            // After each chunk, because quinn can withhold only the credit of later reads.
            self.apply_window(quinn);
        }
        Read::More
    }

    /// Passes quinn's data to `take` until `max` or a run is reached. Returns the first chunk after a gap, if any.
    ///
    /// quinn returns the lowest offset first, and each byte only once. Opening its stream for each chunk would be slow.
    fn read_until_gap(
        &self,
        quinn: &mut Connection,
        id: StreamId,
        offset: &mut u64,
        max: &mut usize,
        take: &mut dyn FnMut(&[u8]),
    ) -> Result<Option<Chunk>, Read> {
        let mut stream = quinn.recv_stream(id);
        let mut chunks = stream.read(false).map_err(|_| Read::Reset(codes::stream::NO_ERROR))?;
        while *max > 0 && !self.runs.by_offset.contains_key(&(id, *offset)) {
            let chunk = chunk_or_end(chunks.next(RUN_LEN.min(*max)))?;
            if chunk.offset != *offset {
                return Ok(Some(chunk));
            }

            *max -= chunk.bytes.len();
            *offset += chunk.bytes.len() as u64;
            take(&chunk.bytes);
        }
        Ok(None)
    }
}

fn chunk_or_end(read: Result<Option<Chunk>, ReadError>) -> Result<Chunk, Read> {
    match read {
        Ok(Some(chunk)) => Ok(chunk),
        Ok(None) => Err(Read::Finished),
        Err(ReadError::Blocked) => Err(Read::Blocked),
        Err(ReadError::Reset(code)) => Err(Read::Reset(stream_code(code))),
    }
}

/// Runs of bytes that do not overlap. They are copies, so that one byte cannot pin a whole datagram.
#[derive(Default)]
struct Runs {
    by_offset: BTreeMap<(StreamId, u64), BytesMut>,
    len: usize,
}

impl Runs {
    /// Returns false at [`MAX_RUNS`].
    fn insert(&mut self, id: StreamId, offset: u64, data: &[u8]) -> bool {
        let is_full = self.by_offset.len() >= MAX_RUNS;
        match self.by_offset.range_mut((id, 0)..(id, offset)).next_back() {
            Some(((_, start), run)) if start + run.len() as u64 == offset && run.len() < RUN_LEN => {
                run.extend_from_slice(data)
            }
            _ if is_full => return false,
            _ => {
                self.by_offset.insert((id, offset), data.into());
            }
        }
        self.len += data.len();
        true
    }

    /// Takes at most `max` bytes of the run that starts at `offset`.
    fn take(&mut self, id: StreamId, offset: u64, max: usize) -> Option<BytesMut> {
        let mut run = self.by_offset.remove(&(id, offset))?;
        if run.len() > max {
            self.by_offset.insert((id, offset + max as u64), run.split_off(max));
        }
        self.len -= run.len();
        Some(run)
    }

    fn remove(&mut self, id: StreamId) {
        while let Some((&(_, offset), _)) = self.by_offset.range((id, 0)..(id, u64::MAX)).next() {
            self.take(id, offset, usize::MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use quinn_proto::{Dir, Side};

    use super::*;

    #[test]
    fn scattered_bytes_are_limited_and_leave_with_their_stream() {
        let [id, other] = [0, 1].map(|index| StreamId::new(Side::Client, Dir::Bi, index));
        let mut runs = Runs::default();
        runs.insert(other, 1, b"ab");
        for number in 1..=MAX_RUNS {
            let is_taken = runs.insert(id, 2 * number as u64, b"x");
            assert_eq!(is_taken, number < MAX_RUNS);
        }
        runs.insert(other, 3, b"c");

        runs.remove(id);
        assert_eq!(runs.len, 3);
        assert_eq!(runs.take(other, 1, 1).unwrap(), b"a"[..]);
        assert_eq!(runs.take(other, 2, 9).unwrap(), b"bc"[..]);
    }
}
