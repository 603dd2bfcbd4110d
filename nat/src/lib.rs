#![doc = include_str!("../README.md")]
#![no_std]
#![cfg_attr(
    test,
    allow(clippy::arithmetic_side_effects, clippy::indexing_slicing, clippy::float_arithmetic, clippy::unreachable)
)]

extern crate alloc;
#[cfg(any(test, feature = "testing"))]
extern crate std;

mod addresses;
pub mod autonat;
mod config;
mod context;
pub mod dcutr;
mod event;
mod fields;
mod machine;
mod on_host;
pub mod port_map;
mod public;
mod reachability;
pub mod relay;
mod socket;
mod streams;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(test)]
mod tests;

pub use addresses::{Announcement, MAX_CANDIDATES, MAX_LISTENERS, MAX_OBSERVERS};
pub use config::{Config, InvalidRelay, MAX_RELAYS, RelayConfig};
pub use event::{CircuitId, DialBack, DialBackId, DialBackOutcome, Event, RelayError};
pub use machine::Nat;
pub use public::is_public;
pub use reachability::{Reachability, Reason};
