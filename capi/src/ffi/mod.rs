//! The functions of `septa.h`, which documents them. They convert arguments and results.
//!
//! # Safety
//!
//! All functions have the same contract. For the duration of a call, each pointer is null or as follows:
//!
//! * A host comes from [`septa_new`] and is not freed. Other threads can be using it.
//! * Text is readable up to a zero byte.
//! * A buffer has the length that is passed with it. It is readable if it is an input, and writable if it is `*mut`.
//! * Any other `*mut T` is aligned and writable for one `T`, which need not be initialised.
//! * Except for the host, no other argument and no other thread touches memory that the call writes, or writes memory
//!   that it reads.
//!
//! `user` pointers can have any value, because they are never followed.
#![allow(unsafe_code, reason = "this is the boundary to C")]
#![allow(non_camel_case_types, reason = "the names are those of the header")]
#![allow(clippy::missing_safety_doc, reason = "the module states the one contract of all functions")]

mod arguments;
mod constants;
mod dht;
mod discovery;
mod entry;
mod event;
pub(crate) mod exit;
mod host;
mod messages;
mod network;
mod peers;
#[cfg(unix)]
mod pump;
mod sockets;
mod streams;
mod warning;

pub use constants::*;
pub use dht::*;
pub use discovery::*;
pub use entry::septa_host;
pub use event::*;
pub use host::*;
pub use messages::*;
pub use network::*;
pub use peers::*;
#[cfg(unix)]
pub use pump::*;
pub use sockets::*;
pub use streams::*;
