//! The results of polling a host.

use std::{net::SocketAddr, time::Duration};

use septa_core::{Multiaddr, PeerId, ProtocolId};

#[cfg(doc)]
use crate::Host;
use crate::{Error, Result};

/// A request to the event loop, or news for the application.
///
/// Exhaustive, so that a binding which misses a new kind does not compile.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// Connect a socket. Answer with [`Host::connected`] or [`Host::failed`].
    Connect {
        /// The socket.
        socket: u64,
        /// Where to connect it.
        address: SocketAddr,
    },
    /// Look up a name. Answer with [`Host::resolved`].
    Resolve {
        /// The number of the lookup.
        lookup: u64,
        /// The DNS name.
        name: String,
    },
    /// Write the front of the buffer to a socket. Answer with [`Host::sent`].
    Send {
        /// The socket.
        socket: u64,
        /// Its user value.
        user: u64,
        /// The number of bytes.
        len: usize,
    },
    /// Half-close a socket, and continue to read.
    Shutdown {
        /// The socket.
        socket: u64,
        /// Its user value.
        user: u64,
    },
    /// Close a socket. Comes once for each.
    Close {
        /// The socket.
        socket: u64,
        /// Its user value.
        user: u64,
    },
    /// A connection is open.
    Opened {
        /// The socket.
        socket: u64,
        /// The peer.
        peer: PeerId,
        /// The address of the other end.
        remote: Multiaddr,
        /// Whether this node dialed.
        is_dialer: bool,
    },
    /// A connection has ended. Its streams can still be read, and must still be closed.
    Closed {
        /// The socket.
        socket: u64,
        /// The peer, if it is known.
        peer: Option<PeerId>,
        /// False if its handshake failed.
        was_open: bool,
        /// Why it ended.
        reason: String,
    },
    /// No address of a peer worked.
    DialFailed {
        /// The peer.
        peer: PeerId,
        /// Whether the node will dial again.
        will_retry: bool,
        /// The reason for each address.
        error: Error,
    },
    /// The shutdown is complete. The last event.
    Stopped,
    /// This node turned a connection away.
    PeerDenied {
        /// The peer, if it is known.
        peer: Option<PeerId>,
        /// The remote address and the reason.
        error: Error,
    },
    /// A peer has described itself; see [`Host::peer_info`].
    Identified {
        /// The socket.
        socket: u64,
        /// The peer.
        peer: PeerId,
        /// Its program, or empty.
        agent: String,
    },
    /// [`Host::open`] was blocked. Open streams until it is blocked again.
    OpenUnblocked {
        /// The socket.
        socket: u64,
        /// The peer.
        peer: PeerId,
    },
    /// A [ping](Host::ping) has ended.
    Pong {
        /// The socket.
        socket: u64,
        /// The peer.
        peer: PeerId,
        /// The round-trip time.
        outcome: Result<Duration>,
    },
    /// A peer has opened a stream, which is held until [`Host::close`].
    Accepted {
        /// The socket.
        socket: u64,
        /// The stream.
        stream: u64,
        /// The peer.
        peer: PeerId,
        /// The protocol.
        protocol: ProtocolId,
        /// The number that [`Host::serve`] returned for it.
        number: usize,
    },
    /// A stream has data, its end or an error. Comes once at first, and once after each blocked read.
    Readable {
        /// The socket.
        socket: u64,
        /// The stream.
        stream: u64,
        /// Its user value.
        user: u64,
    },
    /// A write was blocked. Now the stream takes data or fails.
    Writable {
        /// The socket.
        socket: u64,
        /// The stream.
        stream: u64,
        /// Its user value.
        user: u64,
    },
    /// The peer did not agree on the protocol. Close the stream.
    StreamRefused {
        /// The socket.
        socket: u64,
        /// The stream.
        stream: u64,
        /// Its user value.
        user: u64,
        /// The reason.
        error: Error,
    },
    /// The peer has agreed on the protocol.
    Negotiated {
        /// The socket.
        socket: u64,
        /// The stream.
        stream: u64,
        /// Its user value.
        user: u64,
    },
}
