//! Lets a host with a bounded heap see what input will cost, before it passes that on.

use super::{Session, header::HEADER_LEN, receive::Parser};
use crate::buf::MIN_BLOCK_LEN;

/// Number of unsent resets at which input waits. Stops a peer that opens streams and does not read their refusals.
const MAX_OWED_RESETS: usize = 8;

/// The next part of the input.
pub(crate) enum Piece {
    /// The rest of a header, of this length. It can open one stream.
    Header(usize),
    /// Up to `len` bytes of a body. They allocate at most `cost` bytes.
    Body { len: usize, cost: usize },
    /// No input should be passed until output was taken.
    Wait,
}

impl Session {
    pub(crate) fn next_piece(&self) -> Piece {
        match self.parser {
            Parser::Header { .. } if self.owed.resets() >= MAX_OWED_RESETS => Piece::Wait,
            Parser::Header { filled, .. } => Piece::Header(HEADER_LEN.saturating_sub(filled)),
            Parser::Body { target, left, .. } => {
                let reader = target.and_then(|id| self.streams.get(&id)).filter(|stream| !stream.stopped);
                let cost = reader.map_or(0, |stream| stream.recv.small_block_cost());
                Piece::Body { len: (left as usize).min(MIN_BLOCK_LEN), cost }
            }
        }
    }

    /// Bytes that the queues of unread data occupy, with their lists of blocks. Looks at every stream.
    pub(crate) fn unread_cost(&self) -> usize {
        self.streams.values().map(|stream| stream.recv.list_size()).fold(self.account.used(), usize::saturating_add)
    }

    /// The number of streams that exist, or that either end can open without asking.
    pub(crate) fn stream_slots(&self) -> usize {
        self.streams.len().max(self.allowed_streams.map_or(0, usize::from))
    }

    /// Allows one more stream than there are, or none.
    pub(crate) fn allow_stream(&mut self, is_allowed: bool) {
        let max = self.streams.len().saturating_add(usize::from(is_allowed));
        self.allowed_streams = Some(u16::try_from(max).unwrap_or(u16::MAX));
        self.unblock_open();
    }

    /// Whether `open` has returned `Blocked`, and no event has followed yet.
    pub(crate) fn is_open_blocked(&self) -> bool {
        self.open_armed
    }
}
