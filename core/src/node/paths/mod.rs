//! Chooses among the ways to a peer: duplicate connections, circuits, punched holes, and paths that die.

pub(super) mod circuits;
pub(super) mod decisions;
mod duplicates;
pub(super) mod failover;
mod interfaces;
pub(super) mod local_ips;
mod migration;
pub(super) mod path;
pub(super) mod punching;
pub(super) mod relaying;
mod shutdown_notice;
mod silence;
mod sleep;
mod standby;
mod successor;
mod trust;
