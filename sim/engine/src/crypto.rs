//! Which ciphers a simulation uses.

use std::sync::Arc;

use septa_core::crypto::{Provider, RustCrypto};
use serde::{Deserialize, Serialize};

/// The choice between real and fast ciphers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Crypto {
    /// The insecure ciphers of [`FastCrypto`](crate::FastCrypto).
    Fast,
    /// The pure Rust ciphers of `septa-core`.
    Real,
}

impl Crypto {
    /// Returns the provider of these ciphers.
    pub fn provider(self) -> Arc<dyn Provider> {
        match self {
            Self::Fast => Arc::new(crate::FastCrypto),
            Self::Real => Arc::new(RustCrypto),
        }
    }
}
