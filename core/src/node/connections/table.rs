//! The connections of a node, with their counts and their queued messages.

use alloc::boxed::Box;

use super::entry::{Entry, Phase};
use crate::{
    ConnectionId, Role,
    collections::{OrdMap, OrdSet},
    link::{ConnectionMessage, ToConnection},
    room::GiveBack,
};

/// All connections, from their admission until they have closed.
#[derive(Default, Debug)]
pub(crate) struct Connections {
    entries: OrdMap<ConnectionId, Box<Entry>>,
    inbound: usize,
    open: usize,
    pending: OrdSet<ConnectionId>,
    /// Connections with queued messages.
    pending_outboxes: OrdSet<ConnectionId>,
}

impl Connections {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Number of connections that the other end has dialed.
    pub(crate) fn inbound(&self) -> usize {
        self.inbound
    }

    /// Number of connections that are open and not being drained, including those that another one has replaced.
    pub(crate) fn open(&self) -> usize {
        self.open
    }

    /// Inbound connections that are neither open nor being closed, at most `Config::max_pending_inbound`.
    pub(crate) fn pending(&self) -> &OrdSet<ConnectionId> {
        &self.pending
    }

    pub(crate) fn contains(&self, id: &ConnectionId) -> bool {
        self.entries.contains_key(id)
    }

    pub(crate) fn get(&self, id: &ConnectionId) -> Option<&Entry> {
        self.entries.get(id).map(Box::as_ref)
    }

    pub(crate) fn get_mut(&mut self, id: &ConnectionId) -> Option<&mut Entry> {
        self.entries.get_mut(id).map(Box::as_mut)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &ConnectionId> {
        self.entries.keys()
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values().map(Box::as_ref)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&ConnectionId, &Entry)> + Clone {
        self.entries.iter().map(|(id, entry)| (id, entry.as_ref()))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&ConnectionId, &mut Entry)> {
        self.entries.iter_mut().map(|(id, entry)| (id, entry.as_mut()))
    }

    /// Adds a connection whose handshake is about to begin.
    pub(super) fn insert(&mut self, id: ConnectionId, entry: Entry) {
        if entry.role == Role::Listener {
            self.inbound = self.inbound.saturating_add(1);
            self.pending.insert(id);
        }
        self.entries.insert(id, Box::new(entry));
    }

    pub(super) fn remove(&mut self, id: ConnectionId) -> Option<Box<Entry>> {
        let entry = self.entries.remove(&id)?;
        if entry.counts_as_open() {
            self.open = self.open.saturating_sub(1);
        }
        if entry.role == Role::Listener {
            self.inbound = self.inbound.saturating_sub(1);
        }
        self.pending.remove(&id);
        self.pending_outboxes.remove(&id);
        Some(entry)
    }

    /// Advances a connection, and updates the counts that depend on its phase.
    pub(crate) fn set_phase(&mut self, id: ConnectionId, phase: Phase) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if entry.counts_as_open() {
            self.open = self.open.saturating_sub(1);
        }

        entry.phase = phase;
        if entry.counts_as_open() {
            self.open = self.open.saturating_add(1);
        }
        if !entry.is_arriving() {
            self.pending.remove(&id);
        }
    }

    /// Queues a message for a connection, unless that has closed.
    pub(crate) fn send(&mut self, to: ConnectionId, message: ConnectionMessage) {
        if let Some(entry) = self.entries.get_mut(&to) {
            entry.outbox.put(ToConnection(message));
            self.pending_outboxes.insert(to);
        }
    }

    pub(crate) fn poll_message(&mut self) -> Option<(ConnectionId, ToConnection)> {
        while let Some(to) = self.pending_outboxes.first().copied() {
            if let Some(message) = self.entries.get_mut(&to).and_then(|entry| entry.outbox.take()) {
                return Some((to, message));
            }
            self.pending_outboxes.pop_first();
        }
        None
    }

    pub(crate) fn release_memory(&mut self) {
        self.pending.give_back_if_empty();
        self.pending_outboxes.give_back_if_empty();
    }

    #[cfg(test)]
    pub(crate) fn pending_outboxes(&self) -> &OrdSet<ConnectionId> {
        &self.pending_outboxes
    }
}
