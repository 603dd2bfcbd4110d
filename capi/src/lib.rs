//! Septa for other languages: the C library `libsepta`, and the safe layer that it shares with other bindings.
//!
//! [`Host`] wraps [`septa_core::Host`] in types that every language has: handles and times are numbers, and peers and
//! addresses are text. [`Guard`] protects it from callers that Rust's rules do not bind. The module `ffi` exports both
//! to C, and `septa.h` has the full contract of each call.
//!
//! On `wasm32-unknown-unknown`, the WebSockets of a page take the place of TCP, UDP and name lookups.
//!
//! ```
//! use septa_capi::{BUFFER, Event, Host};
//!
//! let peer = Host::new(None, None)?.peer_id();
//! let mut host = Host::new(None, None)?;
//! host.start(0)?;
//! host.connect(0, &format!("/ip4/192.0.2.1/tcp/4001/p2p/{peer}"))?;
//! std::assert_matches!(host.poll(0, &mut vec![0; BUFFER])?, Some(Event::Connect { .. }));
//! # Ok::<(), septa_capi::Error>(())
//! ```
#![deny(clippy::undocumented_unsafe_blocks, unsafe_op_in_unsafe_fn)]

#[cfg_attr(target_os = "unknown", allow(dead_code, reason = "a page has its own rules for dialing"))]
mod address;
mod error;
mod event;
#[cfg(feature = "capi")]
pub mod ffi;
mod fork;
mod guard;
mod host;
mod output;
mod settings;

pub use address::{parse_ip, parse_peer};
pub use error::FailedCall;
pub use error::{Error, ErrorKind, Result};
pub use event::Event;
pub use guard::Guard;
#[cfg(not(target_os = "unknown"))]
pub use host::DhtMode;
pub use host::{Host, InfoField, MAX_ANNOUNCED, MAX_LOOKUPS, MAX_PROTOCOLS};
pub use output::{Message, Output};
pub use septa_core::{
    PeerId,
    channel::Returned,
    connection::open_retry_delay,
    connection::{MIN_TRANSMIT as MIN_BUFFER, TRANSMIT_BUFFER as BUFFER},
};
