//! Keeps new nodes, their identities and their address books within the simulator while the code of a simulated host runs.

use std::{cell::RefCell, path::Path, sync::Arc};

use septa_core::Identity;

use crate::{runtime::Runtime, storage::Storage};

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn SimulatedHost>>> = const { RefCell::new(None) };
}

/// A host of the simulator that runs an ordinary program.
pub trait SimulatedHost {
    /// Returns the runtime of a node that the program creates.
    fn runtime_for_node(&self) -> Arc<dyn Runtime>;

    /// Returns the identity of a node that the program starts without choosing one.
    fn default_identity(&self) -> Identity;

    /// Returns the identity that the host keeps under this file name.
    fn stored_identity(&self, path: &Path) -> Identity;

    /// Returns the address book that the host keeps under this file name. `None` if it has one under another name.
    fn storage(&self, path: &Path) -> Option<Arc<dyn Storage>>;

    /// Whether the program's sockets and files are simulated. Then only the methods below are called.
    fn is_process(&self) -> bool {
        false
    }

    /// Returns the identity by which the test knows this process, unless a key file has held it before.
    fn unsaved_identity(&self) -> Option<Identity> {
        None
    }

    /// Receives each identity that the process has read from a key file, or has saved in one.
    fn identity_saved(&self, _identity: &Identity) {}
}

/// Sets the host whose code runs on this thread, and returns the previous one.
pub fn replace_simulated_host(host: Option<Arc<dyn SimulatedHost>>) -> Option<Arc<dyn SimulatedHost>> {
    CURRENT.replace(host)
}

/// Returns the host whose code runs on this thread, unless it is a process.
pub(crate) fn current() -> Option<Arc<dyn SimulatedHost>> {
    host_or_process().filter(|host| !host.is_process())
}

/// Returns the simulated process whose code runs on this thread.
pub(crate) fn process() -> Option<Arc<dyn SimulatedHost>> {
    host_or_process().filter(|host| host.is_process())
}

fn host_or_process() -> Option<Arc<dyn SimulatedHost>> {
    CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
}
