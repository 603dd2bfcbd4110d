//! Decides which connections a node takes, and which it closes to make room.

pub(super) mod admitting;
pub(super) mod census;
pub(super) mod evicted;
mod eviction;
pub(super) mod gate;
pub(super) mod idle_search;
pub(super) mod listeners;
pub(super) mod prefix;
pub(super) mod prefix_count;
pub(super) mod rate_limit;
pub(super) mod scope;
pub(super) mod token_bucket;
mod trimming;
mod websocket;
