//! Kademlia.

mod hosts;
mod network;
mod scenarios;
mod values;
