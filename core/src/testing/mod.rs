//! Helpers for tests, simulations and fuzzers.
//!
//! The feature `fuzzer` has the fuzzer and the swarm, which applications use. The feature `testing` adds the rest. Both
//! only add items and weaken nothing: the helpers run the same code as a release build.
#![allow(clippy::panic, reason = "a test helper reports a broken expectation by panicking")]

pub mod fuzz;
#[cfg(feature = "testing")]
pub mod hosts;
#[cfg(feature = "testing")]
mod keys;
#[cfg(feature = "testing")]
pub mod machines;
#[cfg(feature = "testing")]
mod pair;
#[cfg(feature = "testing")]
mod raw_peer;
pub mod swarm;
#[cfg(feature = "testing")]
pub mod to_node;

#[cfg(feature = "testing")]
pub(crate) use self::keys::default_provider;
#[cfg(feature = "testing")]
pub use self::{
    keys::{credentials, credentials_with, identity, providers},
    pair::{Cuts, End, Pair, PairConfig, Side},
    raw_peer::RawPeer,
};
