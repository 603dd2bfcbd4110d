//! The TLS 1.3 handshake of libp2p, run by rustls.
//!
//! [`Tls`] implements [`septa_core::tls::Handshaker`]. Pass it to
//! [`Credentials::with_tls`](septa_core::noise::Credentials::with_tls). rustls takes part only until the handshake is
//! complete, and no type of it is part of this interface.
#![forbid(unsafe_code)]

mod config;
mod crypto;
mod handshake;
mod handshaker;
#[cfg(feature = "quic")]
pub mod quic;
mod signer;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod verifier;

pub use handshaker::Tls;

/// Whether this processor has AES instructions, for [`Tls::aes_instructions`].
///
/// Detected on x86, and on 64-bit ARM under Linux, Android and Apple's systems. False elsewhere. A simulation must not
/// call it, or its results would depend on the machine.
pub fn has_aes_instructions() -> bool {
    aes::hardware_accelerated()
}

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
