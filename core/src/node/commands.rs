//! Commands that the application gives to a node.

use core::time::Duration;

use super::{
    Backoff, BookError, DialError, DialId, Intent, Node, PeerState, Provenance, Stage, Standing,
    book::AddrAdded,
    dial::race::Priority,
    peers::{
        record::Peer,
        transition::{DialState, Input, Presence, Refusal},
    },
};
use crate::{
    AddressError, ConnectionId, Instant, InvalidConfig, Multiaddr, PeerId, ProtocolSet, ToMultiaddr,
    link::ConnectionMessage, multiaddr::notation,
};

/// The longest backoff that a backlog waits out. By default that is the first, whose jitter spreads a server's clients.
const MAX_BACKLOG_WAIT: Duration = Duration::from_millis(1250);

/// Failures of each address after which a backlog's dials are [`Priority::Failing`]. A quick restart causes fewer.
///
/// Dials for kept peers and for calls are exempt.
const MAX_UNPACED_FAILURES: u32 = 4;

/// Why a peer's backoff could not be set. The state is unchanged.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SetBackoffError {
    /// The delays are invalid.
    #[error("invalid backoff: {0}")]
    Invalid(#[from] InvalidConfig),
    /// The peer is not in the book; add it first.
    #[error(transparent)]
    Book(#[from] BookError),
}

crate::error_hints!(SetBackoffError {
    Self::Book(error) => error.hint()?,
});

/// Why a peer is not kept. The state is unchanged.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeepError {
    /// The address is invalid, or has no peer ID.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The peer is banned, or the node is shutting down.
    #[error(transparent)]
    Dial(#[from] DialError),
    /// The address book has no room, or the node lacks the transport of the address.
    #[error(transparent)]
    Book(#[from] BookError),
}

crate::error_hints!(KeepError {
    Self::Address(error) => error.hint()?,
    Self::Dial(error) => error.hint()?,
    Self::Book(error) => error.hint()?,
});

crate::error_codes!(KeepError {
    Self::Address(error) => error.classify(),
    Self::Dial(error) => error.classify(),
    Self::Book(BookError::NoTransport { .. }) => ("invalid_address", false),
    Self::Book(_) => ("limit_reached", false),
});

impl Node {
    /// Dials the peer at `address` now, and again after each failure or loss. Returns its ID.
    ///
    /// The address ends in `/p2p/PEER_ID`. The peer is [persistent](Intent::Persistent) until
    /// [`disconnect`](Self::disconnect). Further calls add further addresses. With [relays](Self::set_relays) or a
    /// [finder](Self::add_finder), the ID alone is enough.
    ///
    /// The node's own address is skipped, so all nodes can share one list. The address of another carrier, such as
    /// `/unix/PATH` or `/onion3/NAME:PORT`, is passed to the event loop as it is, unless a [filter](Self::set_dialable)
    /// refuses it.
    ///
    /// # Errors
    /// See [`KeepError`]. The state is unchanged.
    pub fn keep(&mut self, now: Instant, address: impl ToMultiaddr) -> Result<PeerId, KeepError> {
        let parsed = address.to_multiaddr()?;
        if let Some(id) = parsed.peer_id().filter(|id| parsed.without_peer().is_none() && self.can_search(id)) {
            if id != self.local {
                self.add_peer(now, id, &[], Intent::Persistent)?;
            }
            return Ok(id);
        }

        let (id, addr) = address.to_peer()?;
        if notation::is_carrier(&addr) && (self.delegates_websocket() || !self.capabilities.passes_filter(&addr)) {
            return Err(notation::lacks_carrier(&addr).into());
        }
        self.advance(now);
        self.check_running()?;
        if id == self.local {
            return Ok(id);
        }
        self.check(id)?;
        if !self.capabilities.passes_filter(&addr) || !self.capabilities.transports.allows(&addr) {
            return Err(BookError::NoTransport { addr }.into());
        }

        let added = self.book.add_addr(id, &addr, Provenance::Manual, self.now);
        let is_new = self.noted(added)? != AddrAdded::Known;
        self.extend_dial(id, &addr, true);
        self.apply_intent(id, Intent::Persistent, is_new);
        Ok(id)
    }

    /// Adds a peer to the book, or addresses to a known one, and sets the intent for it.
    ///
    /// A persistent peer is dialed immediately, and again whenever its connection is lost. A new address cuts its
    /// backoff short, or joins the dial that is running.
    ///
    /// Until dials show which addresses work, they are tried in the order of `addrs`, after any that were added
    /// earlier. [`Event::AddrRefused`](super::Event::AddrRefused) reports each address that is not added, such as one
    /// that [cannot be dialed](Self::set_dialable).
    ///
    /// # Errors
    /// An address ends in the id of another peer, the peer is banned or this node itself, there is no room, or the
    /// node is shutting down. The state is unchanged.
    pub fn add_peer(&mut self, now: Instant, id: PeerId, addrs: &[Multiaddr], intent: Intent) -> Result<(), DialError> {
        self.advance(now);
        self.check_running()?;
        self.check(id)?;
        if let Some(other) = addrs.iter().filter_map(Multiaddr::peer_id).find(|named| *named != id) {
            return Err(DialError::OtherPeer { other });
        }
        let added = self.book.add_peer(id, self.now);
        self.noted(added).map_err(|_| DialError::Full)?;
        let has_new = self.add_listed(id, addrs);
        self.apply_intent(id, intent, has_new);
        Ok(())
    }

    /// Sets the intent for a peer in the book. `has_new` tells whether the peer has just gained an address.
    fn apply_intent(&mut self, id: PeerId, intent: Intent, has_new: bool) {
        let _ = self.book.set_intent(&id, intent);
        if intent != Intent::Dormant || self.peers.contains(&id) {
            self.peer_entry(id).intent = intent;
        }
        if intent == Intent::Persistent {
            self.book.end_dismissal(&id);
            self.set_priority(id, Priority::Normal);
            // In this order, a dial that fails at once is not followed immediately by another one.
            if has_new {
                let _ = self.step(id, Input::NewAddr);
            }
            let _ = self.step(id, Input::Keep);
            self.seek(id);
        }
        self.settle_peer(id);
        self.trim_again(id);
    }

    /// Adds one address for a peer, for example one learned from a third party.
    ///
    /// A peer that becomes known this way is dormant, unless the address is [`Manual`](Provenance::Manual). This stops
    /// peers from making the node dial others. An address that [cannot be dialed](Self::set_dialable) is dropped; if it
    /// is manual, [`Event::AddrRefused`](super::Event::AddrRefused) reports that.
    ///
    /// A manual or local address is tried at once if the peer is being dialed, or is persistent and in its backoff.
    ///
    /// # Errors
    /// See [`BookError`]. The state is unchanged.
    pub fn add_addr(
        &mut self,
        now: Instant,
        id: PeerId,
        addr: &Multiaddr,
        provenance: Provenance,
    ) -> Result<(), BookError> {
        self.advance(now);
        let is_known = self.book.contains(&id);
        let is_new = self.take_addr(id, addr, provenance)?;
        if !is_known && provenance != Provenance::Manual && self.book.contains(&id) {
            self.book.set_intent(&id, Intent::Dormant)?;
        }

        if matches!(provenance, Provenance::Manual | Provenance::Local) {
            self.extend_dial(id, addr, true);
            if is_new && self.book.intent(&id) == Some(Intent::Persistent) {
                let _ = self.step(id, Input::NewAddr);
                self.settle_peer(id);
            }
        }
        Ok(())
    }

    /// Sets whether a peer is protected from eviction from the book and from connection trimming.
    ///
    /// # Errors
    /// The peer is not in the book. The state is unchanged.
    pub fn protect(&mut self, now: Instant, id: PeerId, protected: bool) -> Result<(), BookError> {
        self.advance(now);
        self.book.set_protected(&id, protected)?;
        self.trim_again(id);
        Ok(())
    }

    /// Stores metadata of a peer under `key`. An empty `value` deletes the key.
    ///
    /// # Errors
    /// See [`BookError`]. The state is unchanged.
    pub fn set_metadata(&mut self, now: Instant, id: PeerId, key: &str, value: &[u8]) -> Result<(), BookError> {
        self.advance(now);
        let noted = self.book.set_metadata(&id, key, value);
        self.noted(noted)
    }

    /// Overrides the backoff for one peer; `None` restores [`Config::backoff`](super::Config::backoff).
    ///
    /// The override takes effect at the next failure and lasts while the peer is in the book. It is not part of a
    /// [`snapshot`](Self::snapshot).
    ///
    /// # Errors
    /// See [`SetBackoffError`]. The state is unchanged.
    pub fn set_backoff(&mut self, now: Instant, id: PeerId, backoff: Option<Backoff>) -> Result<(), SetBackoffError> {
        self.advance(now);
        backoff.map_or(Ok(()), |backoff| backoff.validate())?;
        Ok(self.book.set_backoff(&id, backoff)?)
    }

    /// Dials a peer now, or joins the dial in progress.
    ///
    /// Without a working address, the node asks its [relays](Self::set_relays) and [finders](Self::add_finder).
    ///
    /// # Errors
    /// See [`DialError`]. The state is unchanged.
    pub fn connect(&mut self, now: Instant, id: PeerId) -> Result<DialId, DialError> {
        self.advance(now);
        self.check_running()?;
        self.connect_with(id, Priority::Normal, true)
    }

    /// Works like [`connect`](Self::connect), but does not search. It also works in the first phase of a shutdown.
    pub(crate) fn connect_for_machine(&mut self, now: Instant, id: PeerId) -> Result<DialId, DialError> {
        self.advance(now);
        self.connect_with(id, Priority::Normal, false)
    }

    fn connect_with(&mut self, id: PeerId, priority: Priority, is_sought: bool) -> Result<DialId, DialError> {
        self.check(id)?;
        let is_dialing = self.peers.get(&id).is_some_and(|peer| peer.dial_state == DialState::Dialing);
        let is_present = self.presence(&id) == Presence::Present;
        // The dial of a failover cannot be joined, since it can end without an event.
        if is_dialing && is_present {
            return Err(DialError::AlreadyConnected);
        }
        let needs_dial = !is_dialing && !is_present;
        let can_search = is_sought && self.can_search(&id);
        if needs_dial && !can_search && self.book.dial_addrs(&id).all(|addr| self.is_banned_addr(addr)) {
            return Err(DialError::NoAddresses);
        }
        self.peer_entry(id).is_sought |= is_sought && needs_dial;
        self.set_priority(id, priority);
        let outcome = self.step(id, Input::Connect);
        if is_sought && is_dialing {
            self.seek(id);
        }
        self.settle_peer(id);
        match outcome {
            Ok(()) => {
                let dial = self.peers.get(&id).and_then(|peer| peer.dial.as_ref()).map(|dial| dial.id);
                dial.ok_or(DialError::NoAddresses)
            }
            Err(Refusal::AlreadyConnected) => Err(DialError::AlreadyConnected),
            Err(Refusal::Cooldown) => {
                let until = self.peers.get(&id).and_then(|peer| peer.until).unwrap_or(self.now);
                Err(DialError::Cooldown { left: until.saturating_duration_since(self.now) })
            }
        }
    }

    /// Dials a peer for a backlog, unless the application has disconnected it. A long backoff is cut short.
    ///
    /// The caller paces these dials. Returns whether a dial is running or scheduled.
    #[doc(hidden)]
    pub fn redial(&mut self, now: Instant, id: PeerId) -> bool {
        // When two nodes stop together, the slower one would wait for the other until its deadline.
        if self.stage.refuses_application() && self.book.has_shut_down(&id) {
            return false;
        }

        self.advance(now);
        let peer = self.peers.get(&id);
        let is_due_soon = peer.and_then(|peer| peer.until) <= Some(self.now.saturating_add(MAX_BACKLOG_WAIT));
        let priority = self.backlog_priority(&id);
        let is_findable = self.can_search(&id) && !self.book.is_dismissed(&id);
        match peer.map_or(DialState::Idle, |peer| peer.dial_state) {
            DialState::Idle if !self.book.is_redialable(&id) && !is_findable => false,
            DialState::Cooldown => false,
            DialState::Dialing => true,
            // The loop's only socket is in use. The caller asks again after a pause.
            _ if !self.is_idle() && !self.can_add_socket(&id) => true,
            // A search can fail at once, as at a banned relay. Its events would wake the caller, unless that pauses.
            DialState::Idle => match self.connect_with(id, priority, true) {
                Ok(_) => true,
                Err(error) => is_findable && error == DialError::NoAddresses,
            },
            DialState::Waiting if is_due_soon => true,
            DialState::Waiting => {
                self.excuse_early_dial(id);
                let _ = self.connect_with(id, priority, true);
                true
            }
        }
    }

    fn backlog_priority(&self, id: &PeerId) -> Priority {
        if self.is_kept(id) {
            Priority::Normal
        } else if self.book.failures(id) < MAX_UNPACED_FAILURES {
            Priority::Background
        } else {
            Priority::Failing
        }
    }

    /// Dials a peer for a call that waits, even during a backoff. The caller paces these dials.
    ///
    /// With `is_explicit`, the application has asked for the dial. Otherwise there is none for a peer that it has
    /// disconnected, or while the only socket of its loop is in use. A dial in progress leaves the background.
    ///
    /// # Errors
    /// See [`DialError`]. No dial has begun.
    #[doc(hidden)]
    pub fn dial_for_call(&mut self, now: Instant, id: PeerId, is_explicit: bool) -> Result<(), DialError> {
        self.advance(now);
        self.check(id)?;
        if is_explicit {
            self.book.end_dismissal(&id);
        } else if self.state(&id) == PeerState::Connecting {
            self.set_priority(id, Priority::Normal);
            self.seek(id);
            return Ok(());
        } else if self.book.is_dismissed(&id) || !(self.is_idle() || self.can_add_socket(&id)) {
            return Ok(());
        }

        self.excuse_early_dial(id);
        self.connect(now, id).map(drop)
    }

    /// Dials that cut a backoff short would use up the attempts of a transient peer within seconds.
    fn excuse_early_dial(&mut self, id: PeerId) {
        if let Some(peer) = self.peers.get_mut(&id)
            && (peer.intent, peer.dial_state) == (Intent::Transient, DialState::Waiting)
        {
            peer.failures = peer.failures.saturating_sub(1);
        }
    }

    /// Returns what decides whether calls wait for a peer that is away.
    #[doc(hidden)]
    pub fn standing(&self, id: &PeerId) -> Standing {
        let is_dialed = self.peers.get(id).is_some_and(|peer| peer.dial_state == DialState::Dialing);
        let salt = u64::from_le_bytes(self.local.as_bytes().last_chunk().copied().unwrap_or_default());
        let standing = if self.book.contains(id) {
            self.book.standing(id)
        } else if self.connection_to(id).is_some() {
            Standing { has_connected: true, ..Standing::default() }
        } else {
            self.departed.standing(id)
        };
        let may_be_arriving = !self.connections.pending().is_empty();
        Standing { is_dialed, may_be_arriving, salt, punch_until: self.punch_until(id), ..standing }
    }

    /// Notes that a call has waited for a peer in vain. That holds until the peer next connects.
    #[doc(hidden)]
    pub fn stop_waiting_for(&mut self, id: &PeerId) {
        self.book.give_up(id);
        self.departed.give_up(id);
    }

    /// Aborts dialing a peer.
    ///
    /// Its connections and its intent stay. A persistent peer is dialed again when its connection is next lost, or
    /// when it is [added](Self::add_peer) or [dialed](Self::connect) again. During a cooldown, this cancels the dial
    /// that would follow it.
    pub fn cancel_reconnect(&mut self, now: Instant, id: PeerId) {
        self.book.set_redialable(&id, false);
        self.command(now, id, Input::Cancel);
    }

    /// Closes the connections to a peer gracefully and makes it dormant, so that it is not redialed.
    pub fn disconnect(&mut self, now: Instant, id: PeerId) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.intent = Intent::Dormant;
        }
        let _ = self.book.set_intent(&id, Intent::Dormant);
        self.book.set_redialable(&id, false);
        self.command(now, id, Input::Disconnect);
    }

    /// Closes the connections to a peer gracefully and dials it again, if it has an address. Its intent stays.
    pub(crate) fn reconnect(&mut self, now: Instant, id: PeerId) {
        self.command(now, id, Input::Disconnect);
        let _ = self.connect(now, id);
    }

    /// Closes the connections to a peer that the application has not asked to stay connected to.
    pub(crate) fn close_unless_kept(&mut self, now: Instant, id: PeerId) {
        let is_dormant = self.book.intent(&id).is_none_or(|intent| intent == Intent::Dormant);
        if is_dormant && !self.is_pinned(&id) && !self.book.is_protected(&id) {
            self.command(now, id, Input::Disconnect);
        }
    }

    /// Closes the connections to a peer and removes it from the book.
    pub fn remove_peer(&mut self, now: Instant, id: PeerId) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.intent = Intent::Dormant;
        }
        self.book.remove(&id);
        self.command(now, id, Input::Expel);
    }

    /// Refuses inbound connections and the application's dials, while machines deliver their last messages.
    pub(crate) fn prepare_shutdown(&mut self) {
        self.stage = self.stage.max(Stage::Delivering);
    }

    /// Shuts the node down: aborts every dial, drains every connection and refuses new ones. The shutdown is complete
    /// once [`is_idle`](Self::is_idle) returns true.
    pub fn shutdown(&mut self, now: Instant) {
        self.advance(now);
        self.stage = Stage::Closing;
        self.dialer.clear_queue();
        self.idle_search = None;
        for id in self.addr_dial_ids() {
            self.end_addr_dial(id);
        }

        let peers: alloc::vec::Vec<PeerId> = self.peers.keys().copied().collect();
        for id in peers {
            if let Some(peer) = self.peers.get_mut(&id) {
                peer.intent = Intent::Dormant;
            }
            self.command(now, id, Input::Expel);
        }

        let arriving: alloc::vec::Vec<_> = self.connections.keys().copied().collect();
        for id in arriving {
            self.close_connection(id, crate::connection::codes::connection::SHUTDOWN);
        }
    }

    /// Sets the protocols that inbound streams can negotiate, on all connections from now on.
    pub fn serve(&mut self, now: Instant, protocols: &ProtocolSet) {
        self.advance(now);
        self.served = Some(protocols.clone());
        let connections: alloc::vec::Vec<_> = self.connections.keys().copied().collect();
        for id in connections {
            self.send_policy(id);
        }
    }

    /// Sends a connection the protocols that it can serve, and the number of its circuits.
    pub(super) fn send_policy(&mut self, id: ConnectionId) {
        let circuits = self.max_circuits(id);
        let is_shutting_down = self.is_shutdown_notice_due(id);
        if self.served.is_some() || circuits > 0 || is_shutting_down {
            let served = self.served.clone();
            self.connections.send(id, ConnectionMessage::Policy { served, circuits, is_shutting_down });
        }
    }

    /// Dials a persistent peer again, after a restart or once its ban has ended.
    pub(super) fn resume(&mut self, id: PeerId) {
        if self.book.intent(&id) == Some(Intent::Persistent) && self.check(id).is_ok() {
            self.peer_entry(id).intent = Intent::Persistent;
            let _ = self.step(id, Input::Keep);
            self.settle_peer(id);
        }
    }

    /// Whether the node has no connections and no dial attempts in progress.
    pub fn is_idle(&self) -> bool {
        self.connections.is_empty() && self.dialer.attempts().is_empty()
    }

    fn command(&mut self, now: Instant, id: PeerId, input: Input) {
        self.advance(now);
        let _ = self.step(id, input);
        self.settle_peer(id);
    }

    fn check_running(&self) -> Result<(), DialError> {
        if self.stage.refuses_application() { Err(DialError::ShuttingDown) } else { Ok(()) }
    }

    fn check(&self, id: PeerId) -> Result<(), DialError> {
        if self.stage.is_closing() {
            Err(DialError::ShuttingDown)
        } else if id == self.local {
            Err(DialError::SelfDial)
        } else if self.is_banned_id(&id) {
            Err(DialError::Banned)
        } else {
            Ok(())
        }
    }

    /// Returns the state of the peer. While it exists, the book cannot evict the peer.
    pub(super) fn peer_entry(&mut self, id: PeerId) -> &mut Peer {
        self.peers.get_or_insert_with(id, || {
            self.book.pin(id);
            Peer::new(self.book.intent(&id).unwrap_or(Intent::Dormant))
        })
    }
}
