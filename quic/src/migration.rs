//! Follows a dialer to another address (RFC 9000, section 9).
//!
//! Datagrams from a new IP wait until the node has checked its bans and limits. quinn then authenticates them and
//! challenges the address. The move is reported only after the peer's response, so a forged source changes nothing.

use std::net::{IpAddr, SocketAddr};

use quinn_proto::{Connection, FrameStats};

use crate::routes::Received;

/// Maximum number of datagrams from new IPs that wait for the node's verdict; further ones are dropped. Stops forged
/// packets from filling memory.
pub(crate) const MAX_HELD: usize = 16;

pub(crate) struct Migration {
    /// The last address at which the peer has proved to receive.
    pub(crate) validated: SocketAddr,
    held: Vec<Received>,
}

impl Migration {
    pub(crate) fn new(remote: SocketAddr) -> Self {
        Self { validated: remote, held: Vec::new() }
    }

    /// Returns a datagram if it comes from an admitted IP. Otherwise holds or drops it.
    pub(crate) fn filter(&mut self, quinn: &Connection, datagram: Received) -> Option<Received> {
        if datagram.from == self.validated.ip() || datagram.from == quinn.remote_address().ip() {
            return Some(datagram);
        }

        let can_migrate = quinn.side().is_server() && !quinn.is_handshaking() && !quinn.is_closed();
        if can_migrate && self.held.len() < MAX_HELD {
            self.held.push(datagram);
        }
        None
    }

    /// The IP that needs the next verdict.
    pub(crate) fn candidate(&self) -> Option<IpAddr> {
        self.held.first().map(|datagram| datagram.from)
    }

    /// Removes the held datagrams of `ip`.
    pub(crate) fn take(&mut self, ip: IpAddr) -> Vec<Received> {
        let taken = self.held.extract_if(.., |datagram| datagram.from == ip).collect();
        self.held.shrink_to_fit();
        taken
    }

    /// Returns the frames sent so far, if an address is being validated.
    pub(crate) fn before_transmit(&self, quinn: &Connection) -> Option<FrameStats> {
        (quinn.remote_address() != self.validated).then(|| quinn.stats().frame_tx)
    }

    /// Detects the end of a validation, for which quinn has no event.
    ///
    /// Until then, quinn adds its challenge to every acknowledgement. Counting responses would accept a wrong one.
    pub(crate) fn after_transmit(&mut self, quinn: &Connection, before: &FrameStats) {
        let sent = quinn.stats().frame_tx;
        if sent.acks > before.acks && sent.path_challenge == before.path_challenge && !quinn.is_closed() {
            self.validated = quinn.remote_address();
        }
    }
}
