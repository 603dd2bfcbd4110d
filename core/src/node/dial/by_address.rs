//! Dials of an address instead of a peer. They share attempts, slots and the queue with [all others](crate::node::dial::dialing).

use alloc::vec::Vec;

use super::{
    addr_dial::AddrDial,
    order::circuits_last,
    race::{Dial, Target},
};
use crate::{
    Instant, Multiaddr, PeerId,
    connection::DenyReason,
    node::{AttemptId, DialFailure, DialId, Dialed, Event, Node, Provenance, Scope, report::stats},
};

/// Maximum number of running [`Node::dial_addr`] dials. Stops a flood of discovered addresses from filling memory.
pub const MAX_ADDR_DIALS: usize = 128;

impl Node {
    /// Dials an address once, whichever peer is there. Exactly one [`Event::AddrDialed`] follows.
    ///
    /// Every IP of a name is tried, because each can be another peer. If `addr` ends in a peer id, only that peer is
    /// accepted, and no further IP is tried once it is reached. Without one, an impostor cannot be recognised. IPs of a
    /// narrower scope than `scope` are not dialed; [`Scope::Machine`] allows all. Equal calls share one dial.
    ///
    /// For a [pinned](Self::pin) peer, such as a relay, its other known addresses follow `addr`.
    ///
    /// Limits, bans and the allow-list apply as for [`connect`](Self::connect). A peer that is reached enters the book
    /// with its IP, dormant if it is new. If it is already connected, the handshake stops once the peer has proved its
    /// identity, which confirms the address and leaves the existing connection alone.
    ///
    /// # Errors
    /// The address cannot be dialed or names a banned peer or this node, [`MAX_ADDR_DIALS`] are running, or the node is
    /// shutting down. The state is unchanged, and no event follows.
    pub fn dial_addr(&mut self, now: Instant, addr: &Multiaddr, scope: Scope) -> Result<DialId, DialFailure> {
        self.advance(now);
        if self.stage.refuses_application() {
            return Err(DialFailure::Denied(DenyReason::ShuttingDown));
        }
        let id = self.dial_addr_for_machine(now, addr, scope)?;
        if let Some(running) = self.dialer.addr_dial(id) {
            running.is_sought = true;
        }
        Ok(id)
    }

    /// Whether the application has asked for a running dial.
    pub(in crate::node) fn is_sought(&mut self, target: Target) -> bool {
        match target {
            Target::Peer(peer) => self.peers.get(&peer).is_some_and(|peer| peer.is_sought),
            Target::Addr(id) => self.dialer.addr_dial(id).is_some_and(|running| running.is_sought),
        }
    }

    /// Works like [`dial_addr`](Self::dial_addr), and also in the first phase of a shutdown: a backlog may need a relay.
    #[doc(hidden)]
    pub fn dial_addr_for_machine(
        &mut self,
        now: Instant,
        addr: &Multiaddr,
        scope: Scope,
    ) -> Result<DialId, DialFailure> {
        self.advance(now);
        let bare =
            addr.without_peer().filter(|bare| self.capabilities.can_dial(bare)).ok_or(DialFailure::Unsupported)?;
        if let Some(running) = self.dialer.addr_dials().find(|running| running.addr == *addr && running.scope == scope)
        {
            return Ok(running.dial.id);
        }
        let denied = match addr.peer_id() {
            _ if self.stage.is_closing() => Some(DenyReason::ShuttingDown),
            Some(peer) if peer == self.local => Some(DenyReason::SelfDial),
            Some(peer) if self.is_banned_id(&peer) => Some(DenyReason::Banned),
            _ => (self.dialer.addr_dials().count() >= MAX_ADDR_DIALS).then_some(DenyReason::Limit),
        };
        if let Some(reason) = denied {
            return Err(DialFailure::Denied(reason));
        }
        stats::increase(&mut self.reports.counters.dials_begun);
        let id = DialId(self.new_id());
        let mut addrs = Vec::from([bare.clone()]);
        if let Some(relay) = addr.peer_id().filter(|peer| self.is_pinned(peer) && !bare.is_circuit()) {
            let mut known = self.book.dial_addrs(&relay).filter(|known| **known != bare && !known.is_circuit());
            addrs.extend(circuits_last(&mut known, self.config.max_dials_per_peer.saturating_sub(1)));
        }

        let mut dial = Dial::new(id, self.now, addrs);
        dial.span = crate::span!("dial", "client", addr = addr);
        if scope == Scope::Machine
            && let Some(fallback) = self.fallback_for(&bare)
        {
            dial.add_fallback(fallback);
        }

        let new = AddrDial { addr: addr.clone(), scope, dial, queued: None, is_sought: false, reached: Vec::new() };
        self.dialer.add_addr_dial(new);
        self.advance_dial(Target::Addr(id));
        Ok(id)
    }

    /// Ends an attempt at whose address `peer` has proved its identity.
    pub(in crate::node) fn addr_reached(&mut self, id: DialId, attempt: AttemptId, peer: PeerId) {
        let now = self.now;
        let Some(running) = self.dialer.addr_dial(id) else { return };
        let Some(ended) = running.dial.end(attempt, now) else { return };
        if !running.reached.contains(&peer) {
            running.reached.push(peer);
        }
        let is_done =
            running.addr.peer_id().is_some() || ended.candidate.is_fallback || running.dial.has_only_fallbacks();
        // The book is dialed without a scope, so a stranger could later point its relay's name at a private address.
        let is_trusted = running.scope == Scope::Machine;
        // Not the name, which can lead to another peer next time. But a proxy chooses its backend by the name.
        let keeps_name = is_trusted && ended.candidate.origin.transport().is_some_and(|it| it.is_websocket());
        let addr = if keeps_name { &ended.candidate.origin } else { &ended.candidate.addr };
        if is_trusted || addr.relay_addr().is_none_or(|relay| Scope::of(&relay).is_some()) {
            // A full book is harmless here.
            let _ = self.add_addr(now, peer, addr, Provenance::Identify);
        }
        self.book.dial_succeeded(&peer, addr, now);
        if is_done { self.end_addr_dial(id) } else { self.advance_dial(Target::Addr(id)) }
    }

    /// Reports a dial's outcome. Handshakes in progress continue.
    pub(in crate::node) fn end_addr_dial(&mut self, id: DialId) {
        self.leave_queue(Target::Addr(id));
        let Some(ended) = self.dialer.remove_addr_dial(id) else { return };
        self.end_attempts(&ended.dial);
        let outcome = Dialed { addr: ended.addr, reached: ended.reached, failed: ended.dial.into_failed() };
        self.tell(Event::AddrDialed { dial: id, outcome });
    }

    pub(in crate::node) fn addr_dial_ids(&self) -> Vec<DialId> {
        self.dialer.addr_dials().map(|running| running.dial.id).collect()
    }

    /// The earliest deadline, and the dial that has it.
    pub(in crate::node) fn next_addr_deadline(&self) -> Option<(Instant, DialId)> {
        let deadline = |AddrDial { dial, queued, .. }: &AddrDial| {
            let has_room = queued.is_none() && dial.attempts().len() < self.config.max_dials_per_peer;
            Some((dial.poll_timeout(has_room).filter(|at| *at != Instant::NEVER)?, dial.id))
        };
        self.dialer.addr_dials().filter_map(deadline).min()
    }
}
