//! The interface to a QUIC library, and Septa's streams on those of QUIC.
//!
//! `septa-quic` implements the traits, which need `std`. They are not for applications, and can change in any release.

mod boxed;
mod datagrams;
mod interface;
mod outstanding;
mod receiving;
mod sending;
mod session;
mod stream;
mod window;

pub(crate) use boxed::{Boxed, boxed};
pub use datagrams::{Datagrams, MAX_DATAGRAM_LEN, closeness, destination};
pub use interface::{Connection, Endpoint, EndpointEvent, Event, Path, Pending, Read, Setup, Status};
pub(crate) use session::Session;
pub use window::{BASE_WINDOW, MAX_STREAM_WINDOW, MIN_STREAM_WINDOW, STREAM_WINDOW};
