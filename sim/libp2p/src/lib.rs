//! Runs a rust-libp2p `Swarm` as a host of a `septa::sim::Test`.
//!
//! Turn on the feature for your version of `libp2p`, `v0_56` or `v0_57`, and use the module of that name. The workspace
//! also needs a patch, because rust-libp2p takes its timers from a thread:
//!
//! ```toml
//! [patch.crates-io]
//! futures-timer = { git = "URL" }
//! ```
//!
//! `URL` is that of Septa's repository, where docs/guide/simulating-libp2p.md has a whole test.
//!
//! In a program that uses this crate, every `Test` gives its Septa nodes real ciphers, so that they can talk to a `Swarm`.

#![allow(clippy::duplicate_mod, reason = "the folder `versioned` is compiled once for each version")]

#[cfg(not(any(feature = "v0_56", feature = "v0_57")))]
compile_error!("turn on the feature of septa-sim-libp2p for your version of libp2p: `v0_56` or `v0_57`");

mod connection;
mod dialer;
mod listener;
mod startup;
#[cfg(feature = "v0_56")]
pub mod v0_56;
#[cfg(feature = "v0_57")]
pub mod v0_57;

pub use connection::Connection;

#[cfg(all(doctest, feature = "v0_57"))]
#[doc = include_str!("../../../docs/guide/simulating-libp2p.md")]
struct Guide;
