//! Reports messages of peers that exceeded the maximum length.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use septa_core::{ConnectionId, PeerId, ProtocolId, node::Event};

use super::Node;

/// Reports messages that were too long, once for each connection of a peer. Stops a peer that sends only such messages
/// from filling the event queues.
pub(crate) struct Refusals {
    told: Mutex<BTreeMap<PeerId, ConnectionId>>,
    /// Maximum number of remembered peers. Beyond it, those with the lowest IDs can be reported again.
    max_peers: usize,
}

impl Refusals {
    pub(crate) fn new(max_peers: usize) -> Self {
        Self { told: Mutex::default(), max_peers }
    }

    /// Reports that a message of `peer` was longer than `max_len` bytes.
    pub(crate) fn tell(
        &self,
        node: &Node,
        (peer, connection): (PeerId, ConnectionId),
        protocol: &ProtocolId,
        max_len: usize,
    ) {
        let is_new = {
            let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
            if told.len() >= self.max_peers && !told.contains_key(&peer) {
                told.pop_first();
            }
            told.insert(peer, connection) != Some(connection)
        };
        if is_new {
            septa_core::log!(DEBUG, "message too long", peer = peer, protocol = protocol, max_len = max_len);
            node.announce(&Event::MessageTooLong { peer, connection, protocol: protocol.clone(), max_len });
        }
    }
}
