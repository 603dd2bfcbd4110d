//! The settings that the requesting and the answering side have in common.

use super::options::RequestOptions;
use crate::{
    PeerId, ProtocolId,
    requests::rpc::{Config, answering::Mode},
    trace::Propagator,
};

/// Chunks that are read from a stream in one turn. Stops a peer that sends endless data, which is discarded, from
/// holding up the others.
pub(super) const CHUNKS_PER_TURN: usize = 32;

/// The exchanges that another implementation is assumed to answer at a time. It does not say when it has no room.
const FOREIGN_MAX_ANSWERING: usize = 64;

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
    /// The application's own limit on the requests that it holds.
    pub(super) max_handlers: Option<usize>,
    /// A further limit of [`safe_exchanges`](Self::safe_exchanges), for protocols that other implementations speak.
    pub(super) max_foreign_exchanges: usize,
    /// The protocol and that of a [shared stream](super::sharing), if exchanges can move to one.
    pub(super) sharing: Option<[ProtocolId; 2]>,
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
            max_handlers: None,
            max_foreign_exchanges: usize::MAX,
            sharing: None,
            tracing: None,
        }
    }

    /// The number of exchanges at a time that any peer with the same options accepts.
    pub(super) fn safe_exchanges(&self) -> usize {
        let config = &self.options.config;
        let is_default = config.max_answering == Config::default().max_answering;
        let answering = if is_default { FOREIGN_MAX_ANSWERING } else { config.max_answering };
        answering
            .saturating_add(self.options.max_waiting_streams)
            .min(config.max_pending)
            .min(self.max_foreign_exchanges)
    }

    /// The number of exchanges at a time with a Septa node, which tells when it has no room for one.
    pub(super) fn max_exchanges(&self) -> usize {
        let config = &self.options.config;
        config.max_answering.min(config.max_pending).max(self.safe_exchanges())
    }

    /// Whether the requests run on a host with a bounded heap.
    pub(super) fn is_bounded(&self) -> bool {
        self.max_inbound_streams < usize::MAX
    }

    pub(super) fn propagator(&self) -> Option<Propagator> {
        self.tracing.as_ref().map(|(propagator, _)| *propagator)
    }
}
