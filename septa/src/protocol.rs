//! Your own protocol as a state machine.

pub use septa_core::machine::{Arrival, Machine, Out, Peer, Protocol, Violation};
