//! Remembers the text of the peer IDs that send messages, because base58 costs as much as a small message.

use std::{collections::BTreeMap, sync::Mutex};

use pyo3::{prelude::*, types::PyString};
use septa_core::PeerId;

/// The number of remembered IDs, which is that of a node's connections by default.
const MAX_PEERS: usize = 1024;

#[derive(Default)]
pub(crate) struct PeerTexts(Mutex<BTreeMap<PeerId, Py<PyString>>>);

impl PeerTexts {
    pub(crate) fn get<'py>(&self, py: Python<'py>, peer: PeerId) -> Bound<'py, PyString> {
        let new = || PyString::new(py, &peer.to_string());
        // Waiting for the lock could deadlock with the interpreter's, or after a fork.
        let Ok(mut texts) = self.0.try_lock() else { return new() };
        if texts.len() >= MAX_PEERS && !texts.contains_key(&peer) {
            texts.pop_first();
        }
        texts.entry(peer).or_insert_with(|| new().unbind()).bind(py).clone()
    }
}
