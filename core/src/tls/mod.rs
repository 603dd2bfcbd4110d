//! libp2p-tls: TLS 1.3 with self-signed certificates that carry a libp2p identity.
//!
//! This module has everything but the handshake: the certificates, and the records that follow the handshake, which are
//! sealed and opened in place. A [`Handshaker`] runs the handshake and returns two traffic secrets. The crate
//! `septa-tls` implements it with rustls, which needs `std`. Pass one to
//! [`Credentials::with_tls`](crate::noise::Credentials::with_tls), and connections speak TLS as well as Noise.
//!
//! Certificates need the feature `tls`. They do not depend on the transport.

#[cfg(feature = "tls")]
mod certificate;
mod error;
mod framer;
mod handshake;
mod keys;
mod opener;
mod record;
#[cfg(test)]
mod tests;

#[cfg(feature = "tls")]
pub use certificate::ChainEntry;
#[cfg(feature = "tls")]
pub use certificate::{Certificate, MAX_CERTIFICATE_LEN, PeerCertificate, SignatureScheme};
pub use error::{Alert, CertificateError, Error};
pub(crate) use framer::Framer;
pub(crate) use handshake::RecordSplitter;
pub use handshake::{Finished, Handshake, Handshaker, MAX_HANDSHAKE_LEN};
#[cfg(all(feature = "testing", feature = "tls"))]
pub(crate) use keys::TrafficKey;
pub use keys::{CipherSuite, MAX_RECORDS_PER_KEY, TrafficSecret};
pub use opener::MAX_RECORDS_WITHOUT_DATA;
pub(crate) use opener::{Content, Opener};
pub(crate) use record::{HEADER_LEN, MAX_PLAINTEXT, OVERHEAD, Sealer, opened_content, record_len};

use crate::ProtocolId;

/// The protocol's name in multistream-select.
pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/tls/1.0.0");
