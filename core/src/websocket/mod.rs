//! WebSocket (RFC 6455) below the libp2p upgrade: `/ws` and `/tls/ws`.
//!
//! The framing is a part of [`Connection`](crate::Connection), so an event loop needs only its TCP sockets. Turn it on
//! with [`Node::enable_websocket`](crate::node::Node::enable_websocket), or for a connection without a node with
//! [`Link::over_websocket`](crate::Link::over_websocket). An async node has it already.
//!
//! A dial takes one round trip more than over TCP, or two more with TLS. An async node encrypts under the connection's
//! lock, so one connection uses one core.

mod config;
mod error;
mod forwarded;
pub(crate) mod frame;
mod framing;
mod http;
#[cfg(test)]
mod tests;
mod tls;

pub use config::Config;
pub use error::Error;
pub use framing::Remote;
pub(crate) use framing::{End, Framing, Setup};
pub use tls::{SpawnBlocking, Tls, TlsSession};
