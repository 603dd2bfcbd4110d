//! Written data that the peer has not acknowledged. A graceful close waits for it, and its loss is reported.

use alloc::vec::Vec;

use super::{
    Session,
    receiving::QUEUE_LEN,
    stream::{Input, Output, Stream, to_wire},
};
use crate::yamux::{OutputState, Outstanding, Purpose, StreamId, WriteError};

impl Stream {
    pub(super) fn has_tracked_queue(&self) -> bool {
        self.purpose.tracks_queue() && self.queued() > 0
    }

    pub(super) fn is_in_flight(&self) -> bool {
        !self.is_output_over() && !self.is_acknowledged
    }
}

impl Session {
    pub(crate) fn track(&mut self, id: StreamId, purpose: Purpose) {
        if let Some(stream) = self.held(id) {
            stream.purpose = purpose;
        }
    }

    pub(crate) fn output_state(&mut self, id: StreamId) -> Option<&mut OutputState> {
        self.streams.get_mut(&id).map(|stream| &mut stream.output_state)
    }

    pub(crate) fn untrack(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.purpose = Purpose::Untracked;
        }
    }

    pub(crate) fn purpose(&self, id: StreamId) -> Purpose {
        self.streams.get(&id).map_or(Purpose::Untracked, |stream| stream.purpose)
    }

    /// Whether a reset can destroy data that the library has taken from an unfinished stream.
    ///
    /// A reset ends retransmission, and the peer's library drops what it holds (RFC 9000, section 19.4).
    pub(crate) fn would_reset_lose_data(&mut self, id: StreamId) -> bool {
        let Some(stream) = self.streams.get(&id).filter(|stream| !stream.is_output_over()) else { return false };
        match stream.input {
            Input::Reset(_) => false,
            _ if stream.stats.bytes_sent > QUEUE_LEN as u64 => true,
            _ => !self.quic.is_acknowledged(to_wire(id)),
        }
    }

    /// Notes whether the peer has all that an unfinished stream has sent. The library reports only the end of a stream.
    pub(crate) fn check_acknowledged(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_in_flight() && stream.queued() == 0) {
            stream.is_acknowledged = self.quic.is_acknowledged(to_wire(id));
        }
    }

    pub(crate) fn outstanding(&self, id: StreamId, purpose: Purpose) -> Outstanding {
        match self.streams.get(&id).filter(|_| purpose != Purpose::Untracked) {
            Some(stream) if purpose.tracks_queue() && stream.queued() > 0 => Outstanding::Unsent,
            Some(stream) if stream.is_in_flight() => purpose.unconfirmed(stream.input == Input::Open),
            _ => Outstanding::Nothing,
        }
    }

    pub(crate) fn outstanding_of_released(&self) -> Outstanding {
        let released = self.streams.iter().filter(|(_, stream)| stream.released.is_some());
        released.map(|(id, stream)| self.outstanding(*id, stream.purpose)).max().unwrap_or_default()
    }

    pub(crate) fn released(&self) -> Vec<StreamId> {
        self.streams.iter().filter(|(_, stream)| stream.released.is_some()).map(|(id, _)| *id).collect()
    }

    pub(crate) fn arrival(&self, id: StreamId) -> Result<(), WriteError> {
        let stream = self.streams.get(&id).ok_or(WriteError::Unknown)?;
        match stream.output {
            Output::Stopped(code) => Err(WriteError::Reset(code)),
            Output::Delivered => Ok(()),
            Output::Open if stream.queued() == 0 && stream.is_acknowledged => Ok(()),
            Output::Open | Output::Finishing | Output::Finished => Err(WriteError::Blocked),
        }
    }

    pub(crate) fn ask_for_arrival(&mut self, id: StreamId) {
        if self.is_sending(id) {
            self.uncork(id);
            self.check_acknowledged(id);
        }
    }

    /// Whether the peer has said that it reads a stream no further.
    pub(crate) fn is_stopped(&self, id: StreamId) -> bool {
        self.streams.get(&id).is_some_and(|stream| matches!(stream.output, Output::Stopped(_)))
    }

    /// Whether written data is queued, or received data is unread on a stream whose peer can still send.
    pub(crate) fn has_data_under_way(&self) -> bool {
        self.streams
            .values()
            .any(|stream| stream.queued() > 0 || (!stream.recv.is_empty() && stream.input == Input::Open))
    }

    /// A number that changes while the output of a draining connection moves.
    pub(crate) fn progress(&self) -> u64 {
        // Keep-alive is acknowledged, too. For a stream with queued data, only room in the library is progress.
        let awaits_acks = self.streams.values().any(|stream| stream.is_in_flight() && stream.queued() == 0);
        self.turns.wrapping_add(if awaits_acks { self.status.acks_received } else { 0 })
    }
}
