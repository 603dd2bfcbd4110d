//! Securing a connection: choosing between Noise and TLS, and running the handshake of the chosen one.

use alloc::{boxed::Box, vec::Vec};
use core::fmt;

use super::{
    config::{Config, DialSecurity},
    error::ProtocolError,
    negotiation::{Negotiation, YAMUX},
    records::Records,
};
use crate::{
    ExpectedPeer, PeerId, ProtocolId, PublicKey, Role, Seed,
    heap::{MIN_WINDOW, Scale},
    noise::{self, Credentials},
    sync::Arc,
    tls::{self, CipherSuite},
    yamux::INITIAL_WINDOW,
};

/// Yamux between two Septa nodes, which use their extensions. Other implementations skip the name.
const ALPN_SEPTA: &[u8] = b"/yamux/1.0.0+receipts";
/// Yamux at once (libp2p, inlined muxer negotiation).
const ALPN_YAMUX: &[u8] = b"/yamux/1.0.0";
/// `libp2p` leaves the muxer to multistream-select. It is all that rust-libp2p offers.
/// A peer without ALPN is treated alike, as in go-libp2p.
const ALPN: [&[u8]; 3] = [ALPN_SEPTA, ALPN_YAMUX, b"libp2p"];

/// How a connection is encrypted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Security {
    /// Noise, with ChaCha20-Poly1305.
    Noise,
    /// TLS 1.3.
    Tls(CipherSuite),
    /// QUIC, whose handshake is that of TLS 1.3.
    Quic(CipherSuite),
}

impl Security {
    /// The protocol's standard name in multistream-select. For QUIC, which needs none, it is that of TLS.
    pub fn protocol(self) -> ProtocolId {
        match self {
            Self::Noise => noise::PROTOCOL,
            Self::Tls(_) | Self::Quic(_) => tls::PROTOCOL,
        }
    }
}

impl fmt::Display for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Noise => "Noise (ChaCha20-Poly1305)",
            Self::Tls(CipherSuite::Aes128Gcm) => "TLS 1.3 (AES-128-GCM)",
            Self::Tls(CipherSuite::ChaCha20Poly1305) => "TLS 1.3 (ChaCha20-Poly1305)",
            Self::Quic(CipherSuite::Aes128Gcm) => "QUIC (AES-128-GCM)",
            Self::Quic(CipherSuite::ChaCha20Poly1305) => "QUIC (ChaCha20-Poly1305)",
        })
    }
}

/// The identity that the handshake has proved.
pub(super) struct Secured {
    pub(super) peer: PeerId,
    /// `None` if the peer id contains the key, as it does for Ed25519: a decoded key takes much memory and is rarely
    /// needed.
    pub(super) public_key: Option<Box<PublicKey>>,
    pub(super) channel_binding: [u8; 32],
    pub(super) security: Security,
    /// Whether the peer has announced Septa's extensions, such as receipts and a stream that ends before its protocol is
    /// agreed.
    pub(super) is_septa: bool,
    /// Whether the peer is known to keep unread data when the connection ends.
    ///
    /// Over Yamux, that holds for those that name their muxer in the handshake: Septa, go-libp2p and js-libp2p. The
    /// agent of identify would tell less, because applications replace it.
    pub(super) keeps_unread: bool,
    /// Whether the peer is another node with this end's identity.
    pub(super) is_twin: bool,
    /// The credit with which a Yamux stream starts, and the most plaintext in a record to the peer, in bytes.
    pub(super) window: u32,
}

/// The result of either handshake.
pub(super) struct Established {
    pub(super) secured: Secured,
    pub(super) records: Records,
    /// Whether Yamux was agreed inside the handshake.
    pub(super) has_muxer: bool,
}

/// The handshake that follows the negotiation.
///
/// A dialer that makes only one proposal sends its first handshake message along and saves a round trip, as
/// rust-libp2p does. A listener that refuses the proposal takes that message for garbage and closes the connection,
/// which is all that it could do anyway.
pub(super) enum Prepared {
    Started(Box<Securing>),
    Waiting(Seed, ExpectedPeer),
}

/// What a handshake needs to know of its connection.
#[derive(Clone, Copy)]
pub(super) struct Local<'c> {
    pub(super) role: Role,
    pub(super) config: &'c Config,
    pub(super) credentials: &'c Arc<Credentials>,
}

impl Prepared {
    /// Starts to negotiate the security protocol, and appends the first output to `out`.
    pub(super) fn new(local: Local<'_>, expected: ExpectedPeer, seed: Seed, out: &mut Vec<u8>) -> (Negotiation, Self) {
        let only_noise = [local.credentials.renamed_noise().cloned().unwrap_or(noise::PROTOCOL)];
        let protocols: &[ProtocolId] = match (local.credentials.tls(), local.role, local.config.dial_security) {
            (None, ..) | (_, Role::Dialer, DialSecurity::Noise) => &only_noise,
            (_, Role::Dialer, DialSecurity::Tls) => &[tls::PROTOCOL],
            (_, Role::Dialer, DialSecurity::TlsOrNoise) | (_, Role::Listener, _) => &[tls::PROTOCOL, noise::PROTOCOL],
        };
        let mut negotiation = Negotiation::of_connection(local.role, protocols);
        negotiation.drain_into(out);
        let prepared = Self::Waiting(seed, expected);
        match (local.role, protocols) {
            (Role::Dialer, [only]) => (negotiation, Self::Started(prepared.start(local, only, out))),
            _ => (negotiation, prepared),
        }
    }

    /// Returns the handshake of `protocol`, and appends its first message to `out` unless that was done before.
    pub(super) fn start(self, local: Local<'_>, protocol: &ProtocolId, out: &mut Vec<u8>) -> Box<Securing> {
        let (seed, expected) = match self {
            Self::Started(securing) => return securing,
            Self::Waiting(seed, expected) => (seed, expected),
        };
        let mut securing = Box::new(match local.credentials.tls().filter(|_| *protocol == tls::PROTOCOL) {
            Some(tls) => Securing::Tls(tls::RecordSplitter::new(tls.start(local.role, expected, &ALPN, seed))),
            None => {
                let start = match local.role {
                    Role::Dialer => noise::Handshake::initiator,
                    Role::Listener => noise::Handshake::responder,
                };
                let handshake = start(local.credentials.clone(), expected, &[YAMUX], seed).as_septa();
                let window = local.config.yamux.memory.scale().map(Scale::window);
                Securing::Noise(Some(handshake.asking_for_window(window)))
            }
        });
        securing.drain_into(out);
        securing
    }
}

/// A handshake in progress.
#[expect(clippy::large_enum_variant, reason = "always boxed as a whole")]
pub(super) enum Securing {
    /// `None` once it has returned its result.
    Noise(Option<noise::Handshake>),
    Tls(tls::RecordSplitter),
}

impl Securing {
    /// Processes input and appends the answer to `out`, which can be an alert after an error. Returns the number of
    /// bytes consumed, and the result with the last message.
    pub(super) fn handle_recv(
        &mut self,
        local: Local<'_>,
        data: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(usize, Option<Established>), ProtocolError> {
        match self {
            Self::Noise(slot) => {
                let Some(handshake) = slot else { return Ok((data.len(), None)) };
                let consumed = handshake.handle_recv(data)?;
                drain_noise(handshake, out);
                let finished = slot.take_if(|handshake| handshake.is_finished()).and_then(|done| done.finish().ok());
                Ok((consumed, finished.map(Established::by_noise)))
            }
            Self::Tls(exchange) => {
                let outcome = exchange.handle_recv(data);
                exchange.drain_into(out);
                let (consumed, finished) = outcome?;
                Ok((consumed, finished.map(|finished| Established::by_tls(local, finished))))
            }
        }
    }

    fn drain_into(&mut self, out: &mut Vec<u8>) {
        match self {
            Self::Noise(slot) => {
                if let Some(handshake) = slot {
                    drain_noise(handshake, out);
                }
            }
            Self::Tls(exchange) => exchange.drain_into(out),
        }
    }
}

fn drain_noise(handshake: &mut noise::Handshake, out: &mut Vec<u8>) {
    let mut step = [0; 256];
    loop {
        let n = handshake.poll_transmit(&mut step);
        match step.get(..n) {
            Some(bytes) if n > 0 => out.extend_from_slice(bytes),
            _ => return,
        }
    }
}

impl Established {
    fn by_noise(finished: noise::Finished) -> Self {
        let noise::Finished { peer, public_key, handshake_hash, muxer, is_septa, sealer, opener, is_twin, window } =
            finished;
        let public_key = unless_inlined(peer, public_key);
        let channel_binding = handshake_hash;
        let window = window.and_then(|window| u32::try_from(window).ok());
        let window = window.map_or(INITIAL_WINDOW, |window| window.clamp(MIN_WINDOW, INITIAL_WINDOW));
        Self {
            secured: Secured {
                peer,
                public_key,
                channel_binding,
                security: Security::Noise,
                is_septa,
                keeps_unread: muxer.is_some(),
                is_twin,
                window,
            },
            records: Records::of_noise(sealer, opener),
            has_muxer: muxer.is_some(),
        }
    }

    fn by_tls(local: Local<'_>, finished: tls::Finished) -> Self {
        let tls::Finished { public_key, has_own_certificate, alpn, channel_binding, suite, sending, receiving } =
            finished;
        let peer = public_key.peer_id();
        let provider = local.credentials.provider();
        let is_septa = alpn.as_deref() == Some(ALPN_SEPTA);
        let has_muxer = is_septa || alpn.as_deref() == Some(ALPN_YAMUX);

        Self {
            secured: Secured {
                peer,
                public_key: unless_inlined(peer, public_key),
                channel_binding,
                security: Security::Tls(suite),
                is_septa,
                keeps_unread: has_muxer,
                window: INITIAL_WINDOW,
                is_twin: peer == local.credentials.peer_id() && !has_own_certificate,
            },
            records: Records::of_tls(
                tls::Framer::new(local.config.tls_records_per_key),
                tls::Sealer::new(provider.clone(), suite, sending),
                tls::Opener::new(provider.clone(), suite, receiving, local.role),
            ),
            has_muxer,
        }
    }
}

/// Keeps the key only if the peer id does not contain it.
fn unless_inlined(peer: PeerId, public_key: PublicKey) -> Option<Box<PublicKey>> {
    (!peer.is_inlined()).then(|| Box::new(public_key))
}
