//! Follows a dialer to another address (RFC 9000, section 9).
//!
//! Datagrams from a new IP wait until the node has checked its bans and limits. quinn then authenticates them and
//! challenges the address. The move is reported only after the peer's response, so a forged source changes nothing.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use quinn_proto::{Connection, FrameStats};
use septa_core::Instant;

use crate::routes::Received;

/// Maximum number of datagrams from new IPs that wait for the node's verdict; further ones are dropped. Stops forged
/// packets from filling memory.
pub(crate) const MAX_HELD: usize = 16;
/// Maximum number of datagrams in a second to IPs that are not validated; further ones are dropped. Stops a peer that
/// forges a victim's addresses: quinn sends two full datagrams to each, however small the packet was.
pub(crate) const MAX_UNVALIDATED: u8 = 8;

pub(crate) struct Migration {
    /// The last address at which the peer has proved to receive.
    pub(crate) validated: SocketAddr,
    held: Vec<Received>,
    /// The datagrams that can still go to other IPs before `refill_at`.
    allowance: u8,
    refill_at: Instant,
}

impl Migration {
    pub(crate) fn new(remote: SocketAddr) -> Self {
        Self { validated: remote, held: Vec::new(), allowance: 0, refill_at: Instant::EPOCH }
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

    /// Counts an outgoing datagram. Returns false if it must be dropped.
    pub(crate) fn admit_output(&mut self, now: Instant, to: IpAddr) -> bool {
        if to == self.validated.ip() {
            return true;
        }

        if self.refill_at <= now {
            self.allowance = MAX_UNVALIDATED;
            self.refill_at = now.saturating_add(Duration::from_secs(1));
        }
        let Some(left) = self.allowance.checked_sub(1) else { return false };
        self.allowance = left;
        true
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
