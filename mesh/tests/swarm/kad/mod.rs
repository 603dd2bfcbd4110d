//! Kademlia.

mod hosts;
mod network;
mod scenarios;
