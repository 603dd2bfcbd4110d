//! What a QUIC library provides: packets, loss recovery, the handshake, and streams named by their QUIC id.

use alloc::{boxed::Box, vec::Vec};
use core::{
    fmt,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use bytes::Bytes;

use super::Datagrams;
use crate::{
    ExpectedPeer, Identity, Instant, PublicKey, Seed,
    connection::{CloseReason, Congestion},
    sync::Arc,
    tls::CipherSuite,
    yamux::{self, Priority, Receipt},
};

/// The QUIC side of one UDP socket. It sorts datagrams into a queue for each connection.
pub trait Endpoint: Send + Sync + fmt::Debug {
    /// The address to which the socket is bound.
    fn socket(&self) -> SocketAddr;

    /// Sets whether peers can connect.
    fn set_listening(&self, is_listening: bool);

    /// Handles received datagrams. Call [`poll_event`](Self::poll_event) afterwards.
    fn handle_datagrams(&self, now: Instant, datagrams: &Datagrams, data: &[u8]);

    /// Returns the next event. Starting or dropping a [`Pending`] can cause one, too.
    fn poll_event(&self) -> Option<EndpointEvent>;

    /// Prepares a dial, with the endpoint's identity or that of a guest.
    fn dial(&self, remote: SocketAddr, guest: Option<Arc<Identity>>) -> Box<dyn Pending>;

    /// Queues a datagram that opens this end's NAT for `remote`, and that the receiver ignores.
    fn punch(&self, remote: SocketAddr);
}

/// An output of an [`Endpoint`].
pub enum EndpointEvent {
    /// Datagrams wait for the connection with this [key](Setup::key).
    Received(u64),
    /// A peer wants to connect.
    Incoming(Box<dyn Pending>),
    /// A datagram to send that belongs to no connection.
    Send(Datagrams, Vec<u8>),
}

/// A connection for which no cryptography was done yet. Dropping an inbound one refuses it.
pub trait Pending: Send + Sync {
    /// The addresses of this end and of the peer.
    fn ends(&self) -> (SocketAddr, SocketAddr);

    /// Begins the handshake.
    ///
    /// # Errors
    /// It has failed already.
    fn start(self: Box<Self>, now: Instant, setup: Setup<'_>) -> Result<Box<dyn Connection>, CloseReason>;
}

/// The parameters of a connection.
#[derive(Debug)]
pub struct Setup<'a> {
    /// The scheduler's name for it.
    pub key: u64,
    /// The peer that may respond.
    pub expected: ExpectedPeer,
    /// For all of its randomness.
    pub seed: Seed,
    /// The limits on streams, and keep-alive.
    pub config: &'a yamux::Config,
    /// The congestion control, if the application has chosen one.
    pub congestion: Option<Congestion>,
}

/// One QUIC connection. Calls about a stream that it has forgotten do nothing.
pub trait Connection: Send + Sync {
    /// Processes the datagrams that its endpoint has queued, and returns their length.
    fn handle_datagrams(&mut self, now: Instant) -> usize;
    /// Processes everything that is due.
    fn handle_timeout(&mut self, now: Instant);
    /// The next deadline.
    fn poll_timeout(&self) -> Option<Instant>;
    /// Writes the next datagrams to the front of `out`.
    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<Datagrams>;
    /// Returns the next event.
    fn poll_event(&mut self) -> Option<Event>;
    /// Returns the current counters.
    fn status(&self) -> Status;
    /// Returns the current addresses. They can change with any datagram, received or sent.
    fn path(&self) -> Path;
    /// Processes or drops the datagrams of a [candidate](Path::candidate).
    fn admit_ip(&mut self, ip: IpAddr, is_admitted: bool);
    /// Whether a dialer knows that the listener has finished the handshake too (RFC 9001, section 4.1.2).
    fn is_confirmed(&self) -> bool {
        true
    }
    /// Asks the peer for a sign of life.
    fn ping(&mut self);
    /// Closes at once with `code`, or without one as a failure. Unacknowledged data is lost.
    fn close(&mut self, now: Instant, code: Option<u32>);
    /// Works like [`close`](Self::close), and tells the peer that no stream with a higher number was handled.
    fn close_after(&mut self, now: Instant, code: u32, _last_stream: u32, _receipts: &[Receipt]) {
        self.close(now, Some(code));
    }
    /// The number that the peer has given to [`close_after`](Self::close_after).
    fn last_stream_of_close(&self) -> Option<u32> {
        None
    }
    /// The receipts that the peer has given to [`close_after`](Self::close_after).
    fn receipts_of_close(&self) -> &[Receipt] {
        &[]
    }
    /// Whether it has closed, and has nothing more to tell the peer.
    fn is_over(&self) -> bool;
    /// Makes the endpoint forget it, as dropping does. Received data stays readable.
    fn leave(&mut self);
    /// Sets the number of unread bytes that the peer can have sent on all streams.
    fn set_window(&mut self, len: usize);
    /// Unread bytes that arrived out of order, and no longer count against the windows of their streams.
    fn set_aside(&self) -> usize;

    /// Opens a stream. `None` at the peer's limit; [`Event::MayOpen`] follows.
    fn open(&mut self) -> Option<u64>;
    /// Returns the next stream that the peer has opened.
    fn accept(&mut self) -> Option<u64>;
    /// Lets the peer open a stream in place of an accepted one. Nothing else grants streams after the handshake.
    fn grant_stream(&mut self);
    /// Passes at most `max` received bytes to `take`.
    fn read(&mut self, id: u64, max: usize, take: &mut dyn FnMut(&[u8])) -> Read;
    /// Makes further credit of a stream `len` bytes less than its full window. This is kept until it is set to zero.
    fn withhold(&mut self, id: u64, len: u32);
    /// Takes from the front of `data`. If it takes nothing, [`Event::Writable`] or [`Event::Stopped`] follows.
    fn write(&mut self, id: u64, data: &mut Bytes);

    /// Like [`write`](Self::write), for a stream with little output, which should not wait for room behind bulk data.
    fn write_small(&mut self, id: u64, data: &mut Bytes) {
        self.write(id, data);
    }
    /// Ends the output after the written data.
    fn finish(&mut self, id: u64);
    /// Aborts the output.
    fn reset(&mut self, id: u64, code: u32);
    /// Aborts the input.
    fn stop(&mut self, id: u64, code: u32);
    /// The code with which the peer has stopped reading, if it has.
    fn stopped(&mut self, id: u64) -> Option<u32>;
    /// Sets the order in which streams are sent.
    fn set_priority(&mut self, id: u64, priority: Priority);
    /// Whether the peer has acknowledged the data of all streams. `unfinished` is one whose output is open. False if
    /// that stream has no credit.
    fn is_acknowledged(&mut self, unfinished: u64) -> bool;
}

/// The addresses of a [`Connection`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Path {
    /// This end. The IP of a dialer can be unspecified until the peer has responded.
    pub local: SocketAddr,
    /// The last address of the peer that was validated.
    pub remote: SocketAddr,
    /// Another IP, whose datagrams wait for [`Connection::admit_ip`]. They may be forged.
    pub candidate: Option<IpAddr>,
    /// The path challenges that a dialer has received. They suggest that a NAT has changed its address.
    pub challenges: u64,
}

/// An event of a [`Connection`].
#[derive(Debug)]
pub enum Event {
    /// The handshake is complete.
    Secured {
        /// The peer's identity.
        public_key: Box<PublicKey>,
        /// Whether the peer presented this end's own certificate.
        has_own_certificate: bool,
        /// See [`Connection::channel_binding`](crate::Connection::channel_binding).
        channel_binding: [u8; 32],
        /// The agreed cipher suite.
        suite: CipherSuite,
        /// Whether the peer has announced Septa's extensions.
        is_septa: bool,
    },
    /// [`Connection::accept`] has streams.
    Incoming,
    /// [`Connection::open`] can be tried again.
    MayOpen,
    /// A stream has data, its end or a reset.
    Readable(u64),
    /// A stream takes data again.
    Writable(u64),
    /// The peer has acknowledged all data and the end of a stream.
    Delivered(u64),
    /// The peer reads a stream no further, with this code.
    Stopped(u64, u32),
    /// The peer has closed the connection, or it has failed.
    Ended(CloseReason),
}

/// What follows the bytes of a [`Connection::read`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Read {
    /// The limit was reached. There may be more.
    More,
    /// Nothing yet; [`Event::Readable`] follows.
    Blocked,
    /// The end of the stream.
    Finished,
    /// A reset with this code.
    Reset(u32),
}

/// Counters of a [`Connection`].
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Status {
    /// The smoothed round-trip time. An estimate until the first acknowledgement.
    pub rtt: Duration,
    /// Acknowledgements received, without those that only repeat earlier ones.
    pub acks_received: u64,
    /// Authentic frames received that show a live peer.
    pub frames_received: u64,
    /// Whether the peer has sent anything on a stream.
    pub has_stream_input: bool,
}
