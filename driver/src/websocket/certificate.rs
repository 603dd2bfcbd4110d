//! A listener's certificate, which follows its files.

use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use rustls::{
    CertificateError, RootCertStore, ServerConfig,
    client::verify_server_cert_signed_by_trust_anchor,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};
use septa_core::{Instant, log};
use zeroize::Zeroizing;

/// The files are read again for a handshake, but not more often than this. Stops strangers from keeping the disk busy.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum length of a PEM file that is read. Stops a wrong path, such as a device, from filling memory.
const MAX_PEM: u64 = 1 << 20;

type Pem = Zeroizing<String>;

pub(super) struct Certificate {
    chain: PathBuf,
    key: PathBuf,
    /// The last pair that has worked. A renewal replaces two files, one after the other.
    loaded: Option<([Pem; 2], Arc<ServerConfig>)>,
    /// Why the files do not work now.
    error: Option<String>,
    next_reload: Instant,
    pub(super) report: fn(Result<(), &str>),
}

impl Certificate {
    pub(super) fn new(chain: PathBuf, key: PathBuf) -> Self {
        Self { chain, key, loaded: None, error: None, next_reload: Instant::EPOCH, report: log_reload }
    }

    /// Returns the configuration for a handshake.
    pub(super) fn current(&mut self, now: Instant) -> Result<Arc<ServerConfig>, String> {
        if now >= self.next_reload {
            self.next_reload = now.saturating_add(RELOAD_INTERVAL);
            let outcome = self.load();
            if outcome == Ok(true) || outcome.as_ref().err() != self.error.as_ref() {
                (self.report)(outcome.as_ref().map(drop).map_err(String::as_str));
            }
            self.error = outcome.err();
        }
        self.loaded.as_ref().map(|(_, config)| config.clone()).ok_or_else(|| self.error.clone().unwrap_or_default())
    }

    /// Reads the files. Returns whether they have changed.
    pub(super) fn load(&mut self) -> Result<bool, String> {
        let pems = [read(&self.chain)?, read(&self.key)?];
        let chain_file = self.chain.display();
        let key_file = self.key.display();
        if self.loaded.as_ref().is_some_and(|(known, _)| *known == pems) {
            return Ok(false);
        }

        let chain: Vec<_> =
            CertificateDer::pem_slice_iter(pems[0].as_bytes()).collect::<Result<_, _>>().unwrap_or_default();
        if chain.is_empty() {
            return Err(format!("{chain_file} has no complete PEM certificate, which begins with BEGIN CERTIFICATE"));
        }

        if chain.first().is_some_and(has_expired) {
            return Err(format!(
                "the certificate in {chain_file} has expired; renew it, or check this machine's clock"
            ));
        }

        let key =
            PrivateKeyDer::from_pem_slice(pems[1].as_bytes()).map_err(|_| match pems[1].contains("ENCRYPTED") {
                true => format!("the key in {key_file} has a password; remove that with `openssl pkey`"),
                false => format!("{key_file} has no complete PEM private key"),
            })?;

        let builder =
            ServerConfig::builder_with_provider(default_provider().into()).with_safe_default_protocol_versions();
        let config = builder.and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key));
        let config = config.map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                format!("the key in {key_file} does not belong to the first certificate in {chain_file}")
            }
            error => format!("cannot use {chain_file} with {key_file}: {error}"),
        })?;
        self.loaded = Some((pems, Arc::new(config)));
        Ok(true)
    }
}

/// The verifier checks the dates before it looks for an issuer.
fn has_expired(certificate: &CertificateDer<'_>) -> bool {
    let verify =
        |it| verify_server_cert_signed_by_trust_anchor(&it, &RootCertStore::empty(), &[], UnixTime::now(), &[]);
    let result = ParsedCertificate::try_from(certificate).and_then(verify);
    matches!(
        result,
        Err(rustls::Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }))
    )
}

fn log_reload(outcome: Result<(), &str>) {
    match outcome {
        Ok(()) => log!(INFO, "certificate loaded"),
        Err(cause) => log!(WARN, "cannot reload the certificate, so the previous one stays in use", cause = cause),
    }
}

/// Reads a PEM file in any encoding that editors use, and without the indentation of a pasted one.
fn read(path: &Path) -> Result<Pem, String> {
    let mut bytes = Zeroizing::new(Vec::new());
    let read = File::open(path).and_then(|file| file.take(MAX_PEM).read_to_end(&mut bytes));
    read.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    // PEM is ASCII, so this drops a byte order mark and the zeros of UTF-16.
    bytes.retain(|byte| matches!(byte, 1..0x80));
    let lines = str::from_utf8(&bytes).unwrap_or_default().lines();
    Ok(Zeroizing::new(lines.flat_map(|line| [line.trim(), "\n"]).collect()))
}
