//! Identities, credentials and providers for tests.

use alloc::{sync::Arc, vec::Vec};

#[cfg(feature = "aws-lc-rs")]
use crate::crypto::AwsLc;
use crate::{
    Identity, Seed,
    crypto::{Provider, RustCrypto},
    noise::Credentials,
};

/// Returns the identity whose private key is the byte `number`, repeated 32 times.
pub fn identity(number: u8) -> Identity {
    Identity::from_ed25519_seed([number; 32])
}

/// Returns every provider that is compiled in, [`RustCrypto`] first.
pub fn providers() -> Vec<Arc<dyn Provider>> {
    let rust_crypto: Arc<dyn Provider> = Arc::new(RustCrypto);
    Vec::from([
        rust_crypto,
        #[cfg(feature = "aws-lc-rs")]
        Arc::new(AwsLc),
    ])
}

/// Returns the provider of a [`Pair`] or a [`RawPeer`] that names none.
///
/// This crate's own tests take the assembly of AWS-LC. They are often unoptimised, and RustCrypto's generic cipher would
/// then take most of their time. The tests of `crypto` and `noise` run with each provider.
pub(crate) fn default_provider() -> Arc<dyn Provider> {
    #[cfg(feature = "aws-lc-rs")]
    if cfg!(test) {
        return Arc::new(AwsLc);
    }
    Arc::new(RustCrypto)
}

/// Returns credentials of [`identity`]`(number)` with a static key that depends on `number` only.
pub fn credentials(number: u8) -> Arc<Credentials> {
    credentials_with(number, Arc::new(RustCrypto))
}

/// Returns [`credentials`] that use `provider`. The keys do not depend on the provider.
pub fn credentials_with(number: u8, provider: Arc<dyn Provider>) -> Arc<Credentials> {
    let seed = Seed::from_bytes([number; 32]);
    Arc::new(Credentials::new(&identity(number), provider, seed))
}
