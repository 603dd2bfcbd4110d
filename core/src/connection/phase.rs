//! The phases of a connection and what each holds.

use alloc::{boxed::Box, vec::Vec};

use super::{negotiation::Negotiation, streams::Streams};
use crate::{ExpectedPeer, PeerId, PublicKey, Seed, multistream::FirstBytes, noise};

/// The phase of a connection. Phases are entered only in this order, and any of them can be skipped on the way to
/// `Closed`.
///
/// | phase | left for | when |
/// |---|---|---|
/// | `Negotiating` | `Handshaking` | `/noise` is agreed |
/// | | `Closed` | error, end of stream, timeout, `close` |
/// | `Handshaking` | `Secured` | Noise is done and the peer is the expected one |
/// | | `Closed` | error, end of stream, timeout, `close` |
/// | `Secured` | `Open` | the muxer is agreed *and* the peer is admitted |
/// | | `Lingering` | denied or broken, and Yamux was agreed early: a GoAway tells the peer |
/// | | `Closed` | error, end of stream with nothing waiting, timeout, `close`, otherwise denied |
/// | `Open` | `Lingering` | drained after `close` or a failed application handshake |
/// | | | GoAway received, or the peer broke a rule |
/// | | `Closed` | end of stream, transport error, write stall, keep-alive timeout |
/// | `Lingering` | `Closed` | end of stream, transport error, or the linger timeout |
/// | | `Closed` | the peer broke a rule and keeps sending |
pub(super) enum Phase {
    /// multistream-select for the security protocol, in the clear.
    Negotiating(Box<Clear>),
    /// The Noise handshake.
    Handshaking(Box<noise::Handshake>),
    /// The peer is authenticated. The muxer is being negotiated and admission is being decided.
    Secured(Box<Upgrade>),
    /// Streams can be used. Includes draining.
    Open(Box<Streams>),
    /// The last bytes are sent, and the rest of the input is read and discarded until the peer closes: if a socket is
    /// closed with unread input, the kernel drops data in flight.
    Lingering(Option<Box<Streams>>),
    /// The transport can be dropped. Buffered stream data stays readable.
    Closed(Option<Box<Streams>>),
}

/// State of the first phase.
pub(super) struct Clear {
    pub(super) negotiation: Negotiation,
    pub(super) handshake: Prepared,
    pub(super) first: FirstBytes,
}

/// The Noise handshake that follows the negotiation.
///
/// The dialer makes only one proposal, so it sends its first handshake message along and saves a round trip, as
/// rust-libp2p does. A listener that refuses the proposal takes that message for garbage and closes the connection,
/// which is all that it could do anyway.
pub(super) enum Prepared {
    Initiator(Box<noise::Handshake>),
    Responder(Seed, ExpectedPeer),
}

/// State between the handshake and the first stream.
pub(super) struct Upgrade {
    pub(super) muxer: Muxer,
    pub(super) admitted: bool,
    /// Plaintext for the muxer that waits for admission, at most [`MAX_RECV`](super::MAX_RECV) bytes.
    pub(super) pending: Vec<u8>,
    /// The peer has closed its side after `pending`. Handled once the peer is admitted, because `pending` can hold
    /// everything that it wanted to send.
    pub(super) ended: bool,
}

/// Progress of choosing the muxer.
pub(super) enum Muxer {
    /// multistream-select inside the secured channel.
    Negotiating(Negotiation),
    /// Agreed inside the Noise handshake; the first plaintext must be Yamux.
    AgreedEarly,
    /// Agreed by multistream-select.
    Agreed,
}

/// The identity that Noise has proved.
pub(super) struct Secured {
    pub(super) peer: PeerId,
    /// `None` if the peer id contains the key, as it does for Ed25519: a decoded key takes much memory and is rarely
    /// needed.
    pub(super) public_key: Option<Box<PublicKey>>,
    pub(super) handshake_hash: [u8; 32],
    /// Whether the peer can handle a stream that ends before its protocol is agreed.
    pub(super) takes_early_end: bool,
    /// Whether the peer is another node with this end's identity.
    pub(super) is_twin: bool,
}
