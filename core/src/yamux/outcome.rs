//! How the output of a stream ends. Yamux and QUIC only supply the facts.

use alloc::vec::Vec;
use core::mem;

use super::StreamId;
use crate::{
    ProtocolId,
    collections::RareList,
    connection::codes,
    node::{UndeliveredCause, Unreturned},
};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    /// The peer's node has all of it.
    Confirmed,
    /// Some of it may not have arrived.
    Lost(UndeliveredCause),
    /// Its writer has given it up, or the peer that has asked for it.
    Cancelled,
}

impl Outcome {
    /// The outcome of output that the peer's reset has cut off.
    ///
    /// A caller that drops its stream has lost nothing that it wanted.
    pub(crate) fn of_reset(code: u32, is_inbound: bool) -> Self {
        let is_dropped = codes::stream::visible(code) == codes::stream::NO_ERROR;
        if is_inbound && is_dropped { Self::Cancelled } else { Self::Lost(UndeliveredCause::Broken) }
    }
}

/// The state of a stream's output. The stream's entry has it, and from the release on its session.
#[derive(Clone, Default, Debug)]
pub(crate) struct OutputState {
    /// The agreed protocol, or the first one that was proposed.
    pub(crate) protocol: Option<ProtocolId>,
    outcome: Option<Outcome>,
    /// For released gossip, the bytes of control messages after the application's last message.
    pub(crate) gossip_tail: Option<u16>,
    /// Whether the application has opened the stream.
    pub(crate) is_own: bool,
    /// Whether the peer has opened the stream. Set at the release.
    pub(crate) is_response: bool,
}

/// Output that may not have arrived.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Loss {
    pub(crate) protocol: Option<ProtocolId>,
    pub(crate) cause: UndeliveredCause,
    /// Counts the streams among them that the application has opened, and whose error it has not got.
    pub(crate) unreturned: Unreturned,
}

impl Loss {
    pub(crate) fn new(protocol: Option<ProtocolId>, cause: UndeliveredCause) -> Self {
        Self { protocol, cause, unreturned: Unreturned::default() }
    }
}

impl OutputState {
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        self.outcome
    }

    /// Whether the output is lost or cancelled, so that nothing more can be learned about it.
    #[inline]
    pub(crate) fn is_given_up(&self) -> bool {
        matches!(self.outcome, Some(Outcome::Lost(_) | Outcome::Cancelled))
    }

    /// Ends the output, unless it has ended. Returns the cause of a loss if it is new.
    ///
    /// Confirmed data has arrived, but the peer's application can still drop it.
    pub(crate) fn end(&mut self, outcome: Outcome) -> Option<UndeliveredCause> {
        let outcome = match (self.outcome, outcome) {
            (None, outcome) => outcome,
            (Some(Outcome::Confirmed), Outcome::Lost(_)) => Outcome::Lost(UndeliveredCause::Unread),
            (Some(_), _) => return None,
        };
        self.outcome = Some(outcome);

        let Outcome::Lost(cause) = outcome else { return None };
        Some(cause)
    }

    /// Moves the state out, and leaves one that can cause no further report.
    pub(crate) fn take(&mut self) -> Self {
        mem::replace(self, Self { outcome: Some(Outcome::Cancelled), ..Self::default() })
    }
}

/// Tracked output that a session has dropped.
#[derive(Debug)]
pub(crate) struct Dropped {
    pub(crate) id: StreamId,
    /// Counts only if the stream was released.
    pub(crate) state: OutputState,
    pub(crate) outcome: Outcome,
    /// Whether its owner sends it again on the peer's next connection.
    pub(crate) is_resumed: bool,
}

/// What a session has dropped since its connection last looked, which it does after each input and timeout.
#[derive(Default, Debug)]
pub(crate) struct DroppedOutputs(RareList<Dropped>);

impl DroppedOutputs {
    pub(crate) fn push(&mut self, id: StreamId, state: &mut OutputState, outcome: Outcome) {
        self.0.push(Dropped { id, state: state.take(), outcome, is_resumed: false });
    }

    /// Adds released gossip if the `code` of the peer's reset shows that a message of the application was not taken.
    pub(crate) fn check_gossip(&mut self, id: StreamId, state: &mut OutputState, code: u32, bytes_sent: u64) {
        let Some(tail) = state.gossip_tail else { return };
        if code == codes::stream::SUPPLANTED || codes::stream::missing(code, bytes_sent) > Some(tail.into()) {
            let outcome = Outcome::Lost(UndeliveredCause::Broken);
            self.0.push(Dropped { id, state: state.take(), outcome, is_resumed: true });
        }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn take(&mut self) -> Vec<Dropped> {
        self.0.take()
    }
}
