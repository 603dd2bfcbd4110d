//! Limits the data that quinn holds until it is acknowledged.
//!
//! Bulk data keeps this window full, and after a loss it frees no room for a round trip or more. So a small message can
//! exceed the window. Congestion control and the peer's credit still apply to it.

use std::{collections::BTreeMap, slice};

use bytes::Bytes;
use quinn_proto::{Connection, StreamId};
use septa_core::quic::MAX_STREAM_WINDOW;

/// Bytes that quinn can hold beyond twice the congestion window. More would only delay urgent streams.
pub(crate) const MARGIN: u64 = 128 * 1024;
/// The largest window. Stops a peer that inflates the congestion window.
const MAX_WINDOW: u64 = MAX_STREAM_WINDOW as u64;
/// Maximum number of bytes by which one stream exceeds the window. Stops bulk data that comes in small writes.
pub(crate) const MAX_EXCESS: usize = 4 * 1024;
/// Maximum number of streams that exceed it. Stops a peer that asks for responses and acknowledges none.
pub(crate) const MAX_EXCEEDING: usize = 32;

#[derive(Default)]
pub(crate) struct SendWindow {
    /// What each stream has written since the window last had room.
    excess: BTreeMap<StreamId, usize>,
}

impl SendWindow {
    /// Passes as much of `data` to quinn as fits the window. An event follows each error that matters.
    pub(crate) fn write(&mut self, quinn: &mut Connection, id: StreamId, data: &mut Bytes) {
        if quinn.send_stream(id).write_chunks(slice::from_mut(data)).is_ok() {
            self.excess.clear();
        }
    }

    /// Passes `data` although the window is full, if it is short enough.
    pub(crate) fn write_beyond(&mut self, quinn: &mut Connection, id: StreamId, data: &mut Bytes) {
        let excess = self.excess.get(&id).copied().unwrap_or(0);
        if excess + data.len() > MAX_EXCESS || (excess == 0 && self.excess.len() == MAX_EXCEEDING) {
            return;
        }

        quinn.set_send_window(u64::MAX);
        if let Ok(written) = quinn.send_stream(id).write_chunks(slice::from_mut(data)) {
            self.excess.insert(id, excess + written.bytes);
        }
        update(quinn);
    }
}

/// Makes the window follow the congestion window.
pub(crate) fn update(quinn: &mut Connection) {
    let window = quinn.congestion_state().window().saturating_mul(2).saturating_add(MARGIN);
    quinn.set_send_window(window.min(MAX_WINDOW));
}

/// Whether all written data is acknowledged. `unfinished` is any stream that can still be written.
pub(crate) fn is_empty(quinn: &mut Connection, unfinished: StreamId) -> bool {
    // quinn does not tell what it holds. With a window of one byte, it takes a write only if that is nothing.
    quinn.set_send_window(1);
    let is_empty = quinn.send_stream(unfinished).write(&[]).is_ok();
    update(quinn);
    is_empty
}
