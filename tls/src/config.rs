//! The configuration of rustls for one handshake.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use rustls::{
    ClientConfig, Error, KeyLog, ServerConfig, client::Resumption, pki_types::UnixTime, server::NoServerSessionStorage,
    time_provider::TimeProvider, version::TLS13,
};
use septa_core::tls::{Certificate, TrafficSecret};

use crate::{crypto, signer, verifier::Verifier};

/// What rustls is given for one handshake, and where it leaves its results. Nothing here assumes TCP.
pub(crate) struct Setup {
    pub(crate) certificate: Arc<Certificate>,
    pub(crate) verifier: Arc<Verifier>,
    pub(crate) secrets: Arc<Secrets>,
    pub(crate) has_aes_instructions: bool,
}

impl Setup {
    pub(crate) fn client(&self, alpn: &[&[u8]]) -> Result<ClientConfig, Error> {
        let mut config =
            ClientConfig::builder_with_details(crypto::provider(self.has_aes_instructions), Arc::new(NoClock))
                .with_protocol_versions(&[&TLS13])?
                .dangerous()
                .with_custom_certificate_verifier(self.verifier.clone())
                .with_client_cert_resolver(signer::resolver(&self.certificate));
        config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
        config.key_log = self.secrets.clone();
        config.enable_sni = false;
        config.resumption = Resumption::disabled();
        // Another crate in the build could turn compression on, and the bytes must not depend on that.
        (config.cert_compressors, config.cert_decompressors) = (Vec::new(), Vec::new());
        Ok(config)
    }

    pub(crate) fn server(&self, alpn: &[&[u8]]) -> Result<ServerConfig, Error> {
        let mut config =
            ServerConfig::builder_with_details(crypto::provider(self.has_aes_instructions), Arc::new(NoClock))
                .with_protocol_versions(&[&TLS13])?
                .with_client_cert_verifier(self.verifier.clone())
                .with_cert_resolver(signer::resolver(&self.certificate));
        config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
        config.key_log = self.secrets.clone();
        // The client's order tells what its processor can do. AES is chosen only if it suits both.
        config.ignore_client_order = !self.has_aes_instructions;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        // A ticket would be the first record under the traffic secret, and its nonce would be used again.
        (config.send_tls13_tickets, config.max_tls13_tickets) = (0, 0);
        (config.cert_compressors, config.cert_decompressors) = (Vec::new(), Vec::new());
        Ok(config)
    }
}

/// Collects the application traffic secrets of client and server.
///
/// rustls's interface for extracting secrets returns keys, from which the next keys cannot be derived.
#[derive(Debug, Default)]
pub(crate) struct Secrets(Mutex<[Option<TrafficSecret>; 2]>);

const LABELS: [&str; 2] = ["CLIENT_TRAFFIC_SECRET_0", "SERVER_TRAFFIC_SECRET_0"];

impl Secrets {
    /// Takes the client's and the server's secret.
    pub(crate) fn take(&self) -> Option<(TrafficSecret, TrafficSecret)> {
        let [client, server] = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        client.take().zip(server.take())
    }
}

impl KeyLog for Secrets {
    fn will_log(&self, label: &str) -> bool {
        LABELS.contains(&label)
    }

    fn log(&self, label: &str, _client_random: &[u8], secret: &[u8]) {
        let mut slots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((slot, _)) = slots.iter_mut().zip(LABELS).find(|(_, known)| *known == label) {
            *slot = secret.try_into().ok().map(TrafficSecret::from_bytes);
        }
    }
}

/// Keeps rustls from reading the system's clock. The verifier has its own time.
#[derive(Debug)]
struct NoClock;

impl TimeProvider for NoClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::ZERO))
    }
}
