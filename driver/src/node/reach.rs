//! Requests to a node about its peers.

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{
    Multiaddr, PeerId, ToMultiaddr,
    node::{
        Backoff, Ban, BanSubject, DialError, DialId, Dialed, Event, EventKind, Intent, KeepError, Misbehaviour,
        PeerState, Provenance, Scope,
    },
};

use super::shared::Closing;
use super::{
    EventFilter, Node,
    error::{BanError, PeerError, ReachError, ShutDown},
    shared::{NodeShared, State},
};
use crate::connection::Connection;

/// # Connecting, disconnecting and banning
impl Node {
    /// Dials the peer at `address` now, and again after each failure or loss. Returns its ID without waiting.
    ///
    /// The address ends in `/p2p/PEER_ID`. The peer is [persistent](Intent::Persistent) until
    /// [`disconnect`](Self::disconnect). Further calls add further addresses. [`connect`](Self::connect) waits for the
    /// connection. On a node with [relays](super::NodeBuilder::relays) or a DHT, the peer's ID alone is enough.
    ///
    /// The node's own address is skipped, so all nodes can share one list.
    ///
    /// # Errors
    /// See [`KeepError`]. Nothing changes.
    pub fn keep(&self, address: impl ToMultiaddr) -> Result<PeerId, KeepError> {
        // The conversion can be the application's code, which must not run under the lock.
        let parsed = address.to_multiaddr()?;
        if parsed.without_peer().is_some() {
            self.peer_at(&address)?;
        }
        self.command_core(|core, now| core.keep(now, parsed)).unwrap_or(Err(DialError::ShuttingDown.into()))
    }

    /// Adds a peer or further addresses to the address book, and sets the intent.
    ///
    /// A persistent peer is dialed at once and whenever its connection is lost, until [`disconnect`](Self::disconnect)
    /// or [`remove_peer`](Self::remove_peer) is called.
    ///
    /// `addrs` can be the peer's complete list, as printed by `ipfs id`. The node tries those that it can dial, TCP to
    /// an IP address or a name, in the given order until one has worked; those through a relay come last. It reports
    /// each of the others in an [`Event::AddrRefused`].
    ///
    /// # Errors
    /// An address ends in the ID of another peer, the book is full, the peer is banned or is this node itself, or the
    /// node was shut down. Nothing changes.
    pub fn add_peer(&self, peer: PeerId, addrs: &[Multiaddr], intent: Intent) -> Result<(), DialError> {
        let added = self.shared.try_update_and_wake(|state, now| state.core.add_peer(now, peer, addrs, intent));
        added.unwrap_or(Err(DialError::ShuttingDown))
    }

    /// Adds an address of a peer that was learned from another source.
    ///
    /// One that this node cannot dial is left out, as by [`add_peer`](Self::add_peer).
    ///
    /// # Errors
    /// See [`PeerError`]. Nothing changes.
    #[doc(alias = "add_peer_address")]
    pub fn add_addr(&self, peer: PeerId, addr: &Multiaddr, provenance: Provenance) -> Result<(), PeerError> {
        Ok(self.shared.try_update_and_wake(|state, now| state.core.add_addr(now, peer, addr, provenance))??)
    }

    /// Protects a peer, or stops protecting it.
    ///
    /// A protected peer stays in the address book, and its connections stay open when others are closed for the
    /// watermark.
    ///
    /// # Errors
    /// See [`PeerError`]. Nothing changes.
    pub fn protect(&self, peer: PeerId, protected: bool) -> Result<(), PeerError> {
        Ok(self.shared.try_update_and_wake(|state, now| state.core.protect(now, peer, protected))??)
    }

    /// Stores metadata about a peer; an empty `value` removes it.
    ///
    /// # Errors
    /// See [`PeerError`]. Nothing changes.
    pub fn set_metadata(&self, peer: PeerId, key: &str, value: &[u8]) -> Result<(), PeerError> {
        Ok(self.shared.try_update_and_wake(|state, now| state.core.set_metadata(now, peer, key, value))??)
    }

    /// Returns the metadata of a peer stored under `key`.
    pub fn metadata(&self, peer: &PeerId, key: &str) -> Option<Vec<u8>> {
        self.shared.with_lock(|state| state.core.book().metadata(peer, key).map(<[u8]>::to_vec))
    }

    /// Sets the delays between attempts to reach a peer; `None` restores those of the configuration.
    ///
    /// They are not stored.
    ///
    /// # Errors
    /// See [`PeerError`]. Nothing changes.
    pub fn set_backoff(&self, peer: PeerId, backoff: Option<Backoff>) -> Result<(), PeerError> {
        Ok(self.shared.try_update_and_wake(|state, now| state.core.set_backoff(now, peer, backoff))??)
    }

    /// Connects to a peer and waits until it is [established](PeerState::Established).
    ///
    /// Without a working address, the node asks its [relays](super::NodeBuilder::relays) and a DHT that it has joined.
    /// Through a limited relay, the peer is established when hole punching has made a direct connection.
    ///
    /// Returns an existing connection, and joins a dial that is already running. Dropping the future does not stop the
    /// dial: [`disconnect`](Self::disconnect) does.
    ///
    /// # Errors
    /// See [`ReachError`].
    #[doc(alias = "dial")]
    pub async fn connect(&self, peer: PeerId) -> Result<Connection, ReachError> {
        let mut waiting = Reaching::join(&self.shared, peer)?;
        poll_fn(|cx| waiting.poll(cx)).await?;
        // The dialer can consider itself connected before it learns that the peer refused it.
        match self.connection(&peer).map(|connection| (connection.close_reason(), connection)) {
            Some((None, connection)) => Ok(connection),
            Some((Some(reason), _)) => Err(ReachError::Lost { peer, reason: Box::new(reason) }),
            None => Err(ReachError::Ended { peer, state: self.state(&peer) }),
        }
    }

    /// Works like [`connect`](Self::connect), but does not dial.
    pub(super) async fn awaited(&self, peer: PeerId) -> Result<(), ReachError> {
        let mut waiting = Reaching::watch(&self.shared, peer);
        poll_fn(|cx| waiting.poll(cx)).await
    }

    /// Calls [`connect`](Self::connect) for the peer that `addr` names, and stores the address.
    ///
    /// The peer ID is at the end of `addr`. The intent for the peer does not change; a new peer becomes dormant.
    /// For an address without one, use [`dial_addr`](Self::dial_addr).
    ///
    /// # Errors
    /// See [`ReachError`].
    #[doc(alias = "dial")]
    pub async fn connect_to(&self, addr: &Multiaddr) -> Result<Connection, ReachError> {
        let (peer, addr) = match addr.peer_id() {
            Some(peer) => (peer, addr.clone()),
            // The path of a Unix socket can end in the ID.
            None => self.peer_at(addr).map_err(|_| ReachError::NoPeer { addr: addr.clone() })?,
        };
        self.remember(peer, &addr)?;
        self.connect(peer).await
    }

    /// Stores an address that the application wants to dial.
    pub(crate) fn remember(&self, peer: PeerId, addr: &Multiaddr) -> Result<(), ReachError> {
        if !self.shared.endpoint.dialable()(addr) {
            return Err(ReachError::Unsupported { addr: addr.clone() });
        }
        let added = self.shared.try_update_and_wake(|state, now| {
            if state.core.book().intent(&peer).is_none() {
                return match state.core.add_peer(now, peer, std::slice::from_ref(addr), Intent::Dormant) {
                    Err(DialError::Full) if state.core.connection_to(&peer).is_some() => Ok(()),
                    added => added,
                };
            }
            // If there is no room for the address, the known ones are tried.
            let _ = state.core.add_addr(now, peer, addr, Provenance::Manual);
            Ok(())
        })?;
        added.map_err(|error| ReachError::Refused { peer, error })
    }

    /// Dials an address once, whichever peers are there, and returns them with the failures.
    ///
    /// Every IP of a name is tried, because each can be another peer or this node itself. Unless `addr` ends in a peer
    /// ID, an impostor cannot be recognised. Limits, bans and the allow-list apply; see
    /// [`septa_core::node::Node::dial_addr`]. Dropping the future does not stop the dial.
    ///
    /// # Errors
    /// The node was shut down.
    pub async fn dial_addr(&self, addr: &Multiaddr) -> Result<Dialed, ShutDown> {
        loop {
            let mut events = self.subscribe(EventFilter::new().kind(EventKind::AddrDialed));
            let id = match self.command_core(|core, now| core.dial_addr(now, addr, Scope::Machine))? {
                Ok(id) => id,
                Err(why) => return Ok(Dialed::failure(addr.clone(), why)),
            };
            // If the outcome may be lost, the next round joins the dial or repeats it.
            while events.lost_events() == 0 {
                if let Event::AddrDialed { dial, outcome } = events.next().await.ok_or(ShutDown)?
                    && dial == id
                {
                    return self.command_core(|_, _| outcome);
                }
            }
        }
    }

    /// Closes the connections to a peer gracefully and stops dialing it: the peer becomes dormant. Returns immediately.
    ///
    /// What channels, topics and responses have accepted is delivered first, or [reported](super::Event::Undelivered).
    ///
    /// # Errors
    /// The node was shut down.
    #[doc(alias("disconnect_peer_id", "ClosePeer"))]
    pub fn disconnect(&self, peer: PeerId) -> Result<(), ShutDown> {
        self.shared.announce_closing(Closing::Peer);
        self.shared.try_update_and_wake(|state, now| state.core.disconnect(now, peer))
    }

    /// Closes the connections to a peer and removes all its data except a ban. Returns immediately.
    ///
    /// # Errors
    /// The node was shut down.
    pub fn remove_peer(&self, peer: PeerId) -> Result<(), ShutDown> {
        self.shared.announce_closing(Closing::Peer);
        self.shared.try_update_and_wake(|state, now| state.core.remove_peer(now, peer))
    }

    /// Bans a peer or a network for `length`, or permanently if `None`.
    ///
    /// Its connections are closed, and neither side can open new ones. The application gets nothing more from it, not even
    /// what has arrived. The peer need not be known.
    ///
    /// # Errors
    /// See [`BanError`]. Nothing changes.
    #[doc(alias = "block_peer")]
    pub fn ban(&self, subject: impl Into<BanSubject>, length: Option<Duration>) -> Result<(), BanError> {
        let subject = subject.into();
        self.command_core(|core, now| core.ban(now, subject, length))??;
        self.shared.drop_banned();
        Ok(())
    }

    /// Lets only these peers connect, in either direction, and treats all others as banned. Each call replaces the list.
    ///
    /// Call it before [`bind`](Self::bind), and include the node's relays. The list is not stored.
    ///
    /// # Errors
    /// The node was shut down.
    #[doc(alias = "allow_peer")]
    pub fn set_allow_list(&self, peers: impl IntoIterator<Item = PeerId>) -> Result<(), ShutDown> {
        // The iterator is the application's code, which must not run under the lock.
        let peers: Vec<PeerId> = peers.into_iter().collect();
        self.command_core(|core, now| core.set_allow_list(now, peers))?;
        self.shared.drop_banned();
        Ok(())
    }

    /// Lifts a ban and clears the offences that led to it. False if there was none.
    ///
    /// # Errors
    /// The node was shut down.
    #[doc(alias = "unblock_peer")]
    pub fn unban(&self, subject: impl Into<BanSubject>) -> Result<bool, ShutDown> {
        let subject = subject.into();
        let was_banned = self.command_core(|core, now| core.unban(now, subject))?;
        // A mesh must learn at once that this author's messages count again.
        self.shared.announce_closing(Closing::Banned);
        Ok(was_banned)
    }

    /// Reports that a peer has misbehaved, for example by an [invalid message](Misbehaviour::InvalidMessage).
    ///
    /// Each report adds its [penalty](Misbehaviour::penalty) to the peer's score. By default the score halves every
    /// 10 minutes, and 100 points ban the peer.
    ///
    /// # Errors
    /// The node was shut down.
    #[doc(alias("penalize", "report_peer"))]
    pub fn report(&self, peer: PeerId, misbehaviour: Misbehaviour) -> Result<(), ShutDown> {
        self.command_core(|core, now| core.report(now, peer, misbehaviour))?;
        if self.with_core(|core| core.is_banned(&peer)) {
            self.shared.drop_banned();
        }
        Ok(())
    }

    /// The bans that are in force.
    pub fn bans(&self) -> Vec<Ban> {
        self.shared.with_lock(|state| state.core.bans().collect())
    }

    /// Returns the offence that raised a banned peer's score to the threshold. It is stored with the ban.
    ///
    /// `None` if no ban is in force, if it is manual, or if it was stored without a cause.
    pub fn ban_cause(&self, subject: impl Into<BanSubject>) -> Option<Misbehaviour> {
        let subject = subject.into();
        self.with_core(|core| core.ban_cause(subject))
    }

    /// The current state of a peer.
    #[doc(alias("is_connected", "Connectedness"))]
    pub fn state(&self, peer: &PeerId) -> PeerState {
        self.shared.with_lock(|state| state.core.state(peer))
    }

    /// The peers in the address book, in the order of their IDs.
    #[doc(alias = "peerstore")]
    pub fn known_peers(&self) -> Vec<PeerId> {
        self.shared.with_lock(|state| state.core.book().peers().copied().collect())
    }
}

/// Waits until a peer is established.
struct Reaching<'a> {
    shared: &'a Arc<NodeShared>,
    peer: PeerId,
    dial: Option<DialId>,
    key: Option<u64>,
}

impl<'a> Reaching<'a> {
    fn watch(shared: &'a Arc<NodeShared>, peer: PeerId) -> Self {
        shared.with_lock(|state| state.connecting.join(peer));
        Self { shared, peer, dial: None, key: None }
    }

    fn join(shared: &'a Arc<NodeShared>, peer: PeerId) -> Result<Self, ReachError> {
        let dial = shared.try_update_and_wake(|state, now| {
            // Join first, because the dial may fail at once.
            state.connecting.join(peer);
            let outcome = match state.core.connect(now, peer) {
                Ok(dial) => Ok(Some(dial)),
                Err(DialError::AlreadyConnected) => Ok(None),
                // The peer has dialed, and its connection is about to open.
                Err(DialError::NoAddresses) if state.core.state(&peer) == PeerState::Connecting => Ok(None),
                Err(error) => Err(ReachError::Refused { peer, error }),
            };
            if outcome.is_err() {
                state.connecting.leave(peer, None);
            }
            outcome
        })??;
        Ok(Self { shared, peer, dial, key: None })
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ReachError>> {
        let peer = self.peer;
        let dial = self.dial;
        let now = self.shared.now();
        let shared = self.shared;
        let key = &mut self.key;

        shared.with_lock(|state: &mut State| {
            if state.shut_down {
                return Poll::Ready(Err(ShutDown.into()));
            }
            if let Some(circuit) = state.core.only_limited_relay(&peer) {
                return Poll::Ready(Err(ReachError::OnlyLimitedRelay { peer, relay: circuit.relay }));
            }

            let failure = dial.and_then(|dial| state.connecting.failure(&peer, dial));
            match (state.core.state(&peer), failure) {
                (PeerState::Established, _) => return Poll::Ready(Ok(())),
                (_, Some(failure)) => {
                    let retry_in = failure.retry_at.map(|at| at.saturating_duration_since(now));
                    return Poll::Ready(Err(ReachError::Failed { peer, attempts: failure.attempts, retry_in }));
                }
                (PeerState::Connecting | PeerState::Connected, None) => {}
                (state, None) => return Poll::Ready(Err(ReachError::Ended { peer, state })),
            }

            state.connecting.wait(peer, key, cx.waker());
            Poll::Pending
        })
    }
}

impl Drop for Reaching<'_> {
    fn drop(&mut self) {
        self.shared.with_lock(|state| state.connecting.leave(self.peer, self.key));
    }
}
