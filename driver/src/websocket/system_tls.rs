//! The TLS of `/tls/ws`, by rustls with AWS-LC.

use std::{
    fmt,
    io::{Read, Write},
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::Duration,
};

use rustls::{
    CertificateError, ClientConfig, ClientConnection, Connection, Error, RootCertStore, ServerConnection,
    crypto::aws_lc_rs::default_provider, pki_types::ServerName,
};
use septa_core::{
    Instant,
    websocket::{SpawnBlocking, Tls, TlsSession},
};

use super::certificate::Certificate;

/// Maximum number of bytes that wait for a full socket. Stops a peer that asks for key updates and does not read.
const MAX_UNSENT: usize = 256 * 1024;

/// The TLS of the web: dialers verify against the system's roots, and listeners have a certificate in PEM files.
///
/// An async node has one by default. A `Host` takes it through [`Config::with_tls`](super::Config::with_tls). The
/// variables `SSL_CERT_FILE` and `SSL_CERT_DIR` replace the roots, which are read at the first dial.
#[derive(Default)]
pub struct SystemTls {
    client: OnceLock<Arc<ClientConfig>>,
    certificate: Option<Arc<Certificate>>,
}

impl SystemTls {
    /// Can also listen, with the certificate chain and the private key in these files. They can be the same.
    ///
    /// New connections use a renewed certificate within a second. While the files are unusable, the last one stays.
    /// An async node reads them again in the background, and a `Host` on its own thread.
    pub fn with_certificate(chain: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        Self { certificate: Some(Certificate::new(chain.into(), key.into()).into()), ..Self::default() }
    }

    /// Calls `report` when changed files were loaded, or with the reason why not. Default: an event in the log.
    ///
    /// It runs under a lock, so it must not call the node.
    #[must_use]
    pub fn on_reload(self, report: fn(Result<(), &str>)) -> Self {
        if let Some(certificate) = &self.certificate {
            certificate.lock().report = report;
        }
        self
    }

    /// Calls `warn` once for each certificate that expires within 14 days. Default: a warning in the log.
    ///
    /// After the first renewal, it also waits for the last quarter of a certificate's life. It must not call the node.
    #[must_use]
    pub fn on_expiring(self, warn: fn(&str)) -> Self {
        if let Some(certificate) = &self.certificate {
            certificate.lock().warn = warn;
        }
        self
    }

    fn certificate(&self) -> Result<&Arc<Certificate>, &'static str> {
        self.certificate.as_ref().ok_or("no certificate was given")
    }
}

impl Tls for SystemTls {
    fn client(&self, name: &str) -> Result<Box<dyn TlsSession>, String> {
        let config = self.client.get().cloned().map_or_else(client_config, Ok)?;
        let name = ServerName::try_from(name.to_owned()).map_err(|_| format!("{name:?} is no valid server name"))?;
        Session::boxed(ClientConnection::new(self.client.get_or_init(|| config).clone(), name))
    }

    fn server(&self, now: Instant) -> Result<Box<dyn TlsSession>, String> {
        Session::boxed(ServerConnection::new(self.certificate()?.current(now)?))
    }

    fn check_certificate(&self) -> Result<(), String> {
        self.certificate()?.load().map(drop)
    }

    fn certificate_expires_in(&self, now: Instant) -> Option<Result<Duration, String>> {
        Some(self.certificate.as_ref()?.expires_in(now))
    }

    fn set_spawn_blocking(&self, spawn: SpawnBlocking) {
        if let Some(certificate) = &self.certificate {
            certificate.lock().spawn_blocking = Some(spawn);
        }
    }
}

impl fmt::Debug for SystemTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SystemTls").field("has_certificate", &self.certificate.is_some()).finish_non_exhaustive()
    }
}

fn client_config() -> Result<Arc<ClientConfig>, String> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        let cause = found.errors.first().map(|error| format!(" ({error})")).unwrap_or_default();
        return Err(format!("no root certificates{cause}; install ca-certificates, or check SSL_CERT_FILE"));
    }

    let builder = ClientConfig::builder_with_provider(default_provider().into()).with_safe_default_protocol_versions();
    Ok(Arc::new(builder.map_err(explain)?.with_root_certificates(roots).with_no_client_auth()))
}

fn explain(error: Error) -> String {
    let text = match &error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "the certificate's issuer is unknown; the server must send its full chain, and a private authority must be in SSL_CERT_FILE"
        }
        // The verifier's own errors have no variant.
        Error::InvalidCertificate(other) if other.to_string().contains("CaUsedAsEndEntity") => {
            "the server's certificate is that of an authority; make one with basicConstraints=CA:FALSE"
        }
        Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType) => {
            "the other end does not speak TLS; its address may have /ws instead of /tls/ws"
        }
        // It can quote the names in a certificate.
        _ => return septa_core::logging::Escaped(&error).to_string(),
    };
    text.to_owned()
}

struct Session(Connection);

impl Session {
    fn boxed(connection: Result<impl Into<Connection>, Error>) -> Result<Box<dyn TlsSession>, String> {
        let mut connection: Connection = connection.map_err(explain)?.into();
        // The caller passes one buffer at a time.
        connection.set_buffer_limit(None);
        Ok(Box::new(Self(connection)))
    }
}

impl TlsSession for Session {
    fn handle_recv(&mut self, mut data: &[u8], plaintext: &mut Vec<u8>) -> Result<bool, String> {
        plaintext.reserve(data.len());
        while !data.is_empty() {
            self.0.read_tls(&mut data).map_err(|error| error.to_string())?;
            let state = self.0.process_new_packets();
            // Its error only means that nothing more has arrived.
            let _ = self.0.reader().read_to_end(plaintext);
            match state.map_err(explain)? {
                state if state.peer_has_closed() => return Ok(true),
                state if state.tls_bytes_to_write() > MAX_UNSENT => return Err("the peer does not read".into()),
                _ => {}
            }
        }
        Ok(false)
    }

    fn send(&mut self, plaintext: &[u8], is_last: bool) {
        // Without a limit on the buffer, it cannot fail.
        let _ = self.0.writer().write_all(plaintext);
        if is_last {
            self.0.send_close_notify();
        }
    }

    fn wants_transmit(&self) -> bool {
        self.0.wants_write()
    }

    fn poll_transmit(&mut self, mut out: &mut [u8]) -> usize {
        self.0.write_tls(&mut out).unwrap_or(0)
    }
}
