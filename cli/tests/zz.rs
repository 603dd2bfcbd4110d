//! x
#![allow(warnings)]
#[path = "it/formats.rs"]
mod formats;
#[path = "it/send/mod.rs"]
mod send;
#[path = "it/support/mod.rs"]
mod support;
