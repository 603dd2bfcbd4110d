#![doc = include_str!("../README.md")]
#![no_std]
#![cfg_attr(
    test,
    allow(clippy::arithmetic_side_effects, clippy::indexing_slicing, clippy::float_arithmetic, clippy::unreachable)
)]

extern crate alloc;
#[cfg(any(test, feature = "testing"))]
extern crate std;

#[cfg(feature = "adversary")]
pub mod adversary;
pub mod bootstrap;
pub mod content;
pub mod discovery;
pub mod exchange;
pub mod folder;
pub mod gossip;
pub mod hash;
mod ip_group;
pub mod kad;
pub mod mdns;
pub mod offer;
pub mod registry;
mod sample;
mod take;
#[cfg(feature = "testing")]
pub mod testing;
pub mod topics;
