//! `septa node`, and the commands that talk to it.
#![allow(clippy::disallowed_methods, reason = "a test that waits for a process needs threads")]

mod client;
mod commands;
// Only Linux lets a node listen on a port that the test keeps reserved.
#[cfg(target_os = "linux")]
mod fleet;
#[cfg(target_os = "linux")]
mod joining;
#[cfg(target_os = "linux")]
mod large;
#[cfg(target_os = "linux")]
mod load;
#[cfg(target_os = "linux")]
mod owners;
#[cfg(all(target_os = "linux", feature = "s3"))]
mod s3;
mod settings;
#[cfg(target_os = "linux")]
mod snapshots;
mod socket;
#[cfg(target_os = "linux")]
mod ten_nodes;
#[cfg(target_os = "linux")]
mod topics;
