//! The part of the application handshake that stream negotiations read and change.

use crate::{Role, connection::RefuseReason, yamux::StreamId};

/// The stage of the application handshake.
///
/// | stage | left for | when |
/// |---|---|---|
/// | `Pending` | `Ready` | Finalize was sent and received |
/// | | `Over` | the stream was refused, broke a rule or ended; a Reject was received, or ours was sent |
/// | | `Over` | the dialer has opened a stream of another protocol instead |
/// | `Ready` | `Over` | the peer's Reject arrives late: it has crossed with our Finalize |
///
/// The deadline and `close` end it from outside, by draining the connection. In a protocol of the application there is
/// no stream here and only the verdict of this end counts: `Pending` is left for `Ready` when it finalizes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(in crate::connection) enum Stage {
    #[default]
    Pending,
    Ready,
    Over,
}

/// The stage of the application handshake and the state of its stream.
#[derive(Debug, Default)]
pub(in crate::connection) struct HandshakeProgress {
    pub(in crate::connection) stage: Stage,
    /// The stream of the messages, from when it was opened or accepted until it has ended.
    pub(in crate::connection) stream: Option<StreamId>,
    /// Whether the stream was opened or accepted. There can be only one.
    pub(in crate::connection) begun: bool,
    /// Why the stream was lost, if that was before its protocol was agreed.
    pub(in crate::connection) refused: Option<RefuseReason>,
}

impl HandshakeProgress {
    /// Takes over an inbound stream on which the handshake protocol was agreed. Returns false if the stream is not
    /// allowed: only the dialer of the connection opens it, and only once.
    pub(super) fn take_stream(&mut self, role: Role, id: StreamId) -> bool {
        let expected = role == Role::Listener && !self.begun && self.stage == Stage::Pending;
        if expected {
            self.stream = Some(id);
            self.begun = true;
        }
        expected
    }

    /// Records that no protocol was agreed on the stream that this end opened.
    pub(super) fn stream_refused(&mut self, reason: RefuseReason) {
        self.stream = None;
        self.refused = Some(reason);
    }
}
