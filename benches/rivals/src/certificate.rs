//! The certificate and the rustls settings that tokio-rustls and quinn share.

use std::{net::SocketAddr, sync::Arc};

use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    client::Resumption,
    crypto::{
        CryptoProvider,
        aws_lc_rs::{default_provider, kx_group},
    },
    pki_types::{CertificateDer, PrivateKeyDer},
    server::{NoServerSessionStorage, WebPkiClientVerifier},
    version::TLS13,
};
use septa_race_scenarios::Failure;

use crate::profile::Profile;

pub(crate) const SERVER_NAME: &str = "localhost";

/// An ECDSA P-256 certificate that is its own root, with its key.
///
/// Verifying it takes one signature check, like a certificate that a root has issued directly.
pub(crate) struct Certificate {
    der: CertificateDer<'static>,
    key: Vec<u8>,
}

impl Certificate {
    pub(crate) fn generate() -> Result<Self, Failure> {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = rcgen::CertificateParams::new([SERVER_NAME.to_owned()])?.self_signed(&key)?;
        Ok(Self { der: certificate.der().clone(), key: key.serialize_der() })
    }

    /// Returns an address that carries the certificate to the dialing process.
    ///
    /// It includes the key, which protects nothing, so that the client can present the same certificate.
    pub(crate) fn address(&self, socket: SocketAddr) -> String {
        format!("{socket}/{}/{}", hex::encode(&self.der), hex::encode(&self.key))
    }

    pub(crate) fn from_address(address: &str) -> Result<Self, Failure> {
        let [_, der, key] = address.split('/').collect::<Vec<_>>()[..] else {
            return Err("the address holds no certificate".into());
        };
        Ok(Self { der: hex::decode(der)?.into(), key: hex::decode(key)? })
    }

    pub(crate) fn server_config<P: Profile>(&self) -> Result<ServerConfig, Failure> {
        let builder = ServerConfig::builder_with_provider(provider::<P>()).with_protocol_versions(&[&TLS13])?;
        let builder = if P::CLIENT_CERTIFICATE {
            let verifier = WebPkiClientVerifier::builder_with_provider(self.roots()?, provider::<P>());
            builder.with_client_cert_verifier(verifier.build()?)
        } else {
            builder.with_no_client_auth()
        };
        let mut config = builder.with_single_cert(vec![self.der.clone()], self.key()?)?;
        // Without resumption, tickets would only cost time.
        config.send_tls13_tickets = 0;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        Ok(config)
    }

    pub(crate) fn client_config<P: Profile>(&self) -> Result<ClientConfig, Failure> {
        let builder = ClientConfig::builder_with_provider(provider::<P>()).with_protocol_versions(&[&TLS13])?;
        let builder = builder.with_root_certificates(self.roots()?);
        let mut config = if P::CLIENT_CERTIFICATE {
            builder.with_client_auth_cert(vec![self.der.clone()], self.key()?)?
        } else {
            builder.with_no_client_auth()
        };
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    /// Returns the certificate and its key.
    #[cfg(feature = "calls")]
    pub(crate) fn to_pem(&self) -> (String, String) {
        let encode = |label: &str, der: &[u8]| pem::encode(&pem::Pem::new(label, der));
        (encode("CERTIFICATE", &self.der), encode("PRIVATE KEY", &self.key))
    }

    fn roots(&self) -> Result<Arc<RootCertStore>, Failure> {
        let mut roots = RootCertStore::empty();
        roots.add(self.der.clone())?;
        Ok(Arc::new(roots))
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>, Failure> {
        Ok(PrivateKeyDer::try_from(self.key.clone())?)
    }
}

/// Returns the socket address in the result of [`Certificate::address`].
pub(crate) fn socket_of(address: &str) -> Result<SocketAddr, Failure> {
    Ok(address.split('/').next().unwrap_or_default().parse()?)
}

fn provider<P: Profile>() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        cipher_suites: vec![P::suite()],
        kx_groups: vec![kx_group::X25519],
        ..default_provider()
    })
}
