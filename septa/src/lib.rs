//! A sans-IO, libp2p-compatible peer-to-peer core.
//!
//! | to | start with | feature |
//! |---|---|---|
//! | **embed** it in tokio | [`start`], which returns a [`Node`] | `tokio`, a default |
//! | embed it in your own event loop, or in a game | [`mio`] | `mio` |
//! | embed it with sockets of your own, or without `std` | [`host`] | none |
//! | **simulate** your network under faults | [`sim`] | `sim` |
//! | **fuzz** your handler or protocol | [`fuzz`] | `fuzz` |
//!
//! # A server and a client
//!
//! ```
//! #[tokio::main]
//! async fn main() -> septa::Result<()> {
//!     let server = septa::start().await?;
//!     let address = server.bind("127.0.0.1:0").await?;
//!     server.serve("/echo/1", |_peer, mut stream| async move {
//!         let request = stream.read_all(1024).await?;
//!         stream.send(&request).await?;
//!         Ok(())
//!     })?;
//!
//!     let client = septa::start().await?;
//!     let mut stream = client.open(&address, "/echo/1").await?;
//!     stream.send(b"hello").await?;
//!     stream.finish()?; // Ends the server's `read_all`.
//!     assert_eq!(stream.read_all(1024).await?, "hello");
//!     Ok(())
//! }
//! ```
//!
//! An address ends in the [`PeerId`] of its node, which the other end verifies. A node can carry data in four ways:
//!
//! | for | use |
//! |---|---|
//! | requests and responses of serde types | [`Node::typed_requests`] |
//! | messages that arrive once and in order, also across reconnects | [`Node::typed_channel`] |
//! | streams of bytes | [`Node::serve`] and [`Node::open`] |
//! | a state machine of your own | [`protocol`] |
//!
//! [`Node::keep`] stays connected to a peer, and [`Node::events`] reports connections and failures. Call [`Node::shutdown_gracefully`]
//! before `main` returns, so that queued data is delivered. [`start`] creates a new peer ID in each run; for a server
//! whose address must last, pass [`load_or_create_identity`]'s key to [`Node::builder`] and that to [`start_node`].
//!
//! # Features
//!
//! Without default features, the crate is `no_std` and needs only `alloc`. `cargo doc` shows a module only if its feature
//! is on in `[dependencies]`.
//!
//! The default features give you nodes on tokio. Other runtimes, QUIC, the simulator and the fuzzer each need a
//! feature, as do [`topics`], the [`dht`], [`content`] and a [`cluster`]. The manual lists all features on its page
//! "Cargo features", which is `docs/reference/features.md` in the repository.
//!
//! # The crates behind this one
//!
//! The types here are those of `septa-core`, `septa-driver` and the other crates of Septa, so code can mix them. Every type that
//! a method takes or returns has a name here: look in [`error`] and [`types`], or in the `types` of its module. Only a
//! scheduler, a TLS handshake or a key log of your own needs `septa-core`.
#![no_std]
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]
// The text above links to modules that a build can lack.
#![cfg_attr(
    not(all(
        feature = "sim",
        feature = "fuzz",
        feature = "packages",
        feature = "cluster",
        feature = "tokio",
        feature = "mio"
    )),
    allow(rustdoc::broken_intra_doc_links)
)]

#[cfg(feature = "async-std")]
pub mod async_std;
#[cfg(feature = "cluster")]
pub mod cluster;
#[cfg(feature = "content")]
pub mod content;
#[cfg(feature = "dht")]
pub mod dht;
pub mod error;
#[cfg(feature = "fuzz")]
pub mod fuzz;
pub mod host;
#[cfg(feature = "mio")]
pub mod mio;
pub mod nat;
mod points;
pub mod protocol;
#[cfg(feature = "sim")]
pub mod sim;
#[cfg(feature = "smol")]
pub mod smol;
#[cfg(feature = "gossip")]
pub mod topics;
pub mod types;

pub use bytes::Bytes;
#[doc(hidden)]
pub use points::hooks as __points;
#[cfg(feature = "typed")]
pub use septa_core::Format;
pub use septa_core::{
    AddressError, AnyError as Error, FormatError, Identity, Instant, Multiaddr, PeerId, ProtocolId, PublicKey, Seed,
    SwarmKey, ToMultiaddr,
    channel::{ChannelOptions, Received, Returned, TrySendError, WhenFull},
    connection::{
        CloseReason, Config as ConnectionConfig, Congestion, DialSecurity, OwnHandshake, ReadError, WriteError,
    },
    machine::InboundLimits,
    node::{
        Config as NodeConfig, Endpoints, Event, Intent, Misbehaviour, PeerState, Rate, Undelivered, UndeliveredCause,
    },
    requests::{CircuitBreaker, RequestOptions},
    trace::Propagator,
    websocket::Config as WebSocketConfig,
};
#[cfg(feature = "async")]
pub use septa_driver::{
    Channel, Connection, Disk, FileStorage, ListenError, Node, NodeBuilder, Pipe, Requests, Runtime, Storage, Stream,
    TypedReceiver, TypedSender, TypedStream, TypedStreamError,
    adapter::{load_or_create_identity, new_identity},
    channel::{SendError, TypedChannel},
    fs,
    node::{OpenError, ReachError, ShutdownError, Subscription},
    requests::{Request, RequestError, Responder, TypedRequests},
};
#[cfg(feature = "tokio")]
pub use septa_tokio::{TokioRuntime, TokioStream, build_node, pipe, start, start_node};

/// The result of a `main`, a handler or a simulated host.
pub type Result<T, E = Error> = core::result::Result<T, E>;
