//! The nodes of the scenario.

use std::num::NonZeroU32;

use septa_core::Identity;

use crate::suite::setup;

/// The server's limit of streams, which is low so that a small burst exceeds it.
pub(super) const SERVER_STREAMS: usize = 16;

/// In the order of the hosts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Role {
    Relay,
    Server,
    /// Is behind a router, and has a reservation at the relay.
    Hidden,
    /// Dials the server and the hidden peer.
    Client,
    /// Dials the server after the faults of the plan.
    Visitor,
}

impl Role {
    pub(super) const ALL: [Self; 5] = [Self::Relay, Self::Server, Self::Hidden, Self::Client, Self::Visitor];

    pub(super) fn host(self) -> NonZeroU32 {
        setup::number(self as usize)
    }

    pub(super) fn identity(self) -> Identity {
        Identity::from_ed25519_seed([self as u8; 32])
    }
}
