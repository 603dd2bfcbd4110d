//! Identify: the listener of the stream sends information about itself and ends the stream.
//!
//! It sends one message, or several that the reader merges. In identify push, the dialer sends the same information
//! unprompted when it changes.
//!
//! Everything that a peer sends here is a claim, and only two parts can be verified. One is a signed peer record. The
//! other is the public key, which is compared with the key that the connection authenticated and never overrides it.

mod dialer;
mod listener;
mod message;
mod push;
mod remote;
mod split;

pub use dialer::{ClaimedKey, ClaimedRecord, Dialer, Received};
pub use listener::Listener;
pub use push::{PushOutcome, PushSchedule};
pub use remote::{RemoteInfo, Ticket};
pub use split::Omitted;

use alloc::{string::String, vec::Vec};
use core::time::Duration;

use crate::{Multiaddr, ProtocolId, PublicKey, protobuf};

/// The name of the protocol.
pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/ipfs/id/1.0.0");

/// The name of identify push.
pub const PUSH_PROTOCOL: ProtocolId = ProtocolId::from_static("/ipfs/id/push/1.0.0");

/// Maximum number of pushes that a connection should read concurrently.
///
/// Stops a peer from filling memory by opening many streams. An honest peer opens a second one only if its information
/// changes during the first.
pub const MAX_INBOUND_PUSHES: usize = 4;

/// Minimum time between the starts of two pushes on one connection.
///
/// Changes in between are coalesced, so a node that changes constantly does not flood its peers.
pub const MIN_PUSH_INTERVAL: Duration = Duration::from_secs(1);

/// Longest first message that is sent, in bytes without its length. rust-libp2p reads only the first message, and none
/// that is longer. Further messages have at most [`MAX_MESSAGE_LEN`] bytes.
pub const MAX_SENT_MESSAGE_LEN: usize = 4096;

/// Maximum number of messages sent on one stream. go-libp2p refuses all of them if there are ten.
pub const MAX_SENT_MESSAGES: usize = 9;

/// Longest message that is accepted, in bytes without its length. Stops a peer from filling buffers: a longer one is
/// refused as soon as its length is known.
pub const MAX_MESSAGE_LEN: usize = 8192;

/// Maximum number of messages read from one stream; further ones are ignored. go-libp2p splits its information into
/// two. Stops a peer that never ends the stream.
pub const MAX_MESSAGES: usize = 10;

/// How long the dialer waits for the end of the stream.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of protocols kept for one peer; the rest is dropped. Stops a peer from filling memory.
pub const MAX_PROTOCOLS: usize = 1024;

/// Maximum number of addresses kept for one peer; the rest is dropped. Stops a peer from filling the address book and
/// from making this node dial others.
pub const MAX_LISTEN_ADDRS: usize = 500;

/// Longest protocol or agent version that is kept, in bytes; the rest is cut off. Stops a peer from flooding logs and
/// displays with text.
pub const MAX_TEXT_LEN: usize = 256;

/// Information that a peer sends about itself.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Info {
    /// The key that the peer id is derived from. Required for sending, because other implementations refuse a message
    /// without it.
    pub public_key: Option<PublicKey>,
    /// Addresses at which the peer claims to be reachable. Nothing proves that it is.
    pub listen_addrs: Vec<Multiaddr>,
    /// The protocols that the peer serves. Names that cannot be proposed, because they are too long or otherwise
    /// invalid, are not kept.
    pub protocols: Vec<ProtocolId>,
    /// The address of the reader's end of the connection, as the peer saw it. Only a hint: a peer can send any
    /// address.
    pub observed_addr: Option<Multiaddr>,
    /// The family of protocols, such as `ipfs/0.1.0`. Untrusted text; see `agent_version`.
    pub protocol_version: Option<String>,
    /// Program and version, such as `kubo/0.30.0`.
    ///
    /// Untrusted text. When received, it has at most [`MAX_TEXT_LEN`] bytes, and characters that control a terminal or
    /// the direction of writing are replaced by U+FFFD. It may still try to deceive a human or a log parser; quote it.
    pub agent_version: Option<String>,
    /// A signed envelope with the peer's addresses, neither opened nor verified here. `None` in the result of a
    /// [`Dialer`]; see [`Received::peer_record`].
    pub signed_peer_record: Option<Vec<u8>>,
}

/// Why the message cannot be sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// The public key is missing.
    #[error("an identify message needs the public key")]
    NoPublicKey,
    /// The message would be longer than [`MAX_SENT_MESSAGE_LEN`]. A [`Listener`] splits such information into several
    /// messages.
    #[error("the identify message has {len} bytes; peers read at most 4096")]
    TooLong {
        /// The length in bytes.
        len: usize,
    },
    /// More than [`MAX_SENT_MESSAGES`] messages would be needed; announce fewer addresses or protocols.
    #[error(
        "too much identify information: {} protocols, {} addresses and {} signed records would be left out",
        .omitted.protocols,
        .omitted.listen_addrs,
        u8::from(.omitted.signed_peer_record)
    )]
    TooMuch {
        /// The entries that do not fit.
        omitted: Omitted,
    },
}

/// Why the peer did not identify itself. The state machine stays failed; the stream must be reset.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A message is longer than [`MAX_MESSAGE_LEN`].
    #[error("an identify message is longer than 8192 bytes")]
    MessageTooLong,
    /// The length of a message is not in its shortest form.
    #[error("the length of an identify message is not in its shortest form")]
    LengthNotMinimal,
    /// A message is not valid protobuf of the expected form.
    #[error("an identify message cannot be read: {0}")]
    Malformed(#[from] protobuf::Error),
    /// The stream ended before the first message or inside one.
    #[error("the identify stream ended before its message was complete")]
    UnexpectedEof,
    /// No complete message arrived within [`TIMEOUT`].
    #[error("the peer did not identify itself within 10 seconds")]
    Timeout,
}
