//! The kinds of events, for subscribers that want only some.

use crate::{PeerId, node::Event};

/// The kinds of [`Event`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum EventKind {
    /// [`Event::State`].
    State,
    /// [`Event::Opened`].
    Opened,
    /// [`Event::Closed`].
    Closed,
    /// [`Event::Denied`].
    Denied,
    /// [`Event::HandshakeFailed`].
    HandshakeFailed,
    /// [`Event::Banned`].
    Banned,
    /// [`Event::Unbanned`].
    Unbanned,
    /// [`Event::DialFailed`].
    DialFailed,
    /// [`Event::AddrRefused`].
    AddrRefused,
    /// [`Event::LimitReached`].
    LimitReached,
    /// [`Event::Failing`].
    Failing,
    /// [`Event::Recovered`].
    Recovered,
    /// [`Event::MessageTooLong`].
    MessageTooLong,
    /// [`Event::AddrDialed`].
    AddrDialed,
    /// [`Event::PathChanged`].
    PathChanged,
    /// [`Event::StaysRelayed`].
    StaysRelayed,
    /// [`Event::Undelivered`].
    Undelivered,
    /// [`Event::Undecodable`].
    Undecodable,
    /// [`Event::HandlerFailed`].
    HandlerFailed,
    /// [`Event::Unread`].
    Unread,
    /// [`Event::Woke`].
    Woke,
    /// [`Event::Searching`].
    Searching,
}

impl Event {
    /// Returns the kind of the event.
    pub fn kind(&self) -> EventKind {
        match self {
            Self::State { .. } => EventKind::State,
            Self::Opened { .. } => EventKind::Opened,
            Self::Closed { .. } => EventKind::Closed,
            Self::Denied { .. } => EventKind::Denied,
            Self::HandshakeFailed { .. } => EventKind::HandshakeFailed,
            Self::Banned { .. } => EventKind::Banned,
            Self::Unbanned { .. } => EventKind::Unbanned,
            Self::DialFailed { .. } => EventKind::DialFailed,
            Self::AddrRefused { .. } => EventKind::AddrRefused,
            Self::LimitReached { .. } => EventKind::LimitReached,
            Self::Failing { .. } => EventKind::Failing,
            Self::Recovered { .. } => EventKind::Recovered,
            Self::MessageTooLong { .. } => EventKind::MessageTooLong,
            Self::AddrDialed { .. } => EventKind::AddrDialed,
            Self::PathChanged { .. } => EventKind::PathChanged,
            Self::StaysRelayed { .. } => EventKind::StaysRelayed,
            Self::Undelivered(_) => EventKind::Undelivered,
            Self::Undecodable { .. } => EventKind::Undecodable,
            Self::HandlerFailed { .. } => EventKind::HandlerFailed,
            Self::Unread { .. } => EventKind::Unread,
            Self::Woke => EventKind::Woke,
            Self::Searching { .. } => EventKind::Searching,
        }
    }

    /// Returns the peer that the event is about, if it is known.
    pub fn peer(&self) -> Option<PeerId> {
        match self {
            Self::State { peer, .. }
            | Self::Opened { peer, .. }
            | Self::DialFailed { peer, .. }
            | Self::AddrRefused { peer, .. }
            | Self::PathChanged { peer, .. }
            | Self::StaysRelayed { peer, .. }
            | Self::Undecodable { peer, .. }
            | Self::HandlerFailed { peer, .. }
            | Self::Unread { peer, .. }
            | Self::Searching { peer }
            | Self::MessageTooLong { peer, .. } => Some(*peer),
            Self::Closed { peer, .. } | Self::Denied { peer, .. } | Self::HandshakeFailed { peer, .. } => *peer,
            Self::Banned { ban } | Self::Unbanned { ban } => ban.subject.peer(),
            Self::Undelivered(report) => report.peer,
            Self::AddrDialed { outcome, .. } => outcome.addr.peer_id(),
            Self::LimitReached { .. } | Self::Failing { .. } | Self::Recovered { .. } | Self::Woke => None,
        }
    }
}
