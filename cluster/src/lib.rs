#![doc = include_str!("../README.md")]
#![no_std]
#![cfg_attr(
    test,
    allow(clippy::arithmetic_side_effects, clippy::indexing_slicing, clippy::float_arithmetic, clippy::unreachable)
)]

#[macro_use]
mod mutant;

extern crate alloc;
#[cfg(any(test, feature = "testing"))]
extern crate std;

#[allow(dead_code, unused_imports)]
pub mod cache;
#[allow(dead_code)]
mod clock;
#[doc(hidden)]
pub mod placement;
#[allow(dead_code)]
pub mod state;
#[doc(hidden)]
pub mod store;
#[cfg(feature = "testing")]
pub mod testing;
mod view;
#[allow(dead_code)]
mod wire;

pub use clock::{ClockSkew, MAX_SKEW, Stamp};
pub use view::{MAX_MEMBERS, Member, Status, View};
