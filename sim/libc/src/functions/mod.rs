//! The functions of libc that a program defines itself by linking this crate. Each has the contract of its original.
//!
//! Stable Rust cannot define variadic functions. On 64-bit Linux, their integers are passed like fixed arguments.

#[macro_use]
mod macros;

mod clocks;
mod descriptors;
mod files;
mod machine;
mod refused;
mod sockets;
mod threads;

pub use machine::are_functions_replaced;
