//! x
#![allow(warnings)]
#[path = "it/support/mod.rs"]
mod support;
#[path = "it/formats.rs"]
mod formats;
#[path = "it/send/mod.rs"]
mod send;
