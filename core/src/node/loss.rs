//! Classifies the end of an open connection.

use core::time::Duration;

use super::{
    Intent, Node,
    connections::Entry,
    transition::{Effort, Input, Presence},
};
use crate::{
    PeerId,
    connection::{CloseReason, codes::connection as codes},
};

/// How an open connection was lost.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Loss {
    /// One end closed a healthy connection without errors or unfinished work. Peers do this to idle or surplus
    /// connections.
    Graceful,
    /// The listener refused this node. The denial usually arrives after the connection has opened at this end.
    Denied,
    Failure,
}

impl Loss {
    pub(super) fn of(reason: &CloseReason) -> Self {
        match reason {
            CloseReason::DeniedByRemote => Self::Denied,
            CloseReason::Local | CloseReason::Eof => Self::Graceful,
            CloseReason::Remote { code } if !is_complaint(*code) => Self::Graceful,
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

impl Node {
    /// Handles the end of an open connection. If it was the peer's last one, a redial may follow: after the initial
    /// delay if the loss does not count as a failure, otherwise after a delay that grows with each failure.
    pub(super) fn lost(&mut self, id: PeerId, entry: &Entry, loss: Loss) {
        let uptime = entry.since().map_or(Duration::ZERO, |since| self.now.saturating_duration_since(since));
        let presence = self.presence(&id);
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let is_last = match presence {
            Presence::Absent => entry.is_present() || !peer.is_lost,
            // Connections that are closing do not count, however long that takes.
            Presence::Leaving => entry.is_present(),
            Presence::Present => false,
        };
        let backoff = self.book.backoff(&id).unwrap_or(&self.config.backoff);
        // Graceful closes count against a transient peer, or one that closes every connection would be redialed
        // forever.
        let is_excused = loss == Loss::Graceful && peer.intent != Intent::Transient;
        if uptime >= backoff.reset_after || (is_last && is_excused) {
            peer.failures = 0;
        }
        if is_last {
            peer.is_lost = true;
            if peer.effort == Effort::Idle {
                peer.failures = peer.failures.saturating_add(u32::from(!is_excused));
                peer.was_denied = loss == Loss::Denied;
            }
            let _ = self.step(id, Input::Lost);
            self.end_wish_if_exhausted(id);
        }
    }
}
