//! Dials peers and addresses, and decides when to dial again.

pub(super) mod addr_dial;
pub(super) mod backoff;
pub(super) mod by_address;
pub(super) mod capabilities;
mod dialable;
pub(super) mod dialer;
mod dialing;
mod loop_sockets;
pub(super) mod order;
pub(super) mod outcome;
pub(super) mod race;
mod retry;
pub(super) mod search;
pub(super) mod sources;
