//! Transports that end without a GoAway, and the reasons derived from that.

use alloc::string::ToString;

use super::{
    CloseReason, Connection, Layer,
    negotiation::Negotiation,
    phase::{Muxer, Phase},
};
use crate::{Instant, Role, multistream::Progress, pnet, websocket};

impl Connection {
    /// Handles a reset of the transport by the other end (`ECONNRESET`). The connection is closed.
    ///
    /// go-libp2p ends every connection this way. It counts as a failure only if something was in flight: a partly
    /// received message, unsent or unread data of a stream that has not ended, or a stream that the peer has not
    /// answered.
    pub fn handle_reset(&mut self, now: Instant) {
        self.advance(now);
        let reason = self.reason_of_reset();
        self.closed(reason);
    }

    pub(super) fn reason_of_reset(&mut self) -> CloseReason {
        match self.reason_of_end() {
            CloseReason::Eof if self.streams().is_some_and(|streams| streams.is_unfinished()) => CloseReason::Io,
            reason => reason,
        }
    }

    /// Keeps the end of the connection from reporting the responses that were sent, although nothing has confirmed them.
    ///
    /// It is for a process that exits. A caller that misses its response gets an error.
    pub fn excuse_sent_responses(&mut self) {
        if let Phase::Open(streams) = &mut self.phase {
            streams.excuse_sent_responses();
        }
    }

    /// Closes the connection at once, because a shutdown has reached its deadline.
    #[doc(hidden)]
    pub fn cut_off(&mut self, now: Instant) {
        self.advance(now);
        if let Phase::Open(streams) = &mut self.phase {
            streams.cut_uploads();
        }
        self.closed(CloseReason::DrainTimeout);
    }

    /// Handles a failure of the transport, such as `ETIMEDOUT`. The connection is closed. `cause` is the description
    /// by the operating system.
    pub fn handle_failure(&mut self, now: Instant, cause: &str) {
        self.advance(now);
        self.closed(CloseReason::Failed { cause: cause.to_string() });
    }

    /// Derives why the other end has closed the transport, as far as that is possible.
    pub(super) fn reason_of_end(&mut self) -> CloseReason {
        if self.websocket.as_ref().is_some_and(|framing| framing.awaits_response()) {
            CloseReason::Protocol(websocket::Error::NoResponse.into())
        } else if self.is_inside_message() {
            CloseReason::Truncated
        } else if let Some(layer) = self.refused_layer() {
            CloseReason::NothingInCommon(layer)
        } else if self.was_denied(0) {
            CloseReason::DeniedByRemote
        } else {
            CloseReason::Eof
        }
    }

    /// Names the swarm key or the name of Noise, if that can explain why the upgrade has failed.
    pub(super) fn with_likely_cause(&self, reason: CloseReason) -> CloseReason {
        let is_unanswered = self.pnet.as_ref().is_some_and(|cipher| cipher.awaits_response());
        match (reason, self.credentials.renamed_noise()) {
            (CloseReason::Eof | CloseReason::Io, _) if is_unanswered => {
                CloseReason::Protocol(pnet::Error::Ended.into())
            }
            (CloseReason::UpgradeTimeout, _) if is_unanswered => CloseReason::Protocol(pnet::Error::TimedOut.into()),
            (CloseReason::NothingInCommon(Layer::Security), Some(own)) => {
                CloseReason::NoiseProtocolMismatch { own: own.clone() }
            }
            (reason, _) => reason,
        }
    }

    /// The layer for which the dialer proposed only protocols that this listener does not support.
    fn refused_layer(&mut self) -> Option<Layer> {
        let (negotiation, layer): (&mut Negotiation, Layer) = match &mut self.phase {
            Phase::Negotiating(clear) => (&mut clear.negotiation, Layer::Security),
            Phase::Secured(upgrade) => match &mut upgrade.muxer {
                Muxer::Negotiating(negotiation) => (negotiation, Layer::Muxer),
                Muxer::AgreedEarly | Muxer::Agreed | Muxer::Quic(_) => return None,
            },
            _ => return None,
        };
        let is_refused = self.role == Role::Listener && negotiation.handle_eof() == Ok(Progress::Unsupported);
        is_refused.then_some(layer)
    }
}
