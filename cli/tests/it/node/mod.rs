//! `septa node`, and the commands that talk to it.
#![allow(clippy::disallowed_methods, reason = "a test that waits for a process needs threads")]

mod client;
mod commands;
// Only Linux lets a node listen on a port that the test keeps reserved.
#[cfg(target_os = "linux")]
mod fleet;
#[cfg(target_os = "linux")]
mod joining;
mod settings;
mod socket;
#[cfg(target_os = "linux")]
mod ten_nodes;
