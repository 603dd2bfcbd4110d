//! The addresses and sockets that the scheduler of a node can handle.

use core::time::Duration;

use crate::{
    Multiaddr,
    multiaddr::{Transport, Transports},
};

/// How many sockets the event loop can serve at once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LoopSockets {
    /// The loop has neither declared it, nor shown a sign of several.
    Unknown,
    One,
    Several,
}

/// The scheduler's declarations about what it can dial.
#[derive(Debug)]
pub(crate) struct Capabilities {
    pub(super) filter: fn(&Multiaddr) -> bool,
    pub(crate) transports: Transports,
    pub(crate) dials_circuits: bool,
    /// Whether names are dialed as they are, because a proxy resolves them.
    pub(super) delegates_names: bool,
    /// The head start of a given address over its fallback on the other transport.
    pub(super) fallback_delay: Option<Duration>,
    pub(super) loop_sockets: LoopSockets,
}

impl Default for Capabilities {
    fn default() -> Self {
        Self {
            filter: |_| true,
            transports: Transports::default(),
            dials_circuits: false,
            delegates_names: false,
            fallback_delay: None,
            loop_sockets: LoopSockets::Several,
        }
    }
}

impl Capabilities {
    pub(crate) fn passes_filter(&self, addr: &Multiaddr) -> bool {
        (self.filter)(addr)
    }

    /// Whether an address that may come from a peer can be dialed. The filter alone would not do: by default it passes
    /// everything, and an event loop that was written for TCP expects nothing else.
    pub(crate) fn can_dial(&self, addr: &Multiaddr) -> bool {
        self.passes_filter(addr)
            && (self.transports.contains(Transport::Quic) || addr.transport() != Some(Transport::Quic))
    }
}
