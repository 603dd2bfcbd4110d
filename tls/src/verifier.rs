//! Authenticates the peer of one handshake for rustls, by the rules of libp2p-tls.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use rustls::{
    DigitallySignedStruct, DistinguishedName, PeerIncompatible,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use septa_core::{
    ExpectedPeer, PublicKey,
    crypto::Provider,
    tls::{CertificateError, Error, PeerCertificate, SignatureScheme},
};

const SCHEMES: [(SignatureScheme, rustls::SignatureScheme); 2] = [
    (SignatureScheme::EcdsaP256Sha256, rustls::SignatureScheme::ECDSA_NISTP256_SHA256),
    (SignatureScheme::Ed25519, rustls::SignatureScheme::ED25519),
];

/// rustls shows it the certificate first, and then the signature of the handshake.
#[derive(Debug)]
pub(crate) struct Verifier {
    provider: Arc<dyn Provider>,
    expected: ExpectedPeer,
    unix_time: Option<Duration>,
    certificate: OnceLock<PeerCertificate>,
    /// Set by the first check that fails, or when the last one has passed.
    verdict: OnceLock<Result<(), Error>>,
}

impl Verifier {
    pub(crate) fn new(provider: Arc<dyn Provider>, expected: ExpectedPeer, unix_time: Option<Duration>) -> Self {
        Self { provider, expected, unix_time, certificate: OnceLock::new(), verdict: OnceLock::new() }
    }

    /// The peer's identity, once it has proved that it holds the key of its certificate.
    pub(crate) fn authenticated(&self) -> Option<PublicKey> {
        self.verdict.get()?.as_ref().ok()?;
        Some(self.certificate.get()?.public_key().clone())
    }

    /// Why the peer was refused, if it was.
    pub(crate) fn refusal(&self) -> Option<Error> {
        self.verdict.get()?.clone().err()
    }

    fn check_certificate(&self, der: &[u8], others: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
        let verified = match others {
            [] => PeerCertificate::verify(der, &*self.provider, self.unix_time),
            _ => Err(CertificateError::Chain),
        };
        let certificate = verified.map_err(|error| self.refuse(error.into()))?;
        self.certificate.set(certificate).map_err(|_| self.refuse(CertificateError::Chain.into()))
    }

    fn check_signature(
        &self,
        message: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let certificate = self.certificate.get().filter(|it| SCHEMES.contains(&(it.scheme(), signed.scheme)));
        let certificate = certificate.ok_or_else(|| self.refuse(CertificateError::BadSignature.into()))?;
        let verified = certificate.verify_signature(&*self.provider, message, signed.signature());
        verified.map_err(|error| self.refuse(error.into()))?;
        // Only now is it known who answered: anybody can present a copy of a certificate.
        match (self.expected, certificate.public_key().peer_id()) {
            (ExpectedPeer::Exactly(expected), found) if expected != found => {
                Err(self.refuse(Error::WrongPeer { expected, found }))
            }
            _ => {
                self.verdict.get_or_init(|| Ok(()));
                Ok(HandshakeSignatureValid::assertion())
            }
        }
    }

    /// Records the reason, and returns the error from which rustls chooses its alert.
    fn refuse(&self, reason: Error) -> rustls::Error {
        let error = match reason {
            Error::Certificate(CertificateError::Expired | CertificateError::NotValidYet) => {
                rustls::CertificateError::Expired
            }
            Error::WrongPeer { .. } => rustls::CertificateError::ApplicationVerificationFailure,
            _ => rustls::CertificateError::BadEncoding,
        };
        self.verdict.get_or_init(|| Err(reason));
        error.into()
    }
}

/// The methods that rustls's two traits have in common.
macro_rules! signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            Err(PeerIncompatible::Tls12NotOfferedOrEnabled.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            _: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            self.check_signature(message, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            SCHEMES.map(|(_, scheme)| scheme).into()
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _ocsp_response: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.check_certificate(certificate, others).map(|()| ServerCertVerified::assertion())
    }

    signature_methods!();
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.check_certificate(certificate, others).map(|()| ClientCertVerified::assertion())
    }

    signature_methods!();
}
