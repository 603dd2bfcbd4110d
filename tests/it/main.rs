//! The three uses of Septa: on real sockets, in the simulator and under the fuzzer.
//!
//! `cargo quick` runs these. Tests of the protocols on top belong to their own crates.

mod carriers;
mod draining;
mod duplicates;
mod endings;
mod frequent_calls;
mod fuzzed_handler;
mod fuzzing;
mod graceful;
mod losses;
mod readme;
mod sessions;
mod sleep;
mod sockets;
mod stalls;
mod typed;
mod waiting;
mod yielding;
