//! What a connection tells about its peer, its state and its counters.

use alloc::vec::Vec;
use core::time::Duration;

use super::{
    CloseReason, Connection, ProtocolStats, Security, Stats, Usage, mux::Mux, phase::Phase, security::Secured,
    streams::Streams,
};
use crate::{Instant, PeerId, PublicKey, Role, websocket::Framing, yamux};

impl Connection {
    /// The role of this end.
    pub fn role(&self) -> Role {
        self.role
    }

    /// The authenticated peer. Known from [`Event::Secured`](super::Event::Secured) on.
    pub fn peer(&self) -> Option<PeerId> {
        self.secured.as_ref().map(|secured| secured.peer)
    }

    /// The public key of the authenticated peer. Known from [`Event::Secured`](super::Event::Secured) on.
    pub fn remote_public_key(&self) -> Option<PublicKey> {
        let secured = self.secured.as_ref()?;
        secured.public_key.as_deref().cloned().or_else(|| secured.peer.public_key())
    }

    /// How the connection is encrypted. Known from [`Event::Secured`](super::Event::Secured) on.
    pub fn security(&self) -> Option<Security> {
        self.secured.as_ref().map(|secured| secured.security)
    }

    /// A value that is equal on both ends and unique to this connection: the Noise handshake hash, or TLS's
    /// `tls-exporter` (RFC 9266). An application signs it to bind its own authentication to the connection.
    pub fn channel_binding(&self) -> Option<[u8; 32]> {
        self.secured.as_ref().map(|secured| secured.channel_binding)
    }

    /// True from [`Event::Open`](super::Event::Open) until the connection is closing.
    pub fn is_open(&self) -> bool {
        // With a reason the connection is closing, even if the Reject was not sent yet.
        self.reason.is_none() && matches!(&self.phase, Phase::Open(streams) if streams.draining.is_none())
    }

    /// Whether this end can open streams: true from [`Event::Open`](super::Event::Open) until the connection is
    /// closing or [retiring](Self::retire).
    pub fn takes_streams(&self) -> bool {
        self.is_open() && matches!(&self.phase, Phase::Open(streams) if streams.retiring.is_none())
    }

    /// Whether no stream is live.
    pub fn is_idle(&self) -> bool {
        self.streams().is_none_or(|streams| streams.session.stream_count() == 0)
    }

    /// Whether it belongs to a node.
    #[inline]
    pub(crate) fn has_node(&self) -> bool {
        self.reporting.is_some()
    }

    /// Whether the application holds streams, or can still accept some.
    pub(crate) fn holds_streams(&self) -> bool {
        self.streams().is_some_and(Streams::has_any)
    }

    /// Why the connection ended, once that is decided.
    pub fn close_reason(&self) -> Option<&CloseReason> {
        self.reason.as_deref()
    }

    /// Round-trip time of the last Yamux ping that was answered, or the smoothed one of QUIC.
    pub fn rtt(&self) -> Option<Duration> {
        self.streams()?.session.rtt()
    }

    /// When the last authenticated bytes arrived, or when the connection opened. `None` before
    /// [`Event::Open`](super::Event::Open).
    pub fn last_received(&self) -> Option<Instant> {
        Some(self.streams()?.session.last_received())
    }

    /// Counters since the connection was created.
    pub fn stats(&self) -> Stats {
        let session = self.streams().map(|streams| &streams.session);
        self.counters.stats(session.map(Mux::stream_count), session.and_then(Mux::yamux).map(yamux::Session::stats))
    }

    /// Traffic of the streams by protocol, for the first [`MAX_COUNTED_PROTOCOLS`](super::MAX_COUNTED_PROTOCOLS)
    /// protocols. Excludes streams of the connection itself, such as that of the application handshake. Looks at every
    /// live stream.
    pub fn protocol_stats(&self) -> Vec<ProtocolStats> {
        self.streams().map_or_else(Vec::new, Streams::protocol_stats)
    }

    /// Returns the counters for [`Node::handle_usage`](crate::node::Node::handle_usage).
    #[doc(hidden)]
    pub fn usage(&self) -> Usage {
        let Stats { bytes_received, bytes_sent, .. } = self.stats();
        let rtt = self.streams().map(|streams| streams.session.last_pong()).zip(self.rtt());
        Usage { bytes_received, bytes_sent, protocols: self.protocol_stats(), rtt }
    }

    /// Bytes held by the connection and its streams.
    ///
    /// Counts buffers by capacity, including spare and lent blocks, and tables that grow with the streams by entries.
    /// Excludes the session's state for each stream besides its buffers, a few hundred bytes, and a detached record
    /// side.
    pub fn memory_used(&self) -> usize {
        let pending = match &self.phase {
            Phase::Secured(upgrade) => upgrade.pending.capacity(),
            _ => 0,
        };
        [
            self.streams().map_or(0, Streams::memory_used),
            self.records.memory_used(),
            self.websocket.as_deref().map_or(0, Framing::memory_used),
            self.pnet.as_deref().map_or(0, size_of_val),
            self.clear_output.capacity(),
            self.sealed_output.capacity(),
            self.events.memory_used(),
            self.secured.as_ref().map_or(0, |_| size_of::<Secured>()),
            self.handshake.as_ref().map_or(0, |handshake| handshake.memory_used()),
        ]
        .into_iter()
        .fold(pending, usize::saturating_add)
    }
}
