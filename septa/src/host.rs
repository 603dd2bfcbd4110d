//! A node without I/O, for your own event loop. It works without `std`.
//!
//! A [`Host`] dials, accepts, reconnects, encrypts and carries streams. Your loop repeats three steps:
//!
//! 1. Call [`Host::poll`] until it returns `None`. Each [`Output`] is an [`Action`] on a socket, bytes to send, or an
//!    [`Event`] for your application.
//! 2. Wait until a socket is ready, or until [`Host::poll_timeout`].
//! 3. Report what has happened with the `handle_*` methods, and call [`Host::handle_timeout`].
//!
//! This application sends a message to each peer that connects, and collects the reply:
//!
//! ```
//! use septa::{
//!     Event::Opened,
//!     Instant, ProtocolId,
//!     host::{Event, Host},
//! };
//!
//! const ECHO: ProtocolId = ProtocolId::from_static("/echo/1");
//!
//! fn handle(host: &mut Host, now: Instant, event: Event, reply: &mut Vec<u8>) -> septa::Result<()> {
//!     match event {
//!         Event::Node(Opened { peer, .. }) => {
//!             let stream = host.open(now, &peer, &[ECHO])?;
//!             host.write(stream, b"hello")?;
//!         }
//!         Event::Negotiated { stream, .. } | Event::Readable { stream, .. } => {
//!             host.read_available(stream, reply)?;
//!         }
//!         _ => {}
//!     }
//!     Ok(())
//! }
//! ```
//!
//! The example `own_loop` is a whole program, and the repository's `docs/embedding/host.md` is the guide. For a single
//! peer over any byte stream, a [`Connection`] is enough.

#[cfg(feature = "aws-lc-rs")]
pub use septa_core::crypto::AwsLc;
pub use septa_core::{
    Connection, ConnectionId, ExpectedPeer, Link,
    channel::{Channel, Event as ChannelEvent, Flush},
    connection::{Event as ConnectionEvent, Stream, TRANSMIT_BUFFER},
    crypto::RustCrypto,
    host::{Action, Datagrams, Event, Host, HostBuilder, Output, Running, StreamId},
    node::{DialFailure, Endpoints, Snapshot, WallTime},
    noise::Credentials,
    opener::{OpenFailure, OpenId, OpenOutcome, Opener},
    protocol::identify::Info,
    requests::{Event as RequestsEvent, InboundId, OutboundId, Request, Requests},
    sync::Arc,
};
#[cfg(feature = "async")]
pub use septa_driver::adapter::{new_seed, set_congestion};
#[cfg(feature = "quic")]
pub use septa_quic::Quic;
#[cfg(feature = "tls")]
pub use septa_tls::Tls;

/// Further types that the methods of this module take or return.
pub mod types {
    #[cfg(feature = "tls")]
    pub use septa_core::tls::Certificate;
    pub use septa_core::{
        host::{MachineId, Parts},
        link::{ToConnection, ToNode},
        machine::Carrier,
        node::{
            Action as NodeAction, AttemptId, Book, BookLimits, Changes, DialId, LimitNear, Node, Punch, Restored,
            Route, book::AddrAdded,
        },
        noise::StaticKey,
        protocol::identify::Omitted,
    };
}
