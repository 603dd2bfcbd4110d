//! The results of polling a host that uses QUIC, channels, topics, requests or relays.

use std::net::SocketAddr;

use bytes::Bytes;
use septa_core::PeerId;

#[cfg(doc)]
use crate::Host;
use crate::{Error, Event};

/// A result of [`Host::poll_output`]. A `handle` is that of a channel, a topic, a name of requests or a request.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Output {
    /// An event about sockets, peers or streams.
    Event(Event),
    /// Send the front of the buffer to the mDNS group. Pass received packets to [`Host::multicast_recv`].
    Multicast {
        /// One of the interfaces of [`Host::mdns`].
        interface: String,
        /// The number of bytes.
        len: usize,
    },
    /// [`Host::receive`] has a result. Comes once at first, and once after each blocked call.
    Receivable {
        /// The handle.
        handle: u64,
        /// Its user value.
        user: u64,
    },
    /// [`Host::send`], [`Host::publish`] or [`Host::subscribers`] was blocked, and may succeed now.
    Sendable {
        /// The channel or the topic.
        handle: u64,
        /// Its user value.
        user: u64,
        /// The peer, for a channel.
        peer: Option<PeerId>,
    },
    /// Accepted data may not have arrived or cannot leave, or messages of a topic were lost to a slow reader.
    Dropped {
        /// The channel, the name of requests or the topic. 0 for the bytes of streams, and for published messages that
        /// have not left.
        handle: u64,
        /// Its user value.
        user: u64,
        /// The intended receiver, if there is a single one.
        peer: Option<PeerId>,
        /// The cause, with the [number of messages](Error::messages) and [whether they still wait](Error::is_queued).
        error: Error,
    },
    /// A peer no longer waits for a response. The request must still be answered or closed.
    Cancelled {
        /// The request.
        request: u64,
        /// Its user value.
        user: u64,
    },
    /// The result of [`Host::relay_addresses`] has changed.
    Reserved,
    /// A relay, mDNS or the bootstrap addresses have stopped working. The host keeps trying.
    Failing {
        /// The name of that part.
        part: String,
        /// The cause.
        cause: String,
    },
    /// A part that was failing works again.
    Recovered {
        /// The name of that part.
        part: String,
    },
    /// Send the front of the buffer as one datagram. Drop it if the socket is full.
    SendUdp {
        /// The number from [`Host::udp_socket`].
        socket: u64,
        /// The receiver.
        to: SocketAddr,
        /// The number of bytes.
        len: usize,
    },
    /// Open a WebSocket. Answer with [`Host::connected`] or [`Host::failed`].
    #[cfg(target_os = "unknown")]
    ConnectUrl {
        /// The socket.
        socket: u64,
        /// A `ws:` or `wss:` URL.
        url: String,
    },
    /// A dial of [`Host::connect_anonymous`] has ended.
    #[cfg(target_os = "unknown")]
    Dialed {
        /// The result of that call.
        address: septa_core::Multiaddr,
        /// The peer that is there.
        outcome: crate::Result<PeerId>,
    },
}

/// A result of [`Host::receive`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Message {
    /// The sender. On a topic it is the author, which need not be connected.
    pub peer: PeerId,
    /// The content.
    pub data: Bytes,
    /// The handle for [`Host::respond`] if this is a request, and otherwise 0.
    pub request: u64,
}
