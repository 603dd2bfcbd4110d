//! The settings that the requesting and the answering side have in common.

use super::options::RequestOptions;
use crate::{PeerId, ProtocolId, channel::rpc::answering::Mode, trace::Propagator};

/// Chunks that are read from a stream in one turn. Stops a peer that sends endless data, which is discarded, from
/// holding up the others.
pub(super) const CHUNKS_PER_TURN: usize = 32;

pub(super) struct Setup {
    pub(super) local: PeerId,
    pub(super) protocol: ProtocolId,
    pub(super) mode: Mode,
    pub(super) has_length_prefix: bool,
    pub(super) options: RequestOptions,
    /// Longest response in bytes. Only unprefixed exchanges can have another limit than that of requests.
    pub(super) max_response_len: usize,
    /// Number of inbound streams at which further peers are refused. Set only on a host with a bounded heap.
    pub(super) max_inbound_streams: usize,
    /// The tracer, with the protocol and its version that carries trace contexts.
    pub(super) tracing: Option<(Propagator, [ProtocolId; 2])>,
}

impl Setup {
    pub(super) fn new(local: PeerId, protocol: ProtocolId, mode: Mode, options: RequestOptions) -> Self {
        let max_response_len = options.config.max_message_len;
        Self {
            local,
            protocol,
            mode,
            has_length_prefix: true,
            options,
            max_response_len,
            max_inbound_streams: usize::MAX,
            tracing: None,
        }
    }

    pub(super) fn propagator(&self) -> Option<Propagator> {
        self.tracing.as_ref().map(|(propagator, _)| *propagator)
    }
}
