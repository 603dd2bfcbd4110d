//! What a closing machine waits for, beside the messages in its queues.

use core::time::Duration;

use super::{Lanes, parked::PARKING_TIMEOUT};
use crate::{
    Instant,
    machine::{
        Machine,
        carrier::{delivery::report_loss, form::Context, lane::Lane},
    },
    node::UndeliveredCause,
    time::earlier,
};

/// How long a new peer has to ask for the messages of a closing machine that have no recipient, as by subscribing. Stops
/// silent peers and hopeless dials from delaying the end.
const GREETING_TIMEOUT: Duration = Duration::from_secs(2);
/// How long after the agreement on a stream a peer that has parked it has reset it. The rest is for a line that slows down.
const RESET_TIMEOUT: Duration = PARKING_TIMEOUT.saturating_add(Duration::from_secs(2));

/// Until when the peer can still tell that it does not read the lane's messages. `None` if it does read them.
pub(super) fn doubt_until<E>(cx: &mut Context<'_, E>, lane: &Lane) -> Option<Instant> {
    let since = lane.outbound_in_doubt()?.since?;
    // A peer may just be a plain reader, so only a shutdown waits for it.
    let is_awaited = cx.transport.has_shutdown_begun();
    Some(since.saturating_add(RESET_TIMEOUT)).filter(|until| is_awaited && cx.now < *until)
}

impl Lanes {
    /// When the first of the waits ends.
    pub(super) fn waits_until(&self) -> Option<Instant> {
        earlier(self.greeting_until, self.doubt_until)
    }

    /// Lets the messages without a recipient wait for the peers that are new or connecting.
    pub(super) fn await_recipients<M: Machine>(
        &mut self,
        cx: &mut Context<'_, M::Event>,
        machine: &M,
        closed_at: Instant,
    ) {
        self.greeting_until = None;
        if self.has_given_up || machine.backlog(None) == 0 {
            return;
        }
        let candidates = self.lanes.iter().flatten().filter(|lane| lane.outbound.is_some());
        let newest = candidates.map(|lane| lane.created).chain(cx.shared.expects_peer.then_some(cx.now)).max();
        let until = newest.map(|newest| newest.min(closed_at).saturating_add(GREETING_TIMEOUT));
        self.greeting_until = until.filter(|until| cx.now < *until);
        if self.greeting_until.is_none() {
            self.give_up_recipients(cx, machine);
        }
    }

    pub(super) fn give_up_recipients<M: Machine>(&mut self, cx: &mut Context<'_, M::Event>, machine: &M) {
        if let (false, count @ 1..) = (self.has_given_up, machine.backlog(None)) {
            self.has_given_up = true;
            report_loss(cx.transport, None, machine.protocols().first(), count, UndeliveredCause::NoSubscriber);
        }
    }

    /// Waits for streams that the peer may have parked. A close would confirm their messages, which nobody reads.
    pub(super) fn await_resets<E>(&mut self, cx: &mut Context<'_, E>) {
        self.doubt_until = self.lanes.iter().flatten().filter_map(|lane| doubt_until(cx, lane)).max();
    }
}
