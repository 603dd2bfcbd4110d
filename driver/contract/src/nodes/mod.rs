//! The behavior of a node, whichever scheduler runs it.
//!
//! Each case is written once, against a `Subject`, and runs four times: between two async nodes, between two hosts, and
//! with either kind dialing the other. The cases are not `async`, so that they are compiled once for all runtimes.

pub mod book;
pub mod calls;
pub mod channels;
#[cfg(feature = "cluster")]
pub mod cluster;
pub mod connections;
#[cfg(feature = "mesh")]
pub mod dht;
pub mod networks;
mod pair;
pub mod pressure;
pub mod relays;
pub mod requests;
pub mod streams;
mod subject;
#[cfg(feature = "mesh")]
pub mod topics;
