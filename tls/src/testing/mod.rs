//! Helpers for tests and fuzzers. Requires the feature `testing`, which only adds items.

pub mod fuzz;

use std::sync::Arc;

use septa_core::{Seed, crypto::Provider, noise::Credentials, testing::identity};

use crate::Tls;

/// Returns the TLS side of [`identity`]`(number)`, with a certificate that depends on `number` only.
pub fn tls(number: u8, provider: Arc<dyn Provider>) -> Tls {
    Tls::new(Arc::new(identity(number)), provider, Seed::from_bytes([number; 32]))
}

/// Returns credentials of [`identity`]`(number)` for both protocols. `configure` can change the settings of TLS.
pub fn credentials(number: u8, provider: Arc<dyn Provider>, configure: impl FnOnce(Tls) -> Tls) -> Arc<Credentials> {
    let tls = Arc::new(configure(tls(number, provider.clone())));
    Arc::new(Credentials::new(&identity(number), provider, Seed::from_bytes([number; 32])).with_tls(tls))
}
