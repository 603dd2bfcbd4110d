//! Describes a host across all its lives.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    ffi::OsString,
    path::PathBuf,
    sync::{Arc, atomic::AtomicBool},
};

thread_local! {
    /// By name. Each run has a thread of its own, on which all its hosts start.
    static PROFILES: RefCell<BTreeMap<String, Arc<Profile>>> = const { RefCell::new(BTreeMap::new()) };
}

#[derive(Default)]
pub(crate) struct Profile {
    pub(crate) is_process: bool,
    pub(crate) allows_panics: bool,
    /// The real files and folders of which a process gets a copy.
    #[allow(dead_code, reason = "only Linux has processes")]
    pub(crate) real_files: Vec<PathBuf>,
    #[allow(dead_code, reason = "only Linux has processes")]
    pub(crate) command: CommandLine,
    /// The test has other processes.
    pub(crate) has_siblings: bool,
    /// A key file of the process has held the key by which the test knows it.
    pub(crate) has_saved_key: AtomicBool,
    /// The program has received that key, in any way.
    pub(crate) has_taken_key: AtomicBool,
    /// It is no process, and `septa::start` has given it that key again after a restart.
    pub(crate) has_kept_unsaved_key: AtomicBool,
    /// It is no process, and its function has returned after it had started a node of its own.
    pub(crate) has_returned_with_node: AtomicBool,
    /// It is no process, and its function has returned while it had tasks of tokio.
    pub(crate) has_left_tasks: AtomicBool,
    /// It is a process whose first start has ended with the code 0 before any time had passed.
    pub(crate) has_exited_at_once: AtomicBool,
}

/// The arguments of a process after its name, and the variables that it has beside those of the test.
#[derive(Clone, Default)]
pub(crate) struct CommandLine {
    pub(crate) arguments: Vec<OsString>,
    pub(crate) variables: Vec<(OsString, OsString)>,
}

impl Profile {
    /// Makes this the profile of a host that has not started yet.
    pub(crate) fn declare(self, name: &str) {
        PROFILES.with_borrow_mut(|profiles| profiles.insert(name.to_owned(), Arc::new(self)));
    }

    /// The hosts of a scenario that is no `Test` have the default.
    pub(crate) fn of(name: &str) -> Arc<Self> {
        PROFILES.with_borrow(|profiles| profiles.get(name).cloned().unwrap_or_default())
    }
}
