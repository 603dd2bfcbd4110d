//! The phases of a connection and what each holds.

use alloc::{boxed::Box, vec::Vec};

use super::{
    mux::Mux,
    negotiation::Negotiation,
    security::{Prepared, Securing},
    streams::Streams,
};
use crate::{Instant, multistream::FirstBytes, quic};

/// The phase of a connection. Phases are entered only in this order, and any of them can be skipped on the way to
/// `Closed`.
///
/// | phase | left for | when |
/// |---|---|---|
/// | `Negotiating` | `Handshaking` | the security protocol is agreed |
/// | | `Lingering` | the listener has refused, and the dialer's handshake followed the proposal |
/// | | `Closed` | error, end of stream, timeout, `close` |
/// | `Handshaking` | `Secured` | the handshake is done and the peer is the expected one |
/// | | `Lingering` | the TLS handshake failed: an alert tells the peer |
/// | | `Closed` | error, end of stream, timeout, `close` |
/// | `QuicHandshake` | `Secured` | the same, over QUIC. It is the first phase there |
/// | | `Lingering` | error or `close`: a CONNECTION_CLOSE tells the peer |
/// | | `Closed` | timeout |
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
    /// The handshake of Noise or TLS.
    Handshaking(Box<Securing>),
    /// The handshake of QUIC.
    QuicHandshake(quic::Boxed<quic::Session>),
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

impl Phase {
    /// Ends the phase, and returns its streams. Those of QUIC exist in every phase, and hold its last datagrams.
    pub(super) fn into_streams(self, now: Instant) -> Option<Box<Streams>> {
        let session = match self {
            Self::Open(streams) => return Some(streams),
            Self::Lingering(streams) | Self::Closed(streams) => return streams,
            Self::QuicHandshake(session) => session,
            Self::Secured(upgrade) => match upgrade.muxer {
                Muxer::Quic(session) => session,
                _ => return None,
            },
            Self::Negotiating(_) | Self::Handshaking(_) => return None,
        };
        Some(Box::new(Streams::new(Mux::Quic(session), now, None)))
    }
}

/// State of the first phase.
pub(super) struct Clear {
    pub(super) negotiation: Negotiation,
    pub(super) handshake: Prepared,
    pub(super) first: FirstBytes,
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
    /// Whether a failover has held back the end of the handshake.
    pub(super) was_held: bool,
    /// The checks so far, if a [late](super::late_handshake) dialer waits for a sign of its listener.
    pub(super) listener_checks: Option<u8>,
}

/// Progress of choosing the muxer.
pub(super) enum Muxer {
    /// multistream-select inside the secured channel.
    Negotiating(Negotiation),
    /// Agreed inside the handshake; the first plaintext must be Yamux.
    AgreedEarly,
    /// Agreed by multistream-select.
    Agreed,
    /// The transport has its own streams.
    Quic(quic::Boxed<quic::Session>),
}
