//! The node's state for one tracked peer.

use alloc::{boxed::Box, vec::Vec};

use super::transition::DialState;
use crate::{
    ConnectionId, Instant,
    node::{
        Intent, PeerState,
        dial::race::{Dial, Priority},
        paths::decisions::{Failover, Settling, SuccessorSearch, Suspect},
    },
};

/// A peer that is persistent, connected, being dialed, or in backoff or cooldown. Other peers are only in the book.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) intent: Intent,
    pub(crate) dial_state: DialState,
    /// Set during [`DialState::Dialing`]. Boxed, because a peer is rarely in that state.
    pub(crate) dial: Option<Box<Dial>>,
    /// Lowered by a dial that only a backlog has asked for, until the peer connects or the application asks.
    pub(crate) priority: Priority,
    /// When [`DialState::Waiting`] or [`DialState::Cooldown`] ends.
    pub(crate) until: Option<Instant>,
    /// Number of consecutive failures, counting failed dials and short-lived connections.
    pub(crate) failures: u32,
    /// Number of backoffs and cooldowns that ran out since `failures` was reset. The delay doubles at most this often.
    pub(crate) waits: u8,
    /// Whether the loss of the last usable connection was handled. Connections that finish draining later are not a
    /// second loss.
    pub(crate) is_lost: bool,
    /// Whether the peer has closed an idle connection to make room, and has not admitted this node since.
    pub(crate) is_evicted: bool,
    /// Whether the dial after the [cooldown](DialState::Cooldown) was cancelled.
    pub(crate) is_retry_cancelled: bool,
    /// Whether the application has asked for a dial since the peer last connected.
    pub(crate) is_sought: bool,
    /// Whether new streams take a circuit, as last reported to the application.
    pub(crate) is_relayed: bool,
    /// Oldest first. At most [`Config::max_per_peer`](crate::node::Config::max_per_peer), plus outbound connections that are
    /// still in their handshake or were refused.
    pub(crate) connections: Vec<ConnectionId>,
    /// Boxed like the next three, because all are rare.
    pub(crate) settling: Option<Box<Settling>>,
    pub(crate) suspect: Option<Box<Suspect>>,
    pub(crate) failover: Option<Box<Failover>>,
    pub(crate) successor_search: Option<Box<SuccessorSearch>>,
    /// The state last reported to the application.
    pub(crate) announced: PeerState,
    /// The peer's key in `Peers::timers`.
    pub(crate) armed: Option<Instant>,
    /// The peer's key in `Peers::cooling`.
    pub(crate) cooling: Option<Instant>,
    /// The peer's key in `Dialer::queue`.
    pub(crate) queued: Option<u64>,
}

impl Peer {
    pub(crate) fn new(intent: Intent) -> Self {
        Self {
            intent,
            dial_state: DialState::Idle,
            dial: None,
            priority: Priority::Normal,
            until: None,
            failures: 0,
            waits: 0,
            is_lost: false,
            is_evicted: false,
            is_retry_cancelled: false,
            is_sought: false,
            is_relayed: false,
            connections: Vec::new(),
            settling: None,
            suspect: None,
            failover: None,
            successor_search: None,
            announced: PeerState::Disconnected,
            armed: None,
            cooling: None,
            queued: None,
        }
    }

    /// Returns the peer's next deadline, given that at most `max_dials` of its addresses are dialed at once.
    pub(crate) fn poll_timeout(&self, max_dials: usize) -> Option<Instant> {
        // A peer in the dial queue needs no timer: it starts when a slot becomes free.
        let room = |dial: &Dial| self.queued.is_none() && dial.attempts().len() < max_dials;
        let dial = self.dial.as_ref().and_then(|dial| dial.poll_timeout(room(dial)));
        let settling = self.settling.as_ref().map(|settling| settling.deadline);
        let suspect = self.suspect.as_ref().map(|suspect| suspect.deadline);
        let failover = self.failover.as_ref().map(|failover| failover.deadline);
        let successor = self.successor_search.as_ref().map(|search| search.deadline);
        [self.until, dial, settling, suspect, failover, successor].into_iter().flatten().min()
    }

    /// Returns the end of the cooldown, if the peer is tracked for nothing else.
    pub(crate) fn cools_until(&self) -> Option<Instant> {
        let is_all =
            self.dial_state == DialState::Cooldown && self.intent == Intent::Dormant && self.connections.is_empty();
        self.until.filter(|_| is_all)
    }

    /// Whether the node can stop tracking the peer, because the book has everything worth keeping.
    pub(crate) fn is_forgettable(&self) -> bool {
        self.intent != Intent::Persistent && self.dial_state == DialState::Idle && self.connections.is_empty()
    }
}
