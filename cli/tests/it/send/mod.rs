//! `septa send` and `septa recv`.
#![allow(clippy::disallowed_methods, reason = "a test that waits for a process needs threads and a clock")]

#[cfg(target_os = "linux")]
mod advice;
mod ends;
mod loopback;
#[cfg(target_os = "linux")]
mod multicast;
mod relayed;
// Other systems refuse some of its names, and have another `stat`.
#[cfg(target_os = "linux")]
mod trees;
