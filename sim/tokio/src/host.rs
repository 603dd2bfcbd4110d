//! The simulated host whose code runs on this thread.

use std::{
    cell::RefCell,
    panic::PanicHookInfo,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use septa_core::{Identity, Seed};
use septa_driver::{
    Runtime, Storage,
    adapter::{SimulatedHost, replace_simulated_host},
};
use septa_sim_engine::{Boot, Journal, NO_PANICS, Referee, describe_panic, report::Level};

thread_local! {
    static CURRENT: RefCell<Option<Arc<Host>>> = const { RefCell::new(None) };
}

/// A host from its start until it crashes.
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) runtime: Arc<dyn Runtime>,
    journal: Journal,
    pub(crate) referee: Referee,
    /// The encoded identity, since an `Identity` cannot be cloned.
    key: Mutex<Vec<u8>>,
    /// The first identity file that the program has asked for.
    key_file: OnceLock<PathBuf>,
    storage: Arc<dyn Storage>,
    /// The first address book that the program has opened.
    storage_file: OnceLock<PathBuf>,
    has_node: AtomicBool,
    /// Its tasks are being dropped. A killed process runs no destructors, so their panics and logs do not count.
    pub(crate) is_killed: AtomicBool,
}

impl Host {
    pub(crate) fn new(name: &str, boot: &Boot, referee: Referee) -> Arc<Self> {
        Arc::new(Self {
            name: name.to_owned(),
            runtime: boot.runtime.clone(),
            journal: boot.journal.clone(),
            referee,
            key: Mutex::new(boot.identity.to_protobuf().to_vec()),
            key_file: OnceLock::new(),
            storage: boot.storage.clone(),
            storage_file: OnceLock::new(),
            has_node: AtomicBool::new(false),
            is_killed: AtomicBool::new(false),
        })
    }

    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    /// Makes this the current host until the guard is dropped.
    pub(crate) fn enter(self: &Arc<Self>) -> Entered {
        Entered { previous: replace_current(Some(self.clone())) }
    }

    pub(crate) fn identity(&self) -> Identity {
        Identity::from_protobuf(&self.key()).expect("an identity was encoded")
    }

    pub(crate) fn set_identity(&self, identity: &Identity) {
        *self.key() = identity.to_protobuf().to_vec();
    }

    pub(crate) fn has_node(&self) -> bool {
        self.has_node.load(Ordering::Relaxed)
    }

    pub(crate) fn log(&self, level: Level, line: &str) {
        if !self.is_killed.load(Ordering::Relaxed) {
            self.journal.log(level, line);
        }
    }

    fn key(&self) -> MutexGuard<'_, Vec<u8>> {
        self.key.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SimulatedHost for Host {
    fn runtime_for_node(&self) -> Arc<dyn Runtime> {
        self.has_node.store(true, Ordering::Relaxed);
        self.runtime.clone()
    }

    fn default_identity(&self) -> Identity {
        if self.has_node() { Identity::generate(self.runtime.seed()) } else { self.identity() }
    }

    fn stored_identity(&self, path: &Path) -> Identity {
        if self.key_file.get_or_init(|| path.to_owned()) == path {
            return self.identity();
        }
        let of_host = *self.key().last_chunk().expect("a key has more than 32 bytes");
        Identity::generate(Seed::from_bytes(of_host).child(&path.to_string_lossy()))
    }

    fn storage(&self, path: &Path) -> Option<Arc<dyn Storage>> {
        let is_first = self.storage_file.get_or_init(|| path.to_owned()) == path;
        is_first.then(|| self.storage.clone())
    }
}

pub(crate) struct Entered {
    previous: Option<Arc<Host>>,
}

impl Drop for Entered {
    fn drop(&mut self) {
        replace_current(self.previous.take());
    }
}

fn replace_current(host: Option<Arc<Host>>) -> Option<Arc<Host>> {
    replace_simulated_host(host.clone().map(|host| host as Arc<dyn SimulatedHost>));
    CURRENT.replace(host)
}

/// Fails the run if the code of a host has panicked. Only a panic hook sees that, because tokio catches its tasks' panics.
pub(crate) fn blame_panic(panic: &PanicHookInfo<'_>) {
    if let Some(host) = Host::current()
        && !host.is_killed.load(Ordering::Relaxed)
    {
        host.referee.blame(NO_PANICS, format!("{}: {}", host.name, describe_panic(panic)));
    }
}
