//! Stock rust-libp2p in the simulator, alone and beside Septa.

#![allow(clippy::duplicate_mod, reason = "the folder `versioned` is compiled once for each version")]

mod dht;
mod gossip;
mod line;
mod scores;
mod timers;
mod v0_56;
mod v0_57;
