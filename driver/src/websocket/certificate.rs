//! A listener's certificate, which follows its files.

use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use rustls::{
    ServerConfig,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject},
};
use septa_core::{Instant, log, node::WallTime, tls::ChainEntry, websocket::SpawnBlocking};
use zeroize::Zeroizing;

use super::expiry::Expiry;

/// The files are read again for a handshake at most this often. Stops strangers from keeping the disk busy.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum length of a PEM file that is read. Stops a wrong path, such as a device, from filling memory.
const MAX_PEM: u64 = 1 << 20;

type Pem = Zeroizing<String>;

/// The files are read without the lock, so a disk that hangs delays only the thread that reads.
pub(super) struct Certificate {
    chain: PathBuf,
    key: PathBuf,
    state: Mutex<State>,
}

pub(super) struct State {
    /// The last pair that has worked. A renewal replaces two files, one after the other.
    loaded: Option<Loaded>,
    /// Why the files do not work now.
    error: Option<String>,
    next_reload: Instant,
    /// Alive while a reload waits or runs. Stops a disk that hangs from using up the runtime's threads.
    running_reload: Weak<()>,
    pub(super) spawn_blocking: Option<SpawnBlocking>,
    pub(super) report: fn(Result<(), &str>),
    pub(super) warn: fn(&str),
}

struct Loaded {
    pems: [Pem; 2],
    config: Arc<ServerConfig>,
    expiry: Expiry,
    /// Whether it has replaced another pair.
    is_renewal: bool,
}

impl Certificate {
    pub(super) fn new(chain: PathBuf, key: PathBuf) -> Self {
        let state = State {
            loaded: None,
            error: None,
            next_reload: Instant::EPOCH,
            running_reload: Weak::new(),
            spawn_blocking: None,
            report: log_reload,
            warn: log_expiry,
        };
        Self { chain, key, state: Mutex::new(state) }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the configuration for a handshake.
    pub(super) fn current(self: &Arc<Self>, now: Instant) -> Result<Arc<ServerConfig>, String> {
        let is_due = now >= self.lock().next_reload;
        if is_due {
            self.start_reload(now);
        }
        Ok(self.lock().in_use()?.config.clone())
    }

    /// Returns the time until dialers refuse the certificate, or why they do now.
    pub(super) fn expires_in(self: &Arc<Self>, now: Instant) -> Result<Duration, String> {
        self.start_reload(now);
        self.lock().in_use()?.expiry.time_left(wall_time())
    }

    /// Reloads in the background if that is possible, and otherwise at once.
    fn start_reload(self: &Arc<Self>, now: Instant) {
        let mut state = self.lock();
        if state.running_reload.strong_count() > 0 {
            return;
        }
        let running = Arc::new(());
        state.running_reload = Arc::downgrade(&running);
        state.next_reload = now.saturating_add(RELOAD_INTERVAL);
        let spawn_blocking = state.spawn_blocking.clone();
        drop(state);

        let Some(spawn_blocking) = spawn_blocking else { return self.reload() };
        let certificate = self.clone();
        spawn_blocking(Box::new(move || {
            certificate.reload();
            drop(running);
        }));
    }

    /// Reads the files, and reports a change.
    fn reload(&self) {
        let outcome = self.load();

        let mut state = self.lock();
        if outcome == Ok(true) || outcome.as_ref().err() != state.error.as_ref() {
            (state.report)(outcome.as_ref().map(drop).map_err(String::as_str));
        }
        state.error = outcome.err();
    }

    /// Reads the files. Returns whether they have changed.
    pub(super) fn load(&self) -> Result<bool, String> {
        let pems = [read(&self.chain)?, read(&self.key)?];
        let chain_file = self.chain.display();
        let key_file = self.key.display();
        if self.lock().loaded.as_ref().is_some_and(|loaded| loaded.pems == pems) {
            return Ok(false);
        }

        let chain: Vec<_> =
            CertificateDer::pem_slice_iter(pems[0].as_bytes()).collect::<Result<_, _>>().unwrap_or_default();
        if chain.is_empty() {
            return Err(format!("{chain_file} has no complete PEM certificate, which begins with BEGIN CERTIFICATE"));
        }

        let expiry = self.check_dates(&chain)?;

        let key =
            PrivateKeyDer::from_pem_slice(pems[1].as_bytes()).map_err(|_| match pems[1].contains("ENCRYPTED") {
                true => format!(
                    "the key in {key_file} has a password; make a copy without it: `openssl pkey -in FILE -out COPY`"
                ),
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

        let mut state = self.lock();
        state.loaded = Some(Loaded { pems, config: Arc::new(config), expiry, is_renewal: state.loaded.is_some() });
        Ok(true)
    }

    /// Refuses a chain that can never work, and one that does not work now while the loaded one does.
    fn check_dates(&self, chain: &[CertificateDer<'_>]) -> Result<Expiry, String> {
        let entries = Vec::from_iter(chain.iter().map_while(|der| ChainEntry::read(der).ok()));
        let expiry = Expiry::new(&entries, &self.chain.display().to_string());

        let now = wall_time();
        let has_expired = entries.first().is_some_and(|leaf| leaf.not_after < now);
        let has_valid_chain = self.lock().loaded.as_ref().is_some_and(|loaded| loaded.expiry.time_left(now).is_ok());
        match expiry.time_left(now) {
            Err(cause) if has_expired || has_valid_chain => Err(cause),
            _ => Ok(expiry),
        }
    }
}

impl State {
    /// Returns the pair in use, and warns if it expires soon.
    fn in_use(&mut self) -> Result<&Loaded, String> {
        let loaded = self.loaded.as_mut().ok_or_else(|| self.error.clone().unwrap_or_default())?;
        let time = wall_time();
        if loaded.expiry.time_left(time).is_ok()
            && let Some(warning) = loaded.expiry.poll_warning(time, loaded.is_renewal)
        {
            (self.warn)(&warning);
        }
        Ok(loaded)
    }
}

fn wall_time() -> WallTime {
    WallTime::from_secs(UnixTime::now().as_secs().try_into().unwrap_or(i64::MAX))
}

fn log_expiry(warning: &str) {
    log!(WARN, "certificate needs renewal", cause = warning);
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
