//! What a node remembers about a peer for the calls that would wait for it.

/// The facts that decide whether a call waits for a peer that is away. All are false for an unknown peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Standing {
    pub(crate) is_kept: bool,
    /// Whether it is persistent or protected, so that its queues are not evicted for other peers.
    pub(crate) resists_eviction: bool,
    pub(crate) has_connected: bool,
    /// Whether the application has disconnected it. It then counts neither as kept nor as having connected.
    pub(crate) is_dismissed: bool,
    /// Whether a call has waited for it in vain since it last connected.
    pub(crate) is_given_up: bool,
    /// Whether a dial is running. That of a connected peer's successor ends without an event if it fails.
    pub(crate) is_dialed: bool,
    /// Until when a direct path is worth waiting for, if the peer is relayed.
    pub(crate) punch_until: Option<crate::Instant>,
    /// Differs between nodes, so that their jitter does.
    pub(crate) salt: u64,
}
