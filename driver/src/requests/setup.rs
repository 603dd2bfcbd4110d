//! The settings that the requesting and the answering side have in common.

use std::time::Duration;

use septa_core::{Instant, ProtocolId, channel::rpc::answering::Mode};

use super::RequestOptions;
use crate::Node;

/// How long to wait for the peer to finish a stream that is no longer needed.
pub(super) const LINGER: Duration = Duration::from_secs(1);
/// Chunks that a task reads before other tasks get their turn. Stops a peer that sends endless data, which is
/// discarded.
pub(super) const ROUNDS: usize = 32;

/// A protocol of requests, and the node that it runs on.
#[derive(Clone)]
pub(super) struct Setup {
    pub(super) node: Node,
    pub(super) protocol: ProtocolId,
    pub(super) mode: Mode,
    pub(super) has_length_prefix: bool,
    pub(super) options: RequestOptions,
}

impl Setup {
    pub(super) fn now(&self) -> Instant {
        self.node.runtime().now()
    }
}
