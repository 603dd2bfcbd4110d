//! What all forms do about output that its stream has not taken yet.

use crate::{
    PeerId, ProtocolId,
    machine::Transport,
    node::{Event, Undelivered, UndeliveredCause},
    stream_id::StreamId,
};

/// Keeps a connection from closing while output waits for one of its streams.
#[derive(Default)]
pub(crate) struct Hold(bool);

impl Hold {
    #[inline]
    pub(crate) fn set(&mut self, transport: &mut dyn Transport, stream: StreamId, is_held: bool) {
        if self.0 != is_held {
            transport.set_held(stream, is_held);
        }
        self.0 = is_held;
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0
    }
}

/// Tells the application of output that is given up. `messages` is 0 if their number is not known.
pub(crate) fn report_loss(
    transport: &mut dyn Transport,
    peer: Option<PeerId>,
    protocol: Option<&ProtocolId>,
    messages: usize,
    cause: UndeliveredCause,
) {
    let report = Undelivered::new(peer, protocol.cloned(), messages as u64, cause);
    // No warning, because any peer can cause this as often as it likes.
    crate::log!(DEBUG, "undelivered", report = report);
    transport.report(Event::Undelivered(report));
}
