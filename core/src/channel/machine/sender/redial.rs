//! Decides when a backlog dials its peer.

use core::time::Duration;

use crate::{
    Instant, PeerId,
    machine::{Io, Status},
};

/// First and longest pause between two dials.
const PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));

/// The dials since the peer last accepted a stream.
#[derive(Default)]
pub(super) struct Redial {
    pause: Duration,
    /// The end of the pause, while one is running.
    pub(super) next: Option<Instant>,
}

impl Redial {
    /// Asks the node for a dial if one is due. Returns whether a connection is to be expected.
    pub(super) fn poll(&mut self, io: &mut Io<'_>, peer: PeerId) -> bool {
        self.next.take_if(|next| *next <= io.now);
        match io.transport.status(&peer) {
            Status::Absent => {}
            Status::Restricted { is_final, .. } => return !is_final,
            Status::Connecting | Status::Established { .. } => return true,
        }
        if self.next.is_none() && io.transport.redial(io.now, peer) {
            self.pause = self.pause.saturating_mul(2).clamp(PAUSE.0, PAUSE.1);
            self.next = Some(io.now.saturating_add(self.pause));
        }
        self.next.is_some()
    }
}
