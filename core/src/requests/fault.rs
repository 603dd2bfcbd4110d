//! The reasons for which a typed request is refused without the application, and how each end learns of them.
#![cfg_attr(not(feature = "typed"), allow(dead_code, reason = "only typed requests have faults"))]

use crate::{
    ConnectionId, FormatError, PeerId, ProtocolId,
    connection::codes::stream::{UNDECODABLE, UNSENDABLE},
    machine::{Io, report_loss},
    node::UndeliveredCause,
};

/// The start of the reason for [`Fault::Undecodable`] on a multiplexed stream.
pub(super) const UNDECODABLE_REASON: &str = "the request cannot be decoded";
/// The reason that a client makes of the code for [`Fault::Undecodable`].
pub(super) const UNDECODABLE_EXCHANGE: &str = "the request cannot be decoded: the peer expects another type or format";
/// The reason for [`Fault::Unsendable`] on a multiplexed stream.
pub(super) const UNSENDABLE_REASON: &str = "the response is too long or cannot be encoded";

pub(super) enum Fault {
    Undecodable(FormatError),
    Unsendable,
}

impl Fault {
    /// The code that resets an exchange, which has no place for a reason.
    pub(super) fn code(&self) -> u32 {
        match self {
            Self::Undecodable(_) => UNDECODABLE,
            Self::Unsendable => UNSENDABLE,
        }
    }

    /// Tells the application of this node.
    pub(super) fn report(self, io: &mut Io<'_>, (peer, connection): (PeerId, ConnectionId), protocol: &ProtocolId) {
        match self {
            Self::Undecodable(error) => io.report_undecodable((peer, connection), protocol, error),
            Self::Unsendable => report_loss(io.transport, Some(peer), Some(protocol), 1, UndeliveredCause::Unsendable),
        }
    }
}
