#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod clock;
mod close_summary;
mod config;
mod congestion;
mod connection;
mod endpoint;
mod first_packet;
mod handshake;
mod keys;
mod migration;
mod pending;
mod reassembly;
mod routes;
mod send_window;
mod source;
mod stream_credit;
mod stream_windows;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod unproven;

use std::{net::SocketAddr, sync::Arc};

use septa_core::{Host, Seed, quic};
use septa_tls::Tls;

/// Adds QUIC to a [`Host`], on UDP sockets that its event loop has bound.
#[derive(Debug)]
pub struct Quic {
    tls: Arc<Tls>,
    seed: Seed,
    may_fragment: bool,
}

impl Quic {
    /// Creates the QUIC side of the identity of `tls`, which must be that of the host.
    pub fn new(tls: Arc<Tls>, seed: Seed) -> Self {
        Self { tls, seed, may_fragment: true }
    }

    /// Sets whether the system may fragment the datagrams of the sockets that are added from now on. Default: true.
    ///
    /// If so, datagrams stay at 1,200 bytes, because MTU discovery would take a fragmented probe for a success. Pass
    /// false after setting an option such as `IP_MTU_DISCOVER` or `IP_DONTFRAG`.
    pub fn may_fragment(&mut self, may_fragment: bool) -> &mut Self {
        self.may_fragment = may_fragment;
        self
    }

    /// Accepts connections on the socket that is bound to `socket`, and dials from it.
    ///
    /// Tell peers its address with [`Host::announce`]. A host with a swarm key or another name for Noise ignores the
    /// socket, and reports [`Failing`](septa_core::node::Event::Failing).
    pub fn listen(&mut self, host: &mut Host, socket: SocketAddr) {
        host.add_udp_socket(self.endpoint(socket), true);
    }

    /// Dials from the socket that is bound to `socket`, if no listening one reaches the peer.
    pub fn dial_from(&mut self, host: &mut Host, socket: SocketAddr) {
        host.add_udp_socket(self.endpoint(socket), false);
    }

    /// Creates the endpoint of a socket, for another scheduler than `Host`.
    #[doc(hidden)]
    pub fn endpoint(&mut self, socket: SocketAddr) -> Box<dyn quic::Endpoint> {
        Box::new(endpoint::Endpoint::new(self.tls.clone(), socket, self.may_fragment, self.seed.child("endpoint")))
    }
}
