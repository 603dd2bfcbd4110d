//! Admission of transports by their address, and of peers once they are authenticated.

use alloc::{boxed::Box, vec::Vec};

use crate::{
    ConnectionId, Instant, Link, Multiaddr, PeerId, Role,
    connection::{DenyReason, codes},
    link::ConnectionMessage,
    multiaddr::Transport,
    node::{
        Endpoints, Event, LimitName, Node, Prefix,
        connections::entry::{Entry, Phase},
        leading_ip,
        peers::transition::DialState,
        report::stats,
    },
    websocket::Setup,
};

/// The slot given to an inbound connection for its handshake.
struct Slot {
    prefix: Option<Prefix>,
    /// Whether it exceeds the limits on connections and uses the reserve.
    is_reserved: bool,
    /// The pending connection to evict to make room.
    evicts: Option<ConnectionId>,
}

/// How an inbound connection has arrived.
pub(in crate::node) enum Entrance {
    /// With its framing, if its port serves a WebSocket.
    Socket(Option<Setup>),
    /// See [`Node::is_front_door`].
    Circuit { is_front_door: bool },
}

impl Node {
    /// Admits an accepted transport and returns the [`Link`] to create its connection with.
    ///
    /// # Errors
    /// Returns the reason for refusing the transport, which the caller must drop. The node keeps no state for it.
    pub fn handle_incoming(&mut self, now: Instant, endpoints: Endpoints) -> Result<Link, DenyReason> {
        self.handle_incoming_as(now, endpoints, |node| ConnectionId(node.new_id()))
    }

    /// Works like [`handle_incoming`](Self::handle_incoming), with an id that `choose_id` returns if it is admitted.
    pub(crate) fn handle_incoming_as(
        &mut self,
        now: Instant,
        endpoints: Endpoints,
        choose_id: impl FnOnce(&mut Self) -> ConnectionId,
    ) -> Result<Link, DenyReason> {
        self.advance(now);
        let websocket = self.accepted_websocket(&endpoints);
        let lacks_tcp = matches!(&websocket, Some(Setup::Accept { served, .. }) if !served.contains(Transport::Tcp));
        match if lacks_tcp { None } else { self.claim_accepted(&endpoints.remote) } {
            Some(peer) => self.punched((peer, Role::Dialer), endpoints, choose_id),
            None => self.accept_with(now, endpoints, Entrance::Socket(websocket), choose_id),
        }
    }

    /// Admits a transport on which this node has the listener's role.
    pub(in crate::node) fn accept_with(
        &mut self,
        now: Instant,
        endpoints: Endpoints,
        entrance: Entrance,
        choose_id: impl FnOnce(&mut Self) -> ConnectionId,
    ) -> Result<Link, DenyReason> {
        self.advance(now);
        let (websocket, is_front_door) = match entrance {
            Entrance::Socket(websocket) => (websocket, false),
            Entrance::Circuit { is_front_door } => (None, is_front_door),
        };
        let is_proxy = matches!(websocket, Some(Setup::Accept { is_proxy: true, .. }));
        let slot = match self.admit_transport(&endpoints.remote, is_proxy, is_front_door) {
            Ok(slot) => slot,
            Err(reason) => {
                self.tell(Event::Denied { peer: None, remote: endpoints.remote, reason });
                return Err(reason);
            }
        };
        if let Some(victim) = slot.evicts {
            self.evict_pending(victim);
        }
        let id = choose_id(self);
        let seed = self.seeds.child("accepted");
        let Slot { prefix, is_reserved, .. } = slot;
        self.add_connection(id, Entry { prefix, is_reserved, is_proxy, ..Entry::accepted(endpoints) });
        if is_reserved {
            self.free_reserve(id);
        }
        Ok(Link { websocket: websocket.map(Box::new), ..Link::listener(seed).of_node(id) })
    }

    /// Checks whether an inbound transport from `remote` can be admitted. The IP of a trusted proxy does not count,
    /// and that of a [front door](Self::is_front_door) only for bans.
    fn admit_transport(&mut self, remote: &Multiaddr, is_proxy: bool, is_front_door: bool) -> Result<Slot, DenyReason> {
        if self.stage.refuses_inbound() {
            return Err(DenyReason::ShuttingDown);
        }
        if !is_proxy && self.is_banned_addr(remote) {
            return Err(DenyReason::Banned);
        }
        let full = self.full();
        if full.is_some() {
            self.search_idle();
        }
        if let Some(name) = full.filter(|_| !self.has_reserve()) {
            self.limit_reached(name);
            return Err(DenyReason::Limit);
        }
        let mut evicts = None;
        if self.connections.pending().len() >= self.config.max_pending_inbound {
            self.limit_reached(LimitName::PendingInbound);
            evicts = Some(self.pending_to_evict(remote).ok_or(DenyReason::Limit)?);
        }
        let is_local = self.gate.is_local(remote);
        if is_front_door {
            self.gate.check_connect(self.now, remote, true)?;
        }
        let prefix = if is_proxy || is_front_door { None } else { self.admit_ip(remote, is_local)? };
        Ok(Slot { prefix, is_reserved: full.is_some(), evicts })
    }

    /// Applies the bans and limits of an IP, and returns the network under which its connection is now counted.
    pub(in crate::node) fn admit_ip(
        &mut self,
        remote: &Multiaddr,
        is_local: bool,
    ) -> Result<Option<Prefix>, DenyReason> {
        if self.is_banned_addr(remote) {
            return Err(DenyReason::Banned);
        }
        self.gate.check_connect(self.now, remote, is_local)?;
        match leading_ip(remote) {
            Some(ip) => self.gate.enter(ip, &self.config),
            None => Ok(None),
        }
    }

    /// Decides whether a peer that was just authenticated is admitted.
    pub(crate) fn secured(&mut self, id: ConnectionId, peer: PeerId) {
        let Some(entry) = self.connections.get(&id).filter(|entry| entry.phase == Phase::Upgrading) else { return };
        if let Some(expected) = entry.peer.filter(|expected| *expected != peer) {
            // The connection accepts only the expected peer. If it reports another one, it cannot be trusted.
            self.close_connection(id, codes::connection::PROTOCOL_ERROR);
            return self.settle_peer(expected);
        }
        // If the earlier connection fails before it opens, this one is needed after all.
        if self.earlier_dial(entry).is_some_and(|earlier| earlier.phase == Phase::Admitted)
            || self.hold_replacement(peer, id)
        {
            if let Some(entry) = self.connections.get_mut(&id) {
                entry.is_deferred = true;
            }
            return self.settle_peer(peer);
        }
        let verdict = self.admit_peer(id, peer);
        let Some(entry) = self.connections.get_mut(&id) else { return };
        entry.is_admitted = verdict.is_ok();
        let phase = if entry.is_admitted { Phase::Admitted } else { Phase::Leaving { since: None } };
        let was_expected = entry.peer.replace(peer).is_some();
        let remote = entry.endpoints.remote.clone();
        self.connections.set_phase(id, phase);
        self.connections.send(id, ConnectionMessage::Admission(verdict));
        self.send_policy(id);

        match verdict {
            Ok(()) if was_expected => {}
            Ok(()) => self.peer_entry(peer).connections.push(id),
            // A dial has found a peer that is already connected.
            Err(DenyReason::Duplicate) => {
                self.reports.counters.refused.count(DenyReason::Duplicate);
                if let Some(attempt) = self.connections.get_mut(&id).and_then(|entry| entry.attempt.take()) {
                    self.attempt_succeeded(peer, attempt);
                    self.start_queued_dials();
                }
            }
            Err(reason) => self.tell(Event::Denied { peer: Some(peer), remote, reason }),
        }
        self.settle_peer(peer);
    }

    fn admit_peer(&mut self, id: ConnectionId, peer: PeerId) -> Result<(), DenyReason> {
        let entry = self.connections.get(&id).ok_or(DenyReason::Limit)?;
        let role = entry.role;
        let is_reserved = entry.is_reserved;
        let is_addr_dial = role == Role::Dialer && entry.peer.is_none();
        let is_second_dial = self.earlier_dial(entry).is_some();
        if self.is_banned_addr(&entry.endpoints.remote) {
            return Err(DenyReason::Banned);
        }

        if role == Role::Listener {
            let scope = self.scope_of(id);
            let is_front_door =
                self.path(id).is_some_and(|path| path.circuit().is_some_and(|it| self.is_front_door(it)));
            self.gate.check_handshake(self.now, &entry.endpoints.remote, scope, is_front_door)?;
        }

        let known = self.peers.get(&peer);
        let others = known.map_or(0, |peer| {
            let is_admitted =
                |other: &&ConnectionId| self.connections.get(other).is_some_and(|entry| entry.is_admitted);
            peer.connections.iter().filter(is_admitted).count()
        });
        if self.stage.is_closing() {
            Err(DenyReason::ShuttingDown)
        } else if peer == self.local {
            Err(DenyReason::SelfDial)
        } else if self.is_banned_id(&peer) {
            Err(DenyReason::Banned)
        } else if known.is_some_and(|peer| peer.dial_state == DialState::Cooldown) {
            Err(DenyReason::Cooldown)
        } else if is_second_dial
            || (is_addr_dial
                && known.is_some_and(|peer| peer.connections.iter().any(|other| self.makes_needless(other, id))))
        {
            Err(DenyReason::Duplicate)
        } else if others >= self.config.max_per_peer || (role == Role::Listener && self.would_crowd_out(&peer)) {
            Err(DenyReason::Limit)
        } else if is_reserved && !self.make_room_for(&peer, role) {
            self.limit_reached(self.full().unwrap_or(LimitName::Connections));
            Err(DenyReason::Limit)
        } else {
            Ok(())
        }
    }

    /// For a connection dialed to a peer, returns another dialed one on the same kind of path that was admitted and
    /// stays.
    ///
    /// Only one of the two may open. Each end prefers the newest of them, but they can open in different orders.
    fn earlier_dial(&self, new: &Entry) -> Option<&Entry> {
        let peer = self.peers.get(&new.peer.filter(|_| new.role == Role::Dialer)?)?;
        let kind = |entry: &Entry| (entry.role, entry.is_relayed, entry.is_restricted);
        let mut others = peer.connections.iter().filter_map(|id| self.connections.get(id));
        others.find(|other| {
            let stays = !other.is_leaving() && !other.awaits_successor && other.silence().is_none();
            other.is_admitted && stays && kind(other) == kind(new)
        })
    }

    /// Decides again on the connections whose admission has waited for an [earlier dial](Self::earlier_dial).
    pub(crate) fn resume_deferred(&mut self, peer: PeerId) {
        if self.peers.get(&peer).and_then(|peer| peer.failover.as_ref()).is_some_and(|it| it.is_holding()) {
            return;
        }
        let ids = self.peers.get(&peer).into_iter().flat_map(|peer| &peer.connections).copied();
        let take = |id: &_| self.connections.get_mut(id).is_some_and(|entry| core::mem::take(&mut entry.is_deferred));
        let mut deferred: Vec<ConnectionId> = ids.filter(take).collect();
        while let Some(id) = deferred.iter().copied().min_by_key(|id| self.connections.get(id).map(|entry| entry.rank))
        {
            deferred.retain(|other| *other != id);
            self.secured(id, peer);
        }
    }

    /// Whether `other` stays, and has a path that is at least as good as that of `new`.
    fn makes_needless(&self, other: &ConnectionId, new: ConnectionId) -> bool {
        let is_staying = self.connections.get(other).is_some_and(|entry| entry.is_admitted && !entry.is_leaving());
        is_staying && (self.is_relayed(new) || !self.is_relayed(*other))
    }

    /// Closes an inbound connection that has not completed its handshake.
    pub(crate) fn evict_pending(&mut self, id: ConnectionId) {
        self.close_connection(id, codes::connection::RESOURCE_LIMIT);
        let Some(entry) = self.connections.get_mut(&id) else { return };
        entry.is_evicted = true;
        stats::increase(&mut self.reports.counters.pending_evicted);
        if let Some(peer) = entry.peer {
            self.settle_peer(peer);
        }
    }
}
