//! The tables of the router. Each enforces its own limit.

pub(super) mod backlog;
pub(super) mod backoff;
pub(super) mod cache;
pub(super) mod control;
pub(super) mod held;
pub(super) mod implementation;
pub(super) mod keys;
pub(super) mod peer;
pub(super) mod peer_set;
pub(super) mod penalty;
pub(super) mod pending;
pub(super) mod queue;
pub(super) mod rates;
pub(super) mod recent;
pub(super) mod replay;
pub(super) mod seen;
pub(super) mod session;
pub(super) mod topic;
