//! The IDs of dials and of their attempts.

/// Identifies a dial of a peer or an address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DialId(pub(super) u64);

/// Identifies an attempt to connect to one address. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct AttemptId(pub(super) u64);
