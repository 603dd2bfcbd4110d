//! The state that a life has only if it is a whole process.

use std::{
    collections::{BTreeMap, VecDeque},
    ffi::c_int,
    mem,
    sync::{Mutex, OnceLock, TryLockError},
};

use septa_sim_libc::{Action, Registries};

use super::threads::lock;
use crate::{exit::OnExit, profile::CommandLine};

/// Maximum number of bytes that are kept of the standard error, for the text of a failure.
pub(super) const MAX_ERROR_LEN: usize = 16 << 10;

pub(super) struct Process {
    pub(super) on_exit: OnceLock<OnExit>,
    registries: Mutex<Registries>,
    actions: Mutex<BTreeMap<c_int, Action>>,
    /// The end of its standard error.
    errors: Mutex<VecDeque<u8>>,
}

impl Process {
    pub(super) fn new(command: &CommandLine) -> Self {
        // A logger that the test or the simulator has set serves all hosts.
        let shares_logger = log::max_level() != log::LevelFilter::Off;
        let mut registries = Registries::initial(shares_logger).expect("the test has checked that processes can run");
        registries.set_command(&command.arguments, &command.variables);
        Self {
            on_exit: OnceLock::new(),
            registries: Mutex::new(registries),
            actions: Mutex::default(),
            errors: Mutex::default(),
        }
    }

    /// Runs code of this process.
    pub(super) fn with_registries(&self, work: impl FnOnce()) {
        match self.registries.try_lock() {
            Ok(mut registries) => registries.with(work),
            Err(TryLockError::Poisoned(registries)) => registries.into_inner().with(work),
            // An outer call has put them in place.
            Err(TryLockError::WouldBlock) => work(),
        }
    }

    pub(super) fn action(&self, signal: c_int) -> Action {
        lock(&self.actions).get(&signal).copied().unwrap_or_default()
    }

    pub(super) fn set_action(&self, signal: c_int, action: Action) {
        lock(&self.actions).insert(signal, action);
    }

    pub(super) fn record_stderr(&self, bytes: &[u8]) {
        let mut errors = lock(&self.errors);
        errors.extend(bytes);
        let excess = errors.len().saturating_sub(MAX_ERROR_LEN);
        errors.drain(..excess);
    }

    /// Returns the standard error since the last call.
    pub(super) fn take_stderr(&self) -> String {
        let bytes = Vec::from(mem::take(&mut *lock(&self.errors)));
        String::from_utf8_lossy(&bytes).trim().to_owned()
    }
}
