//! Recovers from a sleep of the machine, in which peers have given up their connections and networks have changed.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    ConnectionId, Instant,
    link::Query,
    node::{Event, Node},
};

impl Node {
    /// Handles the end of a sleep of the machine, in which the clock of `now` has stood still.
    ///
    /// All backoffs end, and each connection is pinged. Calls wait until their connection has answered or is replaced,
    /// which takes about 2 s. A needless call costs one ping.
    ///
    /// Call it when the calendar has advanced 10 s more than `now`. If `now` includes the sleep, the node notices it.
    #[doc(alias("suspend", "resume"))]
    pub fn handle_wake(&mut self, now: Instant) {
        self.advance(now);
        self.tell(Event::Woke);

        let open = self.connections.iter().filter(|(_, entry)| entry.counts_as_open());
        let open: Vec<ConnectionId> = open.map(|(id, _)| *id).collect();
        for id in open {
            self.ask(id, Query::Wake, Duration::ZERO);
        }

        // The network may not be back yet, so the dials that are running count too.
        for (_, peer) in self.peers.iter_mut() {
            peer.waits = 0;
        }
        self.end_backoffs();
    }
}
