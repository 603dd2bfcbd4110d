//! The limits of mDNS.

use core::time::Duration;

/// How long an answer is valid. Longer claims of peers are cut to this, so that invented peers expire.
pub const TTL: Duration = Duration::from_secs(120);
/// Maximum number of addresses that are announced on one network, and that are kept for one peer.
pub const MAX_ADDRS: usize = 8;
/// Maximum number of sockets. Further networks, as on a host with many containers, are left out.
pub const MAX_INTERFACES: usize = 64;
/// Maximum size of a received packet in bytes (RFC 6762, section 17). Longer ones are ignored.
pub const MAX_PACKET_LEN: usize = 9000;

/// The settings of [`Mdns`](super::Mdns).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Maximum number of remembered peers. Stops invented peers from filling memory and the address book. At the limit,
    /// the sender that announced the most peers makes room for others. Default: 512.
    pub max_peers: usize,
    /// Number of connected local peers at which no more are dialed. Stops a large network from connecting every pair.
    /// With zero, peers only enter the address book. Default: 32.
    pub max_connected: usize,
    /// Maximum number of dials at once. Stops invented peers from taking all dials of the node. Default: 16.
    pub max_dials: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self { max_peers: 512, max_connected: 32, max_dials: 16 }
    }
}
