//! The simulated host whose code runs on this thread.

use std::{
    cell::RefCell,
    panic::PanicHookInfo,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use septa_core::{Identity, Instant, Seed};
use septa_driver::{
    Runtime, Storage,
    adapter::{SimulatedHost, replace_simulated_host},
};
use septa_sim_engine::{Boot, Control, Journal, NO_PANICS, Referee, describe_panic, report::Level};
use tokio::runtime::Handle;

use crate::{
    hints::{self, STATICS},
    platform,
    profile::Profile,
};

/// A failure this early in a life is taken for one of the program's setup.
const SETUP_TIME: Duration = Duration::from_secs(1);
/// Libraries say these when they are set up a second time.
const WORDS_OF_SECOND_SETUP: [&str; 5] =
    ["already been", "already init", "already set", "alreadyinit", "setloggererror"];
/// The usual texts of the errors that a fault gives to a call on a file.
const WORDS_OF_DISK_ERROR: [&str; 5] = ["input/output", "i/o error", "no space", "storagefull", "disk is full"];

thread_local! {
    static CURRENT: RefCell<Option<Arc<Host>>> = const { RefCell::new(None) };
}

/// A host from its start until it crashes.
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) runtime: Arc<dyn Runtime>,
    /// It is a whole program, of [`Test::process`](crate::Test::process).
    pub(crate) is_process: bool,
    pub(crate) profile: Arc<Profile>,
    started: Instant,
    restarts: u32,
    /// The runtime of tokio that the host's other tasks can use. A process has none until it lends its own.
    pub(crate) tokio: OnceLock<Handle>,
    journal: Journal,
    control: Control,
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
    /// It has failed the run with a call that is not simulated.
    pub(crate) was_refused: AtomicBool,
    /// It has received `SIGTERM` from the simulator.
    pub(crate) is_shutting_down: AtomicBool,
    /// A fault had filled its disk when a system call failed, or when it exited.
    pub(crate) has_met_disk_fault: AtomicBool,
}

impl Host {
    pub(crate) fn new(name: &str, boot: &Boot, referee: Referee) -> Arc<Self> {
        let profile = Profile::of(name);
        Arc::new(Self {
            name: name.to_owned(),
            runtime: boot.runtime.clone(),
            is_process: profile.is_process,
            profile,
            started: boot.runtime.now(),
            restarts: boot.restarts,
            tokio: OnceLock::new(),
            journal: boot.journal.clone(),
            control: boot.control(),
            referee,
            key: Mutex::new(boot.identity.to_protobuf().to_vec()),
            key_file: OnceLock::new(),
            storage: boot.storage.clone(),
            storage_file: OnceLock::new(),
            has_node: AtomicBool::new(false),
            is_killed: AtomicBool::new(false),
            was_refused: AtomicBool::new(false),
            is_shutting_down: AtomicBool::new(false),
            has_met_disk_fault: AtomicBool::new(false),
        })
    }

    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    /// Returns the address of the current host. For a comparison, that is cheaper than a clone.
    #[allow(dead_code, reason = "only Linux needs it")]
    pub(crate) fn current_address() -> Option<*const Self> {
        CURRENT.try_with(|current| current.borrow().as_ref().map(Arc::as_ptr)).ok().flatten()
    }

    /// Makes this the current host until the guard is dropped.
    pub(crate) fn enter(self: &Arc<Self>) -> Entered {
        Entered { previous: replace_current(Some(self.clone())) }
    }

    pub(crate) fn identity(&self) -> Identity {
        self.profile.has_taken_key.store(true, Ordering::Relaxed);
        Identity::from_protobuf(&self.key()).expect("an identity was encoded")
    }

    pub(crate) fn set_identity(&self, identity: &Identity) {
        *self.key() = identity.to_protobuf().to_vec();
    }

    /// Returns a seed for this life. It draws nothing, so the randomness that the program sees stays the same.
    #[allow(dead_code, reason = "only Linux needs it")]
    pub(crate) fn seed_for(&self, purpose: &str) -> Seed {
        let of_host = *self.key().last_chunk().expect("a key has more than 32 bytes");
        Seed::from_bytes(of_host).child(&format!("{purpose} {}", self.restarts))
    }

    pub(crate) fn has_node(&self) -> bool {
        self.has_node.load(Ordering::Relaxed)
    }

    pub(crate) fn log(&self, level: Level, line: &str) {
        if !self.is_killed.load(Ordering::Relaxed) {
            self.journal.log(level, line);
        }
    }

    /// Lets the tasks that the caller is about to spawn use the caller's runtime of tokio.
    pub(crate) fn lend_tokio(&self) {
        if let Ok(tokio) = Handle::try_current() {
            self.tokio.get_or_init(|| tokio);
        }
    }

    /// The time since this life has begun.
    pub(crate) fn age(&self) -> Duration {
        self.runtime.now().saturating_duration_since(self.started)
    }

    /// Names statics as a possible cause, if the program fails in a setup that has run before and there is a sign of one.
    pub(crate) fn suspect_statics(&self, failure: &str) {
        let has_run_before = self.restarts > 0 || self.profile.has_siblings;
        if !has_run_before || self.age() > SETUP_TIME || self.was_refused.load(Ordering::Relaxed) {
            return;
        }
        let hint = match platform::changed_statics() {
            Some(names) => format!("{STATICS}. This run has changed {names}."),
            None if has_any(failure, &WORDS_OF_SECOND_SETUP) => {
                format!("{STATICS}. A library may keep its setup in one.")
            }
            None => return,
        };
        if self.is_process {
            hints::add(format!("'{}' failed as it started. {hint}", self.name));
        } else {
            // Tests compare the errors of these hosts, so their text stays as it is.
            self.log(Level::Warning, &format!("hint: {hint}"));
        }
    }

    fn key(&self) -> MutexGuard<'_, Vec<u8>> {
        self.key.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SimulatedHost for Host {
    fn runtime_for_node(&self) -> Arc<dyn Runtime> {
        self.has_node.store(true, Ordering::Relaxed);
        self.lend_tokio();
        self.runtime.clone()
    }

    fn default_identity(&self) -> Identity {
        if self.has_node() {
            return Identity::generate(self.runtime.seed());
        }
        if self.restarts > 0 {
            self.profile.has_kept_unsaved_key.store(true, Ordering::Relaxed);
        }
        self.identity()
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

    fn is_process(&self) -> bool {
        self.is_process
    }

    fn unsaved_identity(&self) -> Option<Identity> {
        if self.profile.has_saved_key.load(Ordering::Relaxed) { None } else { Some(self.identity()) }
    }

    fn identity_saved(&self, identity: &Identity) {
        if identity.to_protobuf()[..] == self.key()[..] {
            self.profile.has_saved_key.store(true, Ordering::Relaxed);
        }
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
        if host.profile.allows_panics {
            return host.log(Level::Warning, &format!("an allowed panic: {}", describe_panic(panic)));
        }
        let description = describe_panic(panic);
        host.suspect_statics(&description);
        if host.control.has_met_disk_error() && has_any(&description, &WORDS_OF_DISK_ERROR) {
            hints::add(
                "a program can exit after an error of its disk, but a panic fails the run. Pass it on with `?`."
                    .to_owned(),
            );
        }
        host.referee.blame(NO_PANICS, format!("{}: {description}", host.name));
    }
}

fn has_any(text: &str, words: &[&str]) -> bool {
    let text = text.to_lowercase();
    words.iter().any(|word| text.contains(word))
}
