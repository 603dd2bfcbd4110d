//! The first form: messages to and from every peer that speaks the protocol.

use alloc::{collections::VecDeque, vec::Vec};

use bytes::Bytes;

use super::{Arrival, Protocol, Violation};
use crate::{Instant, ProtocolId, varint};

/// Shared messages of at least this length are passed on without a copy. Shorter ones are cheaper to gather.
const MIN_SHARED_LEN: usize = 16 * 1024;

/// A protocol in which connected peers send each other messages.
///
/// * **A peer**: one [`handle_peer`](Self::handle_peer), messages in both directions, one
///   [`handle_gone`](Self::handle_gone). All of them belong to one connection: a peer that moves to another goes and
///   arrives again.
/// * **Output**: [`poll_peer`](Self::poll_peer) names a peer, and [`poll_message`](Self::poll_message) is called while
///   its stream has room. So the machine holds its own queues, decides their order, and can drop outdated messages.
///
/// As in gossipsub, each end writes only to the stream that it has opened.
#[doc(alias("NetworkBehaviour", "ConnectionHandler"))]
pub trait Machine: Protocol {
    /// Handles a peer that has agreed on `protocol`. [`poll_message`](Self::poll_message) follows.
    fn handle_peer(&mut self, now: Instant, peer: Peer, protocol: &ProtocolId, connection_info: &Arrival);

    /// Handles a stream to the peer that has ended and is open again. [`poll_message`](Self::poll_message) follows.
    ///
    /// Messages may be lost, and the peer's machine may have restarted: send again what a new peer needs.
    fn handle_reopened(&mut self, now: Instant, peer: Peer);

    /// Handles a stream that another implementation has opened after this machine may have written to it.
    #[doc(hidden)]
    fn handle_foreign_stream(&mut self, now: Instant, peer: Peer) {
        let _ = (now, peer);
    }

    /// Handles a peer that has disconnected or stopped speaking the protocol. Messages in transit may be lost.
    ///
    /// Messages that have arrived come first. If the machine takes none for about 5 seconds, or the peer has a new
    /// connection, the rest are dropped. The node reports that as [`Unread`](crate::node::Event::Unread).
    fn handle_gone(&mut self, now: Instant, peer: Peer);

    /// Handles a message from the peer. It can be a slice of a larger buffer, so copy small parts that are kept.
    ///
    /// # Errors
    /// The message breaks the protocol.
    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation>;

    /// Handles the bytes from `offset` on of a message whose length `len` exceeds
    /// [`max_message_len`](super::Limits::max_message_len).
    ///
    /// The parts come in order, as they arrive, and the first can be empty. If the stream ends, the rest never comes.
    /// A machine that wraps another has to pass this call on.
    ///
    /// # Errors
    /// The message breaks the protocol. By default, its length does.
    fn handle_part(
        &mut self,
        now: Instant,
        peer: Peer,
        offset: usize,
        len: usize,
        part: Bytes,
    ) -> Result<(), Violation> {
        let _ = (now, peer, offset, len, part);
        Err(Violation)
    }

    /// Whether the machine accepts a message from the peer now.
    ///
    /// While it does not, messages wait in the stream, and the peer can send no more than its window. Once there is
    /// room again, [`poll_peer`](Self::poll_peer) must name the peer.
    fn has_room(&self, peer: Peer) -> bool {
        let _ = peer;
        true
    }

    /// Returns a peer for which there are new messages, or for whose messages there is room again.
    fn poll_peer(&mut self) -> Option<Peer>;

    /// Writes the next message for the peer into `out`. Called again until it writes nothing.
    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out);

    /// Counts the application's messages that are queued for a peer; with `None`, those that wait for a recipient.
    ///
    /// They are delivered or reported even if the machine [is best effort](Protocol::is_best_effort).
    #[doc(hidden)]
    fn backlog(&self, peer: Option<Peer>) -> usize {
        let _ = peer;
        0
    }

    /// Whether a [best-effort](Protocol::is_best_effort) machine has passed on messages that the peer gets nowhere else.
    ///
    /// If so, a close that cuts them off is reported. It is no loss if the peer leaves first. Return the peer from
    /// [`poll_peer`](Self::poll_peer) when this becomes true. Default: false.
    fn is_relied_on(&self, peer: Peer) -> bool {
        let _ = peer;
        false
    }
}

/// A peer of a [`Machine`], from its arrival until it is gone. After that, its number is reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Peer(pub(crate) usize);

impl Peer {
    /// Creates the peer with this number, for a unit test of a machine.
    #[cfg(feature = "fuzzer")]
    pub fn new(index: usize) -> Self {
        Self(index)
    }

    /// A small number, so that a machine can keep its state for each peer in a `Vec`.
    pub fn index(self) -> usize {
        self.0
    }
}

/// Collects a machine's messages for one peer.
#[derive(Debug)]
pub struct Out {
    /// Without framing, each chunk is one message.
    is_framed: bool,
    chunks: VecDeque<Bytes>,
    /// Framed messages that follow `chunks`.
    gathered: Vec<u8>,
    /// Grows by at least 1 with each message, and by at least its length.
    written: usize,
    /// The number of messages since the last [`drain`](Self::drain).
    pub(crate) count: u64,
}

impl Out {
    pub(crate) fn framed() -> Self {
        Self { is_framed: true, chunks: VecDeque::new(), gathered: Vec::new(), written: 0, count: 0 }
    }

    /// Creates a collector whose [`drain`](Self::drain) returns single messages, for a unit test of a machine.
    #[cfg(feature = "fuzzer")]
    pub fn unframed() -> Self {
        Self { is_framed: false, ..Self::framed() }
    }

    /// Copies a message.
    #[inline]
    pub fn write(&mut self, message: &[u8]) {
        self.begin(message.len());
        if self.is_framed {
            self.gathered.extend_from_slice(message);
        } else {
            self.chunks.push_back(Bytes::copy_from_slice(message));
        }
    }

    /// Sends a message that other peers get, too. From 16 KiB on it is not copied.
    #[inline]
    pub fn share(&mut self, message: Bytes) {
        if self.is_framed && message.len() < MIN_SHARED_LEN {
            return self.write(&message);
        }
        self.begin(message.len());
        self.end_chunk();
        self.chunks.push_back(message);
    }

    #[inline]
    fn begin(&mut self, len: usize) {
        self.written = self.written.saturating_add(len).saturating_add(1);
        self.count = self.count.saturating_add(1);
        if self.is_framed {
            varint::encode_to(u64::try_from(len).unwrap_or(u64::MAX), &mut self.gathered);
        }
    }

    fn end_chunk(&mut self) {
        if !self.gathered.is_empty() {
            // A copy has no spare capacity to hold while it waits for a slow peer, and the buffer can be reused.
            self.chunks.push_back(Bytes::copy_from_slice(&self.gathered));
            self.gathered.clear();
        }
    }

    /// Takes messages from `machine` until they have about `len` bytes. False if it has no more.
    pub(crate) fn fill(&mut self, now: Instant, machine: &mut impl Machine, peer: Peer, len: usize) -> bool {
        while self.written < len {
            let before = self.written;
            machine.poll_message(now, peer, self);
            if self.written == before {
                return false;
            }
        }
        true
    }

    /// Takes everything that was written. For the caller of a machine, not for the machine itself.
    pub fn drain(&mut self) -> impl Iterator<Item = Bytes> {
        self.end_chunk();
        self.written = 0;
        self.count = 0;
        self.chunks.drain(..)
    }
}
