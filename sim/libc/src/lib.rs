#![doc = include_str!("../README.md")]
#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(target_feature = "crt-static")))]
#![allow(unsafe_code, reason = "this crate exists so that the rest of the simulator has none")]
#![deny(clippy::undocumented_unsafe_blocks)]

mod functions;
mod kernel;
mod process;
mod worker;

pub use functions::are_functions_replaced;
pub use kernel::{Clock, Escape, Kernel, set_kernel};
pub use process::{cpu_time_of, disable_address_randomization, exit, fork, shared_counter};
pub use worker::{WORKER_VARIABLE, has_drawn_randomness, is_worker};
