//! Presents this end's certificate to rustls, and signs with its key.

use std::sync::Arc;

use rustls::{
    Error, SignatureAlgorithm, SignatureScheme,
    sign::{CertifiedKey, Signer, SigningKey, SingleCertAndKey},
};
use septa_core::tls::Certificate;

/// Returns the resolver, for either role, that always chooses `certificate`.
pub(crate) fn resolver(certificate: &Arc<Certificate>) -> Arc<SingleCertAndKey> {
    let chain = vec![certificate.as_der().to_vec().into()];
    Arc::new(CertifiedKey::new(chain, Arc::new(Key(certificate.clone()))).into())
}

#[derive(Clone, Debug)]
struct Key(Arc<Certificate>);

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as _)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        Ok(self.0.sign(message))
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP256_SHA256
    }
}
