//! Kademlia. Every table is the result of a real join through one known node.

mod hosts;
mod network;
mod scenarios;
