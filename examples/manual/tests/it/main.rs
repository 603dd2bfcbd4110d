//! Tests of `septa` that need its optional features.

#[cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod durable;
mod formats;
mod late_stream;
mod overtaken;
mod randomness;
