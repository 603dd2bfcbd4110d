//! One stream, and its id.

use alloc::collections::VecDeque;
use core::mem;

use bytes::Bytes;

use super::window::StreamWindow;
use crate::{
    buf::{ChunkQueue, Pinned, SendQueue},
    yamux::{Account, Event, OutputState, Priority, Purpose, StreamId, StreamStats, WriteError},
};

/// Maps a QUIC id. The dialer's streams 0, 4, 8 become 1, 3, 5, and the listener's 1, 5, 9 become 2, 4, 6, so that an odd
/// id still means the dialer. `None` for a unidirectional stream, and beyond 32 bits.
pub(super) fn from_wire(id: u64) -> Option<StreamId> {
    let number = (id >> 1 | id & 1).checked_add(1).filter(|_| id & 2 == 0)?;
    StreamId::new(u32::try_from(number).ok()?)
}

pub(super) fn to_wire(id: StreamId) -> u64 {
    let number = u64::from(id.get()).saturating_sub(1);
    (number & !1) << 1 | number & 1
}

#[derive(Default, Debug)]
pub(super) struct Stream {
    pub(super) is_inbound: bool,
    pub(super) recv: ChunkQueue,
    pub(super) input: Input,
    pub(super) window: StreamWindow,
    /// The stream's credit while the library may have input that did not fit `recv`, and otherwise zero.
    pub(super) lag: usize,
    /// Set once the application reads no further: the code for the peer, and the bytes dropped since.
    pub(super) stopped: Option<(u32, usize)>,
    /// The front of the output, of which the library has taken only a part.
    pub(super) head: Bytes,
    pub(super) send: SendQueue,
    pub(super) pinned: Pinned,
    pub(super) output: Output,
    /// Whether the peer has stopped reading while output was queued, or has aborted the whole stream.
    pub(super) is_cut_off: bool,
    /// Whether the peer is known to have all data that the library has taken. Checked only at a finish or a close.
    pub(super) is_acknowledged: bool,
    pub(super) purpose: Purpose,
    /// Set at its release: the bytes of input that it can discard before it is stopped.
    pub(super) max_discarded: u64,
    pub(super) output_state: OutputState,
    /// Whether input that is discarded has to be reported.
    pub(super) is_input_watched: bool,
    /// Whether it no longer counts against the limit of streams.
    pub(super) has_freed_place: bool,
    /// Whether the application has got it, so that a reset frees its place.
    pub(super) is_handed_out: bool,
    pub(super) is_corked: bool,
    pub(super) priority: Priority,
    /// When it last passed data to the library, in turns of the session.
    pub(super) turn: u64,
    /// Set once the application has released it: the bytes sent by the last check, and the checks without progress.
    pub(super) released: Option<(u64, u8)>,
    pub(super) read_armed: bool,
    pub(super) write_armed: bool,
    /// Whether a reset emits `Writable`, although no write is blocked.
    pub(super) reset_armed: bool,
    /// Whether the writer was woken and has not written since.
    pub(super) was_woken: bool,
    pub(super) stats: StreamStats,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) enum Input {
    #[default]
    Open,
    Finished,
    Reset(u32),
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) enum Output {
    #[default]
    Open,
    /// The end follows the queued data.
    Finishing,
    /// The library has the end.
    Finished,
    /// The peer has acknowledged everything.
    Delivered,
    /// The peer reads no further.
    Stopped(u32),
}

impl Stream {
    pub(super) fn is_lagging(&self) -> bool {
        self.lag > 0
    }

    pub(super) fn queued(&self) -> usize {
        self.head.len().saturating_add(self.send.len())
    }

    /// Bytes of memory that the queued output keeps alive.
    pub(super) fn send_memory(&self) -> usize {
        self.head.len().saturating_add(self.send.capacity()).saturating_add(self.pinned.bytes())
    }

    /// Drops the output that the library has not taken.
    pub(super) fn drop_unsent(&mut self, account: &mut Account) {
        account.recount_unsent(self.send_memory(), 0);
        self.pinned.release();
        self.head = Bytes::new();
        self.send = SendQueue::default();
    }

    /// Whether it has something for the library.
    pub(super) fn has_output(&self) -> bool {
        self.output == Output::Finishing || (self.queued() > 0 && !self.is_corked)
    }

    /// Whether nothing more can be sent, and nothing that was sent is still under way.
    pub(super) fn is_output_over(&self) -> bool {
        matches!(self.output, Output::Delivered | Output::Stopped(_))
    }

    /// Whether the peer has given up either half.
    pub(super) fn is_reset(&self) -> bool {
        matches!(self.output, Output::Stopped(_)) || matches!(self.input, Input::Reset(_))
    }

    pub(super) fn check_writable(&self) -> Result<(), WriteError> {
        match self.output {
            Output::Open => Ok(()),
            Output::Finishing | Output::Finished | Output::Delivered => Err(WriteError::Finished),
            Output::Stopped(code) => Err(WriteError::Reset(code)),
        }
    }

    pub(super) fn wake_reader(&mut self, id: StreamId, events: &mut VecDeque<Event>) {
        events.extend(mem::take(&mut self.read_armed).then_some(Event::Readable(id)));
    }

    pub(super) fn wake_writer(&mut self, id: StreamId, events: &mut VecDeque<Event>) {
        if mem::take(&mut self.write_armed) {
            self.was_woken = true;
            events.push_back(Event::Writable(id));
        }
    }

    /// Its place among the streams that have output: by priority, then the one that has waited longest.
    pub(super) fn place(&self, id: StreamId) -> (u8, u64, StreamId) {
        let rank = match self.priority {
            Priority::High => 0,
            Priority::Normal => 1,
            Priority::Low => 2,
        };
        (rank, self.turn, id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_ids_belong_to_the_dialer_and_none_repeats() {
        let last = (u64::from(u32::MAX) - 1) * 2;
        for (wire, id) in [(0, 1), (1, 2), (4, 3), (5, 4), (8, 5), (last, u32::MAX)] {
            assert_eq!(from_wire(wire).map(StreamId::get), Some(id));
            assert_eq!(to_wire(StreamId::new(id).unwrap()), wire);
        }
        for wire in [2, 3, 6, last + 1, last + 4, u64::MAX - 2] {
            assert_eq!(from_wire(wire), None, "{wire}");
        }
    }
}
