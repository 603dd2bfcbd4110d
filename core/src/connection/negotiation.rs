//! multistream-select from either end, as the connection and its streams use it.

use alloc::vec::Vec;

use crate::{
    ProtocolId, ProtocolSet, Role,
    multistream::{self, Dialer, InvalidProposals, Listener, Progress},
    protocol::{identify, ping},
};

/// `/yamux/1.0.0`, the only stream multiplexer offered.
pub const YAMUX: ProtocolId = ProtocolId::from_static("/yamux/1.0.0");

/// Protocols that both ends can use before the handshake is done. Without them, neither end could tell a dead
/// connection from a slow one, or learn what the other runs.
pub(super) const BASIC: [ProtocolId; 3] = [ping::PROTOCOL, identify::PROTOCOL, identify::PUSH_PROTOCOL];

/// Says that the opener has begun to shut down. Every connection takes it, without the application.
pub(super) const SHUTDOWN_NOTICE: ProtocolId = ProtocolId::from_static("/septa/shutdown/1.0.0");

const BUILTINS: &[ProtocolId] = &[SHUTDOWN_NOTICE];

/// Enough for a header and the longest proposal or reply.
const STEP: usize = 320;

/// One negotiation: the dialing end proposes, the listening end chooses.
#[derive(Debug)]
pub(super) enum Negotiation {
    Dialer(Dialer),
    Listener(Listener),
}

impl Negotiation {
    /// Negotiates one of `protocols` for the connection itself. A dialer proposes them in this order.
    pub(super) fn of_connection(role: Role, protocols: &[ProtocolId]) -> Self {
        match (role, protocols) {
            (Role::Dialer, [only]) => Self::Dialer(Dialer::single(only.clone())),
            // The lists are constants, and valid. Without a proposal, nothing could be agreed.
            (Role::Dialer, several) => Dialer::new(several.iter().cloned())
                .map_or_else(|_| Self::of_inbound_stream(ProtocolSet::default()), Self::Dialer),
            (Role::Listener, _) => Self::Listener(Listener::new(protocols.iter().cloned().collect())),
        }
    }

    /// Proposes `protocols` on a stream; a single one optimistically.
    pub(super) fn of_outbound_stream(protocols: &[ProtocolId]) -> Result<Self, InvalidProposals> {
        match protocols {
            [only] => Ok(Self::Dialer(Dialer::optimistic(only.clone()))),
            several => Dialer::new(several.iter().cloned()).map(Self::Dialer),
        }
    }

    pub(super) fn of_inbound_stream(served: ProtocolSet) -> Self {
        Self::Listener(Listener::new(served).with_builtins(BUILTINS))
    }

    /// Negotiates an inbound stream, and holds proposals outside `served` until [`release`](Self::release).
    pub(super) fn of_early_stream(served: ProtocolSet) -> Self {
        Self::Listener(Listener::holding(served).with_builtins(BUILTINS))
    }

    /// Whether a proposal waits for [`release`](Self::release).
    pub(super) fn is_held(&self) -> bool {
        matches!(self, Self::Listener(listener) if listener.is_held())
    }

    /// Stops holding proposals: those outside `served` are refused from now on.
    pub(super) fn release(&mut self, served: ProtocolSet) -> Result<Progress, multistream::Error> {
        match self {
            Self::Listener(listener) => listener.release(served),
            Self::Dialer(_) => Ok(Progress::Pending),
        }
    }

    /// Whether the application can write before the answer arrives.
    pub(super) fn is_optimistic(&self) -> bool {
        matches!(self, Self::Dialer(dialer) if dialer.is_optimistic())
    }

    pub(super) fn handle_recv(&mut self, data: &[u8]) -> Result<(usize, Progress), multistream::Error> {
        match self {
            Self::Dialer(dialer) => dialer.handle_recv(data),
            Self::Listener(listener) => listener.handle_recv(data),
        }
    }

    pub(super) fn handle_eof(&mut self) -> Result<Progress, multistream::Error> {
        match self {
            Self::Dialer(dialer) => dialer.handle_eof(),
            Self::Listener(listener) => listener.handle_eof(),
        }
    }

    pub(super) fn poll_transmit(&mut self, out: &mut [u8]) -> usize {
        match self {
            Self::Dialer(dialer) => dialer.poll_transmit(out),
            Self::Listener(listener) => listener.poll_transmit(out),
        }
    }

    /// Appends all pending output to `out`.
    pub(super) fn drain_into(&mut self, out: &mut Vec<u8>) {
        let mut step = [0; STEP];
        loop {
            let n = self.poll_transmit(&mut step);
            match step.get(..n) {
                Some(bytes) if n > 0 => out.extend_from_slice(bytes),
                _ => return,
            }
        }
    }
}
