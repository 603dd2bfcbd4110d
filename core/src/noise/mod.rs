//! noise-libp2p: `Noise_XX_25519_ChaChaPoly_SHA256`, libp2p identities and early muxer negotiation.
//!
//! Build [`Credentials`] once per node and a [`Handshake`] per connection. Exchange bytes through
//! [`handle_recv`](Handshake::handle_recv) and [`poll_transmit`](Handshake::poll_transmit) until
//! [`finish`](Handshake::finish) returns [`Finished`]. That holds the peer's identity, a [`Sealer`] for outgoing
//! records and an [`Opener`] for incoming ones.
//!
//! ```
//! # use std::sync::Arc;
//! # use septa_core::{ExpectedPeer, Identity, Seed, crypto::RustCrypto, noise::{Credentials, Handshake}};
//! # let credentials = |byte| {
//! #     let identity = Identity::generate(Seed::from_bytes([byte; 32]));
//! #     Arc::new(Credentials::new(&identity, Arc::new(RustCrypto), Seed::from_bytes([byte; 32])))
//! # };
//! let (ours, theirs) = (credentials(1), credentials(2));
//! let server = theirs.peer_id();
//! let expected = ExpectedPeer::Exactly(server);
//! let mut initiator = Handshake::initiator(ours, expected, &[], Seed::from_bytes([3; 32]));
//! let mut responder = Handshake::responder(theirs, ExpectedPeer::Any, &[], Seed::from_bytes([4; 32]));
//!
//! let mut wire = [0; 1024];
//! while initiator.wants_transmit() || responder.wants_transmit() {
//!     let sent = initiator.poll_transmit(&mut wire);
//!     responder.handle_recv(&wire[..sent])?;
//!     let sent = responder.poll_transmit(&mut wire);
//!     initiator.handle_recv(&wire[..sent])?;
//! }
//! let mut client = initiator.finish().expect("the handshake is complete");
//! let mut server = responder.finish().expect("the handshake is complete");
//!
//! wire[2..7].copy_from_slice(b"hello");
//! let sent = client.sealer.seal_in_place(&mut wire, 5).expect("it fits");
//! assert_eq!(server.opener.open_in_place(&mut wire[..sent])?, b"hello");
//! # Ok::<(), septa_core::noise::Error>(())
//! ```
//!
//! The implementation adds three guarantees to the Noise specification:
//!
//! * The initiator verifies the responder's identity before revealing its own.
//! * An all-zero Diffie-Hellman result is rejected.
//! * At most one handshake message is buffered.

mod cipher_state;
mod credentials;
mod handshake;
mod key_log;
mod keys;
mod payload;
mod record;
#[cfg(feature = "testing")]
pub(crate) mod scripted;
mod symmetric_state;
mod xx;

// Every test runs once per provider. `Tested` names the provider under test.
#[cfg(test)]
#[path = "."]
mod with_rust_crypto {
    use crate::crypto::RustCrypto as Tested;

    #[path = "tests/mod.rs"]
    mod tests;
}
#[cfg(test)]
#[cfg(feature = "aws-lc-rs")]
#[path = "."]
mod with_aws_lc {
    use crate::crypto::AwsLc as Tested;

    #[path = "tests/mod.rs"]
    #[expect(clippy::duplicate_mod, reason = "the same tests with another provider")]
    mod tests;
}

use zeroize::ZeroizeOnDrop;

pub use credentials::{Credentials, STATIC_KEY_SIGNING_LEN, StaticKey};
pub use handshake::{Finished, Handshake};
pub use key_log::{InvalidKeyLogLine, KeyLog, TransportKeys};
pub use payload::{MAX_MUXERS_RECEIVED, MAX_MUXERS_SENT, MAX_PAYLOAD_LEN};
pub use record::{MAX_RECORD_LEN, MAX_RECORD_PLAINTEXT, Opener, RECORD_HEADER_LEN, RECORD_OVERHEAD, SealError, Sealer};
pub(crate) use record::{body_len_bytes, record_len};

use crate::{PeerId, ProtocolId, identity, protobuf};

/// The protocol's name in multistream-select.
pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/noise");

/// Why a handshake or a record was rejected.
///
/// Every error except [`RecordIncomplete`](Self::RecordIncomplete) is fatal to the connection. Secrets are wiped,
/// pending output is dropped, and every later call returns the same error.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A handshake message is too short for the keys and tags it must hold.
    #[error("a handshake message is too short")]
    MessageTooShort,
    /// A handshake message announces a payload over [`MAX_PAYLOAD_LEN`]. Detected before any of it is stored.
    #[error("a handshake payload is larger than {MAX_PAYLOAD_LEN} bytes")]
    PayloadTooLarge,
    /// The first message carries a payload, which would be neither encrypted nor authenticated.
    #[error("the first handshake message carries a payload")]
    UnexpectedPayload,
    /// A message or record failed authentication: it was altered, or the peer has the wrong keys.
    #[error("a message is not authentic")]
    Decrypt,
    /// One of the peer's keys is a point of small order, which would make the shared secret predictable.
    #[error("the peer's Diffie-Hellman key is of small order")]
    ZeroDh,
    /// The handshake payload is not a valid protobuf message of the expected form.
    #[error("the handshake payload is malformed: {0}")]
    MalformedPayload(protobuf::Error),
    /// The handshake payload has no identity key.
    #[error("the handshake payload has no identity key")]
    MissingIdentityKey,
    /// The handshake payload has no signature.
    #[error("the handshake payload has no signature")]
    MissingSignature,
    /// The identity key is of an unknown type, or is not a valid key of its type.
    #[error("the identity key cannot be used: {0}")]
    IdentityKey(identity::Error),
    /// The identity key did not sign the static key of this handshake.
    #[error("the identity's signature of the static key is not valid")]
    BadSignature,
    /// The peer authenticated with a different identity than expected.
    #[error("expected peer {expected}, found {found}")]
    WrongPeer {
        /// The expected peer.
        expected: PeerId,
        /// The peer that answered.
        found: PeerId,
    },
    /// The peer lists more than [`MAX_MUXERS_RECEIVED`] muxers.
    #[error("the peer lists more than {MAX_MUXERS_RECEIVED} muxers")]
    TooManyMuxers,
    /// Both ends list muxers and share none.
    #[error("no muxer in common")]
    NoMuxerInCommon,
    /// A record is shorter than its tag.
    #[error("a record is shorter than its tag")]
    RecordTooShort,
    /// All 2^64 - 1 nonces of the receiving key are used.
    #[error("the receiving key has no nonce left")]
    NonceExhausted,
    /// The caller's buffer is not exactly one whole record. The state is unchanged.
    #[error("the buffer is not exactly one record")]
    RecordIncomplete,
}

// Checks at compile time that every type that holds a secret wipes it on drop.
const _: () = {
    const fn wipes<T: ZeroizeOnDrop + ?Sized>() {}
    wipes::<dyn crate::crypto::AeadKey>();
    wipes::<dyn crate::crypto::X25519Key>();
    wipes::<cipher_state::CipherState>();
    wipes::<symmetric_state::SymmetricState>();
    wipes::<TransportKeys>();
    wipes::<keys::KeyPair>();
    wipes::<keys::SharedSecret>();
    wipes::<xx::Secrets>();
    wipes::<xx::InitiatorStart>();
    wipes::<xx::InitiatorWaiting>();
    wipes::<xx::InitiatorVerifying>();
    wipes::<xx::ResponderStart>();
    wipes::<xx::ResponderAnswering>();
    wipes::<xx::ResponderWaiting>();
    wipes::<StaticKey>();
    wipes::<Credentials>();
    wipes::<Handshake>();
    wipes::<Finished>();
    wipes::<Sealer>();
    wipes::<Opener>();
};
