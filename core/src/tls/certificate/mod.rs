//! Self-signed X.509 certificates whose key a libp2p identity has signed (libp2p-tls, peer authentication).

mod chain;
mod der;
mod own;
mod peer;
#[cfg(test)]
mod tests;
mod validity;

pub use chain::ChainEntry;
pub use own::Certificate;
pub use peer::{MAX_CERTIFICATE_LEN, PeerCertificate, SignatureScheme};
