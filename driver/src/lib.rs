//! The async driver of [`septa_core`], written once for every runtime.
//!
//! Applications should depend on the crate `septa`, which exports the same types and starts nodes. Code that takes a
//! [`Node`] works on every runtime and in the simulator:
//!
//! ```
//! use std::error::Error;
//!
//! use septa_driver::Node;
//!
//! fn serve_echo(node: &Node) -> Result<(), Box<dyn Error>> {
//!     node.serve("/echo/1", |_peer, mut stream| async move {
//!         let request = stream.read_all(1024).await?;
//!         stream.send(&request).await?;
//!         Ok(())
//!     })?;
//!     Ok(())
//! }
//! ```
//!
//! A [`Node`] dials peers and keeps their connections, admits others, and provides [`Stream`]s. It runs on a
//! [`Runtime`], which an adapter implements.
//!
//! The same types serve tokio, other runtimes and the deterministic simulator. Except for the [parts of
//! adapters](adapter) and the module `mio`, nothing here reads a clock, draws randomness, sleeps or spawns other than through the runtime,
//! and nothing depends on the iteration order of a hash map. Under a deterministic runtime the whole node is
//! deterministic.
//!
//! Each connection has one task, which owns the input of the socket and shares its output with handles that flush.
//! Handles lock the connection briefly and read or write directly; there is no channel and no second task between a
//! stream and its connection.
#![forbid(unsafe_code)]

// The layers, from the bottom: `connection`, `services`, `endpoint`, `node`, and then the protocols that run on a node.
// Each imports only earlier ones. Calls go upwards through `connection::Owner` and `endpoint::Supervisor`,
// and from a node to the methods that `nat` adds to it, which start NAT traversal when it is needed.

pub mod adapter;
mod blocking;
mod broadcast;
mod budget;
mod calls;
pub mod channel;
#[cfg(feature = "cluster")]
pub mod cluster;
mod congestion;
mod connection;
#[cfg(feature = "content")]
pub mod content;
mod decoding;
#[cfg(feature = "dht")]
pub mod dht;
mod disk;
mod endpoint;
mod error;
pub mod event_loop;
mod files;
pub mod fs;
#[cfg(feature = "inspect")]
pub mod inspect;
mod interface_watch;
mod lease;
mod lines;
pub mod machine;
#[cfg(feature = "gossip")]
pub mod mesh;
pub mod metrics;
#[cfg(feature = "mio")]
pub mod mio;
#[cfg(feature = "gossip")]
mod multicast;
pub mod nat;
pub mod node;
#[cfg(all(feature = "content", feature = "discovery"))]
pub mod offer;
mod open;
mod pipe;
#[cfg(feature = "packages")]
pub mod registry;
pub mod requests;
pub mod runtime;
mod services;
mod simulated;
mod sleep_watch;
pub mod storage;
mod system_error;
mod tasks;
mod time;
mod turns;
#[cfg(feature = "gossip")]
mod txt_lookup;
mod waiters;
pub mod websocket;

pub use channel::Channel;
pub use connection::{Connection, Stream, TypedReceiver, TypedSender, TypedStream, TypedStreamError};
pub use error::{IdentifyError, ListenError, OpenStreamError, PerfError, PingError};
#[doc(inline)]
pub use event_loop::EventLoop;
pub use files::Disk;
pub use node::{Node, NodeBuilder};
pub use pipe::Pipe;
pub use requests::Requests;
pub use runtime::Runtime;
pub use septa_core::connection::{CloseReason, Priority, ReadError, RefuseReason, StreamId, WriteError};
pub use septa_core::text_file;
pub use storage::{FileStorage, Storage};
