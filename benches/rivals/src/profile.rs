//! The settings of each variant.

use rustls::{SupportedCipherSuite, crypto::aws_lc_rs::cipher_suite};

/// The choices that distinguish the variants of TLS and of QUIC.
pub(crate) trait Profile: Send + Sync + 'static {
    const CLIENT_CERTIFICATE: bool = false;
    const BBR: bool = false;
    /// Whether QUIC uses the large MTU of loopback, as TCP does. Otherwise its datagrams fit Ethernet.
    const JUMBO: bool = false;

    fn suite() -> SupportedCipherSuite {
        cipher_suite::TLS13_AES_128_GCM_SHA256
    }
}

pub(crate) struct Aes;

impl Profile for Aes {}

pub(crate) struct ChaCha;

impl Profile for ChaCha {
    fn suite() -> SupportedCipherSuite {
        cipher_suite::TLS13_CHACHA20_POLY1305_SHA256
    }
}

/// Authenticates both ends, as libp2p does.
pub(crate) struct Mutual;

impl Profile for Mutual {
    const CLIENT_CERTIFICATE: bool = true;
}

pub(crate) struct Bbr;

impl Profile for Bbr {
    const BBR: bool = true;
}

pub(crate) struct Jumbo;

impl Profile for Jumbo {
    const JUMBO: bool = true;
}
