//! Limits the data that quinn holds until it is acknowledged.
//!
//! Bulk data keeps this window full, and after a loss it frees no room for a round trip or more. So a small message can
//! exceed the window. Congestion control and the peer's credit still apply to it.
//!
//! The connections of a socket share a limit too. At that limit, each window falls to [`MARGIN`]. A blocked connection
//! then waits only for its own acknowledgements.

use std::{
    collections::BTreeMap,
    slice,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use quinn_proto::{Connection, StreamId};
use septa_core::{quic::MAX_STREAM_WINDOW, yamux};

/// Bytes that quinn can hold beyond twice the congestion window. More would only delay urgent streams.
pub(crate) const MARGIN: u64 = 128 * 1024;
/// The largest window. Stops a peer that inflates the congestion window.
const MAX_WINDOW: u64 = MAX_STREAM_WINDOW as u64;
/// Maximum number of bytes by which one stream exceeds the window. Stops bulk data that comes in small writes.
pub(crate) const MAX_EXCESS: usize = 4 * 1024;
/// Maximum number of streams that exceed it. Stops a peer that asks for responses and acknowledges none.
pub(crate) const MAX_EXCEEDING: usize = 32;

pub(crate) struct SendWindow {
    /// What each stream has written since the window last had room.
    excess: BTreeMap<StreamId, usize>,
    /// An estimate of the bytes that quinn holds, which it does not report.
    held: usize,
    /// The sum of `held` for all connections of the socket, in whole margins for each.
    margins_held: Arc<AtomicUsize>,
    /// The limit of that sum. Stops many peers that widen their congestion windows and then acknowledge nothing.
    max_margins: usize,
}

impl SendWindow {
    pub(crate) fn new(margins_held: Arc<AtomicUsize>, config: &yamux::Config) -> Self {
        let max_margins = config.memory.limits().hard_cap / 4 / MARGIN as usize;
        Self { excess: BTreeMap::new(), held: 0, margins_held, max_margins }
    }

    /// Passes as much of `data` to quinn as fits the window. An event follows each error that matters.
    pub(crate) fn write(&mut self, quinn: &mut Connection, id: StreamId, data: &mut Bytes) {
        // Other connections may have reached the limit since the last update.
        if self.is_limited() {
            self.update(quinn);
        }
        if let Ok(written) = quinn.send_stream(id).write_chunks(slice::from_mut(data)) {
            self.excess.clear();
            self.set_held(self.held.saturating_add(written.bytes).min(MAX_WINDOW as usize));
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
        self.update(quinn);
    }

    /// Records that the peer has acknowledged `len` bytes, and adjusts the window.
    pub(crate) fn handle_delivered(&mut self, quinn: &mut Connection, len: usize) {
        self.set_held(self.held.saturating_sub(len));
        self.update(quinn);
    }

    /// Whether all written data is acknowledged. `unfinished` is any stream that can still be written.
    pub(crate) fn is_empty(&self, quinn: &mut Connection, unfinished: StreamId) -> bool {
        // quinn does not tell what it holds. With a window of one byte, it takes a write only if that is nothing.
        quinn.set_send_window(1);
        let is_empty = quinn.send_stream(unfinished).write(&[]).is_ok();
        self.update(quinn);
        is_empty
    }

    /// Makes the window follow the congestion window.
    fn update(&self, quinn: &mut Connection) {
        let growth = if self.is_limited() { 0 } else { quinn.congestion_state().window().saturating_mul(2) };
        quinn.set_send_window(growth.saturating_add(MARGIN).min(MAX_WINDOW));
    }

    fn is_limited(&self) -> bool {
        self.held >= MARGIN as usize && self.margins_held.load(Relaxed) >= self.max_margins
    }

    fn set_held(&mut self, held: usize) {
        let before = self.held / MARGIN as usize;
        let after = held / MARGIN as usize;
        self.held = held;

        if after > before {
            self.margins_held.fetch_add(after - before, Relaxed);
        } else if after < before {
            self.margins_held.fetch_sub(before - after, Relaxed);
        }
    }
}

impl Drop for SendWindow {
    fn drop(&mut self) {
        self.set_held(0);
    }
}
