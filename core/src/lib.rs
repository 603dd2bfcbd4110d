//! A sans-IO libp2p core: it speaks libp2p's wire protocols, and leaves the I/O to you.
//!
//! The crate owns no socket, clock, thread or source of randomness. It takes bytes, the current [`Instant`] and a
//! [`Seed`], and returns bytes, a deadline and events. The same inputs give the same outputs, bit for bit, on every
//! platform. Most applications use it through the crate `septa`.
//!
//! # The driving contract
//!
//! * Inputs are called `handle_*`, commands are verbs, outputs are called `poll_*`, and getters take `&self`. Any
//!   number of inputs can precede the outputs.
//! * After any call that takes `&mut self`, check for output, a new timeout and events.
//! * A `now` that runs backwards counts as the last one seen.
//! * Events report what became possible and never carry payload.
//!
//! # In your own event loop
//!
//! A [`Host`] dials, accepts, reconnects, encrypts and carries streams. Your loop only moves the bytes:
//!
//! ```rust
//! # use septa_core::{ConnectionId, Host, Instant, connection::{DenyReason, TRANSMIT_BUFFER}};
//! # use septa_core::{host::{Action, Event, Output}, node::{DialFailure, Endpoints}};
//! # enum Ready {
//! #     Accepted(Endpoints),
//! #     Connected(ConnectionId, Endpoints),
//! #     Read(ConnectionId, usize),
//! #     Writable(ConnectionId),
//! #     Unreachable(ConnectionId, DialFailure),
//! #     Failed(ConnectionId, String),
//! # }
//! # trait Sockets {
//! #     fn act(&mut self, action: Action);
//! #     fn write(&mut self, id: ConnectionId, data: &[u8]) -> usize;
//! #     fn keep(&mut self, accepted: Result<ConnectionId, DenyReason>);
//! #     fn wait_until(&mut self, deadline: Option<Instant>) -> Vec<Ready>;
//! # }
//! # trait Application {
//! #     fn handle(&mut self, host: &mut Host, event: Event);
//! # }
//! # fn run(mut host: Host, sockets: &mut dyn Sockets, application: &mut dyn Application, now: fn() -> Instant) {
//! # let mut buffer = vec![0; TRANSMIT_BUFFER];
//! loop {
//!     while let Some(output) = host.poll(now(), &mut buffer) {
//!         match output {
//!             // Connect, half-close or close a socket, or resolve a name.
//!             Output::Action(action) => sockets.act(action),
//!             Output::Transmit(transmit) => {
//!                 let sent = sockets.write(transmit.id, &buffer[..transmit.len]);
//!                 host.handle_sent(now(), transmit.id, &buffer[sent..transmit.len]);
//!             }
//!             Output::Event(Event::ShutDown) => return,
//!             Output::Event(event) => application.handle(&mut host, event),
//!         }
//!     }
//!     for ready in sockets.wait_until(host.poll_timeout()) {
//!         match ready {
//!             Ready::Accepted(endpoints) => sockets.keep(host.handle_accepted(now(), endpoints)),
//!             Ready::Connected(id, endpoints) => host.handle_connected(now(), id, endpoints),
//!             Ready::Read(id, 0) => host.handle_recv_eof(now(), id),
//!             Ready::Read(id, len) => host.handle_recv(now(), id, &mut buffer[..len]),
//!             Ready::Writable(id) => host.handle_flushed(now(), id, sockets.write(id, host.unsent(id))),
//!             Ready::Unreachable(id, why) => host.handle_dial_failed(now(), id, why),
//!             Ready::Failed(id, cause) => host.handle_failure(now(), id, &cause),
//!         }
//!     }
//!     host.handle_timeout(now());
//! }
//! # }
//! ```
//!
//! The feature `mio` of the crate `septa` has this loop ready made.
//!
//! # Layers
//!
//! The index leaves out the wire-level modules `multistream`, `noise`, `yamux`, `tls`, `protocol` and `buf`. They are
//! public, and documented in their source. [`connection`] and [`services`] have the types that applications need of them.
//!
//! ```text
//! group                      closes a machine to peers without a shared key
//! machine                    protocols among peers as state machines, run on a host
//! host                       a node with all its connections, for one event loop
//! node                       many peers: dialing, admission, duplicate connections; does no I/O
//! link                       the messages between a connection and its node
//! connection                 one secure, multiplexed connection over any ordered byte stream
//!   multistream noise yamux  the wire protocols, each usable on its own
//!   tls                      certificates and records of TLS 1.3; the crate septa-tls adds the handshake
//!   websocket                the HTTP upgrade and the frames of `/ws`, below all of these
//!     buf crypto identity    block queues; the provider trait; keys and peer ids
//!       time seed varint protobuf multiaddr multibase protocol_id
//! signed_envelope            data signed by a peer, which other peers can pass on
//!   peer_record              the signed addresses of a peer
//! requests                   requests and responses, as a machine
//! channel                    messages as a machine; their parts, those of requests, and the application handshake
//! metrics trace              counters and histograms as plain data; spans, and their context between processes
//! protocol                   ping, identify and perf: small state machines, one for each stream
//! ```
#![no_std]
#![cfg_attr(
    test,
    allow(clippy::arithmetic_side_effects, clippy::indexing_slicing, clippy::float_arithmetic, clippy::unreachable)
)]

extern crate alloc;
#[cfg(feature = "fuzzer")]
extern crate std;

mod any_error;
pub mod buf;
pub mod channel;
mod collections;
pub mod connection;
#[cfg(any(feature = "multiaddr", feature = "libp2p-identity"))]
mod conversions;
pub mod crypto;
mod entry_point;
mod error_codes;
mod format;
mod grace;
pub mod group;
mod heap;
pub mod hints;
pub mod host;
pub mod identity;
mod invariant;
pub mod link;
pub mod logging;
pub mod machine;
pub mod metrics;
pub mod multiaddr;
mod multibase;
pub mod multistream;
pub mod node;
pub mod noise;
pub mod opener;
pub mod peer_record;
pub mod pnet;
pub mod progress;
pub mod protobuf;
pub mod protocol;
mod protocol_id;
pub mod quic;
pub mod requests;
mod room;
mod seed;
pub mod seed_options;
pub mod services;
pub mod shares;
pub mod signed_envelope;
mod stream_id;
pub mod sync;
#[cfg(feature = "fuzzer")]
pub mod testing;
#[cfg(feature = "json")]
pub mod text_file;
pub mod time;
pub mod tls;
pub mod trace;
pub mod validation;
pub mod varint;
pub mod websocket;
pub mod yamux;

pub use any_error::AnyError;
pub use connection::Connection;
#[cfg(feature = "typed")]
pub use format::Format;
pub use format::FormatError;
pub use host::Host;
pub use identity::{Identity, InvalidPeerId, PeerId, PublicKey};
pub use link::{ConnectionId, ExpectedPeer, Link, Role};
pub use multiaddr::{AddressError, Multiaddr, ToMultiaddr};
pub use peer_record::SignedPeerRecord;
pub use pnet::SwarmKey;
pub use protocol_id::{InvalidProtocolId, MAX_PROTOCOL_ID_LEN, ProtocolId, ProtocolSet};
pub use seed::{Seed, SeedStream};
pub use time::Instant;
pub use validation::InvalidConfig;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
