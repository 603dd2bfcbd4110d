//! Which connection to a peer a message belongs to.

use core::fmt;

use crate::ConnectionId;

/// The sequence number of a connection to a peer, starting at 1.
///
/// Within an epoch, messages arrive in order and without gaps. On a channel with acknowledgements, that also holds
/// across epochs. Without them, the messages that were in flight when a connection was lost may be missing, and the last
/// messages of a replaced connection may arrive after the first ones of the new.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Epoch(u64);

impl Epoch {
    /// The first connection.
    pub const FIRST: Self = Self(1);

    /// Returns the epoch of a connection of a [`Node`](crate::node::Node). These increase, with gaps.
    pub const fn of(connection: ConnectionId) -> Self {
        Self(connection.0.saturating_add(1))
    }

    /// Returns the epoch after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Returns the epoch as a number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
