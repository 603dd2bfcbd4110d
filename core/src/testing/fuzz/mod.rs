//! A fuzzer for your protocols: start with [`Fuzzer`].
//!
//! With the feature `testing`, this module also has the bodies of Septa's own fuzz targets.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a fuzz target reports by panicking"
)]

mod fuzzer;
mod input;
pub(crate) mod scripted_node;
#[cfg(feature = "testing")]
mod targets;
mod world;

pub use fuzzer::{Fuzzer, Handler};
pub use input::Input;
#[cfg(feature = "testing")]
pub use targets::*;

/// Maximum length of an input, in bytes. The rest is ignored.
pub const MAX_INPUT: usize = 4096;
