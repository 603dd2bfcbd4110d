#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod exit;
/// The fallback of other systems is tested on Linux too.
#[cfg(all(test, target_os = "linux"))]
#[path = "platform.rs"]
#[allow(dead_code, reason = "`Test` calls the functions of the real platform")]
mod fallback;
mod hints;
mod host;
mod isolated;
mod logs;
mod named;
#[cfg_attr(
    all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(target_feature = "crt-static")),
    path = "linux/mod.rs"
)]
mod platform;
mod profile;
pub mod rust_libp2p;
mod self_check;

pub use isolated::Isolated;
pub use named::{Context, Task, Test};
