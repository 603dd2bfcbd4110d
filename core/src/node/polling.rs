//! The outputs of a node, and its deadlines.

use super::{Action, Event, Node, dial::race::Target, peers::transition::Input};
use crate::{Instant, PeerId, connection::SLEEP, room::GiveBack};

impl Node {
    /// Returns the next action for the driver.
    #[must_use]
    pub fn poll_action(&mut self) -> Option<Action> {
        if let Some(action) = self.actions.pop_front() {
            return Some(action);
        }
        if let Some((to, message)) = self.connections.poll_message() {
            return Some(Action::Send { to, message });
        }
        self.release_memory();
        None
    }

    /// Emits [`Event::HandshakeFailed`] from now on. Async nodes and hosts that are not bare call this.
    pub fn report_failed_handshakes(&mut self) {
        self.reports.includes_handshakes = true;
    }

    /// Returns the next event for the application.
    ///
    /// State changes come after all other events and are coalesced: each peer gets one event with its current state.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        if let Some(event) = self.reports.pop_event() {
            return Some(event);
        }
        let peer = self.reports.pop_changed()?;
        Some(Event::State { peer, state: self.state(&peer) })
    }

    /// Frees unused memory once no action is left. The queues of the application are freed in
    /// [`poll_event`](Self::poll_event).
    fn release_memory(&mut self) {
        self.actions.give_back_if_empty();
        self.connections.release_memory();
        self.dialer.release_memory();
        self.peers.release_memory();
    }

    /// Number of events that wait for [`poll_event`](Self::poll_event), without changes of state.
    pub(crate) fn queued_events(&self) -> usize {
        self.reports.queued_events()
    }

    /// Number of events that were dropped because [`MAX_EVENTS`](crate::node::MAX_EVENTS) were queued.
    pub fn lost_events(&self) -> u64 {
        self.reports.counters.lost_events
    }

    /// The earliest instant at which [`handle_timeout`](Self::handle_timeout) has something to do.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let peers = self.peers.timers().first().map(|(deadline, _)| *deadline);
        let addrs = self.next_addr_deadline().map(|(deadline, _)| deadline);
        peers
            .into_iter()
            .chain(addrs)
            .chain(self.bans.next_expiry())
            .chain(self.next_certificate_check())
            .chain(self.next_trim())
            .chain(self.idle_search.as_ref().map(|search| search.deadline()).filter(|at| *at != Instant::NEVER))
            .chain(self.dialer.next_turn(self.pace()))
            .chain(self.next_punch_deadline())
            .chain(self.next_confirmation())
            .chain(self.next_shutdown_notices())
            .min()
    }

    /// Processes everything that is due at `now`. Early, late and repeated calls are harmless.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.advance(now);
        self.start_queued_dials();
        self.expire_bans();
        self.check_certificate();
        self.expire_punches();
        self.forget_rates();
        while let Some((due, peer)) = self.peers.timers().first().copied().filter(|(deadline, _)| *deadline <= self.now)
        {
            self.expire(peer, due);
            // Everything due is done, so this removes the deadline.
            self.settle_peer(peer);
        }
        while let Some((_, id)) = self.next_addr_deadline().filter(|(deadline, _)| *deadline <= self.now) {
            self.expire_dial(Target::Addr(id));
        }
        self.trim();
        self.expire_idle_search();
        self.confirm_output();
        self.expire_shutdown_notices();
    }

    /// Drops rate-limit buckets that have refilled, if the node has no connections.
    pub(super) fn forget_rates(&mut self) {
        if self.connections.is_empty() {
            self.gate.forget_rates(self.now);
        }
    }

    /// Processes everything that is due for one peer, the first of it since `due`.
    fn expire(&mut self, id: PeerId, due: Instant) {
        let now = self.now;
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let has_waited = peer.until.take_if(|until| *until <= now).is_some();
        // The failures before a sleep have happened on another network.
        let has_slept = now.saturating_duration_since(due) >= SLEEP;
        peer.waits = if has_slept { 0 } else { peer.waits.saturating_add(has_waited.into()) };
        if has_waited {
            let _ = self.step(id, Input::TimerExpired);
        }

        self.expire_dial(Target::Peer(id));
        self.expire_settling(id);
        self.expire_suspect(id);
        self.expire_failover(id);
        self.expire_successor_search(id);
    }

    pub(crate) fn tell(&mut self, event: Event) {
        self.reports.push_event(event);
    }
}
