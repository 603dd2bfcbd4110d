//! Classifies the end of an open connection.

use crate::connection::{CloseReason, codes::connection as codes};

/// How an open connection was lost.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Loss {
    /// One end closed a healthy connection without errors or unfinished work. Peers do this to idle or surplus
    /// connections.
    Graceful,
    Failure,
    /// A failure for which the peer has named its limit of connections.
    Limit,
}

impl Loss {
    pub(crate) fn of(reason: &CloseReason) -> Self {
        match reason {
            CloseReason::Local | CloseReason::Eof => Self::Graceful,
            CloseReason::Remote { code } if !is_complaint(*code) => Self::Graceful,
            CloseReason::Remote { code: codes::RESOURCE_LIMIT } => Self::Limit,
            _ => Self::Failure,
        }
    }
}

/// Whether `code` reports an error or a policy decision that is likely to recur. Codes 1 and 2 are Yamux errors;
/// go-libp2p defines the codes from 0x1000.
fn is_complaint(code: u32) -> bool {
    const INTERNAL_ERROR: u32 = 2;
    const NEGOTIATION_FAILED: u32 = 0x1000;
    const RATE_LIMITED: u32 = 0x1002;
    const PROTOCOL_VIOLATION: u32 = 0x1003;
    let errors = [codes::PROTOCOL_ERROR, INTERNAL_ERROR, NEGOTIATION_FAILED, PROTOCOL_VIOLATION];
    errors.contains(&code) || [codes::GATED, codes::RESOURCE_LIMIT, RATE_LIMITED].contains(&code)
}
