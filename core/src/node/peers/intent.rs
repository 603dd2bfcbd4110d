//! The application's intent for a peer.

/// Whether a node dials a peer automatically, and how long it keeps trying.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum Intent {
    /// Dialed on request and redialed when the connection is lost. The node gives up after
    /// [`Config::transient_attempts`](crate::node::Config::transient_attempts) consecutive failures, 10 by default.
    #[default]
    Transient,
    /// Redialed indefinitely, and never evicted from the address book.
    Persistent,
    /// Not dialed automatically, except once if its connection ends because this machine's address has changed. Inbound
    /// connections are still accepted.
    Dormant,
}
