//! Why a TLS handshake, a certificate or a record was rejected.

use alloc::string::String;
use core::fmt;

use crate::{PeerId, identity};

/// Why a handshake or a record was rejected. Every error is fatal to the connection.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// This end refused the peer's certificate.
    #[error("the peer's certificate {0}")]
    Certificate(#[from] CertificateError),
    /// The peer authenticated with a different identity than expected.
    #[error("expected peer {expected}, found {found}")]
    WrongPeer {
        /// The expected peer.
        expected: PeerId,
        /// The peer that answered.
        found: PeerId,
    },
    /// The peer refused this end's certificate. A dialer learns this only after its own handshake is complete.
    #[error("the peer refused this node's certificate ({0}); {advice}", advice = self.advice())]
    CertificateRefused(Alert),
    /// The peer sent another fatal alert.
    #[error("the peer ended TLS with the alert {0}")]
    Alert(Alert),
    /// The handshake failed for a reason that the [`Handshaker`](super::Handshaker) describes.
    #[error("the handshake failed: {0}")]
    Handshake(String),
    /// The peer's handshake exceeds [`MAX_HANDSHAKE_LEN`](super::MAX_HANDSHAKE_LEN). Detected before it is stored.
    #[error("the handshake is longer than {} bytes", super::MAX_HANDSHAKE_LEN)]
    HandshakeTooLong,
    /// A record header has the wrong content type, or a length that RFC 8446, section 5.2, forbids.
    #[error("a record has an invalid type or length")]
    InvalidRecord,
    /// A record failed authentication: it was altered, or the peer has the wrong keys.
    #[error("a record is not authentic")]
    Decrypt,
    /// An authentic record holds a message that is malformed, or not allowed after the handshake.
    #[error("a record holds an unexpected message")]
    UnexpectedMessage,
    /// More than [`MAX_RECORDS_WITHOUT_DATA`](super::MAX_RECORDS_WITHOUT_DATA) records in a row had no data.
    #[error("too many records in a row carry no data")]
    Flood,
}

crate::error_hints!(Error {
    Self::Certificate(error) => error.hint()?,
    Self::CertificateRefused(_) => "check that it allows this peer id, and its clock",
});

impl From<Alert> for Error {
    fn from(alert: Alert) -> Self {
        if alert.refuses_certificate() { Self::CertificateRefused(alert) } else { Self::Alert(alert) }
    }
}

/// Why a certificate was refused. The text continues "the certificate".
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CertificateError {
    /// It is not an X.509 v3 certificate in DER, or it is too long.
    #[error("is malformed or too long")]
    Malformed,
    /// The peer sent more than one certificate.
    #[error("is part of a chain")]
    Chain,
    /// Its key is neither P-256 with SHA-256 nor Ed25519. This concerns the certificate's key, not the identity.
    #[error("is signed with neither ECDSA P-256 nor Ed25519")]
    UnsupportedAlgorithm,
    /// It does not have exactly one libp2p extension.
    #[error("does not name exactly one libp2p identity")]
    NoIdentity,
    /// It has another extension that is marked critical.
    #[error("has an unknown critical extension")]
    CriticalExtension,
    /// The identity key is of an unknown type, or is not a valid key of its type.
    #[error("has an identity key that cannot be used: {0}")]
    IdentityKey(identity::Error),
    /// The identity did not sign the certificate's key, or that key did not sign the certificate or the handshake.
    #[error("has a signature that is not valid")]
    BadSignature,
    /// Its validity starts in the future. go-libp2p and js-libp2p start it an hour before their own time.
    #[error("is not valid yet; {}", self.advice())]
    NotValidYet,
    /// Its validity has ended.
    #[error("has expired; {}", self.advice())]
    Expired,
}

crate::error_hints!(CertificateError {
    Self::NotValidYet => "check the clocks of both machines",
    Self::Expired => "check the clocks of both machines",
});

/// The description in an alert (RFC 8446, section 6).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Alert(pub u8);

impl Alert {
    /// The orderly end of the sender's data.
    pub const CLOSE_NOTIFY: Self = Self(0);
    /// Announces [`CLOSE_NOTIFY`](Self::CLOSE_NOTIFY), and has no effect of its own.
    pub(super) const USER_CANCELED: Self = Self(90);

    fn refuses_certificate(self) -> bool {
        matches!(self.0, 42..=46 | 48 | 49 | 116)
    }
}

impl fmt::Display for Alert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            0 => "close_notify",
            10 => "unexpected_message",
            20 => "bad_record_mac",
            22 => "record_overflow",
            40 => "handshake_failure",
            42 => "bad_certificate",
            43 => "unsupported_certificate",
            44 => "certificate_revoked",
            45 => "certificate_expired",
            46 => "certificate_unknown",
            47 => "illegal_parameter",
            48 => "unknown_ca",
            49 => "access_denied",
            50 => "decode_error",
            51 => "decrypt_error",
            70 => "protocol_version",
            80 => "internal_error",
            116 => "certificate_required",
            120 => "no_application_protocol",
            other => return other.fmt(f),
        })
    }
}
