//! Messages from a connection to its node, for tests that drive a node without connections.

use alloc::boxed::Box;

use crate::{
    PeerId,
    connection::CloseReason,
    link::{NodeMessage, ToNode},
};

/// Reports that the peer is authenticated and waits for admission.
pub fn secured(peer: PeerId) -> ToNode {
    ToNode(NodeMessage::Secured { peer })
}

/// Reports that the connection is open, and whether the application handshake is done, too.
pub fn opened(is_ready: bool) -> ToNode {
    ToNode(NodeMessage::Opened { is_ready, is_shutting_down: false })
}

/// Reports a sign of life, with all counters at zero.
pub fn report() -> ToNode {
    ToNode(NodeMessage::Report(Box::default()))
}

/// Reports that the connection has closed. This is its last message.
pub fn closed(reason: CloseReason) -> ToNode {
    ToNode(NodeMessage::Closed { reason, last: Box::default() })
}
