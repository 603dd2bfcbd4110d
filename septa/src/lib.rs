//! A sans-IO, libp2p-compatible peer-to-peer core.
#![no_std]
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;

#[cfg(feature = "async-std")]
pub mod async_std;
#[cfg(feature = "cluster")]
pub mod cluster;
#[cfg(feature = "content")]
pub mod content;
#[cfg(feature = "dht")]
pub mod dht;
#[cfg(feature = "fuzz")]
pub mod fuzz;
pub mod host;
pub mod nat;
pub mod protocol;
#[cfg(feature = "sim")]
pub mod sim;
#[cfg(feature = "smol")]
pub mod smol;
#[cfg(feature = "gossip")]
pub mod topics;

pub use bytes::Bytes;
#[cfg(feature = "typed")]
pub use septa_core::Format;
pub use septa_core::{
    AddressError, Identity, Instant, Multiaddr, PeerId, ProtocolId, PublicKey, Seed, ToMultiaddr,
    channel::{ChannelOptions, Received},
    connection::{CloseReason, Config as ConnectionConfig, DialSecurity, OwnHandshake, ReadError, WriteError},
    machine::InboundLimits,
    node::{Config as NodeConfig, Event, Intent, Misbehaviour, PeerState, Rate, Undelivered},
    requests::{CircuitBreaker, RequestOptions},
    trace::Propagator,
    websocket::Config as WebSocketConfig,
};
#[cfg(feature = "async")]
pub use septa_driver::{
    Channel, Connection, FileStorage, Node, NodeBuilder, Requests, Stream,
    adapter::{load_or_create_identity, new_identity},
    channel::{SendError, TypedChannel},
    node::{OpenError, ReachError},
    requests::{Request, RequestError, Responder, TypedRequests},
};
#[cfg(feature = "tokio")]
pub use septa_tokio::{TokioStream, build_node, start, start_node};

/// Any error. The calls of Septa return precise types, and `?` converts each of them to this one.
pub type Error = alloc::boxed::Box<dyn core::error::Error + Send + Sync>;

/// The result of a `main`, a handler or a simulated host.
pub type Result<T, E = Error> = core::result::Result<T, E>;
