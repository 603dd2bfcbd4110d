//! Tells how far the application has taken the messages of a stream, for acknowledgements.

#[cfg(feature = "typed")]
use super::Readers;
use super::{InboxKey, Inboxes, peer::Watch};
use crate::{PeerId, channel::InboxStats};

impl<S> Inboxes<S> {
    /// Makes [`poll_taken`](Self::poll_taken) return the peer when its next message is taken. From then on it also
    /// does whenever one of the peer's streams runs empty.
    pub(in crate::channel) fn watch(&mut self, peer: &PeerId) {
        if let Some(peer) = self.peers.get_mut(peer) {
            peer.watch = Watch::Next;
        }
    }

    #[inline]
    pub(in crate::channel) fn has_taken(&self) -> bool {
        !self.taken.is_empty()
    }

    pub(in crate::channel) fn poll_taken(&mut self) -> Option<PeerId> {
        self.taken.pop_first()
    }

    /// Keeps the message that was just taken from a stream unacknowledged, and holds back its peer's later ones.
    #[cfg(feature = "typed")]
    pub(in crate::channel) fn lend(&mut self, key: InboxKey) {
        self.lent.insert(key.peer, key);
    }

    #[cfg(feature = "typed")]
    pub(in crate::channel) fn end_loan(&mut self, key: &InboxKey, readers: &mut impl Readers<S>) {
        self.lent.remove(&key.peer);
        self.enqueue(&key.peer, readers);
        // A round may have looked at the stream meanwhile, and found the message untaken.
        if self.peers.get(&key.peer).is_none_or(|peer| peer.watch.is_met(peer.is_queued)) {
            self.taken.insert(key.peer);
        }
        if self.is_closed {
            readers.wake_receivers();
        }
    }

    /// Returns the stream of a peer whose message is lent.
    pub(in crate::channel) fn lent(&self, peer: &PeerId) -> Option<InboxKey> {
        self.lent.get(peer).copied()
    }

    #[inline]
    pub(in crate::channel) fn has_loans(&self) -> bool {
        !self.lent.is_empty()
    }

    /// Returns the counters of one stream. `None` once it has ended and all its messages were taken.
    pub(in crate::channel) fn stream_stats(&self, key: &InboxKey) -> Option<InboxStats> {
        let entries = &self.peers.get(&key.peer)?.entries;
        let index = entries.binary_search_by_key(&key.number, |entry| entry.number).ok()?;
        Some(entries.get(index)?.inbox.stats())
    }

    /// Drops the input of a stream that does not count as received yet, and returns the final number of its messages.
    pub(in crate::channel) fn seal(&mut self, key: &InboxKey) -> u64 {
        let Some(entry) = self.entry(key) else { return 0 };
        entry.inbox.seal();
        entry.inbox.stats().received_messages
    }
}
