//! Why a stream was not opened.

use core::fmt;

use crate::{
    PeerId,
    connection::{CloseReason, RefuseReason},
    machine::Unreached,
};

/// An [`Opener`](super::Opener) has given up. No data was sent.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub struct OpenFailure {
    /// The peer.
    pub peer: PeerId,
    #[doc(hidden)]
    pub cause: Cause,
}

/// For schedulers and bindings, which have errors of their own.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Cause {
    /// The peer was not reached.
    Unreached(Unreached),
    /// The dial was cancelled, or none was allowed.
    NotDialed,
    /// The peer has refused the stream.
    Refused(RefuseReason),
    /// The connection has ended.
    Lost(CloseReason),
    /// The node was shut down.
    Closed,
}

impl fmt::Display for OpenFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let peer = self.peer;
        match &self.cause {
            Cause::Unreached(cause) => write!(f, "cannot connect to {peer}: {cause}"),
            Cause::NotDialed => {
                write!(f, "cannot connect to {peer}: this node has disconnected it, or given up its dial")
            }
            Cause::Refused(reason) => write!(f, "cannot open a stream to {peer}: {reason}"),
            Cause::Lost(reason) => write!(f, "the connection to {peer} was lost: {reason}"),
            Cause::Closed => f.write_str("the node was shut down"),
        }
    }
}

crate::error_codes!(OpenFailure {
    Self { cause: Cause::Unreached(cause), .. } => cause.classify(),
    Self { cause: Cause::NotDialed, .. } => ("not_connected", true),
    Self { cause: Cause::Refused(reason), .. } => reason.classify(),
    Self { cause: Cause::Lost(reason), .. } => reason.classify(),
    Self { cause: Cause::Closed, .. } => ("closed", false),
});
