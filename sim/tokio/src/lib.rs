#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod named;

pub use named::{Context, Task, Test};
