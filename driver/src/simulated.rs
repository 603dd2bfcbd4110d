//! Keeps new nodes, their identities and their address books within the simulator while the code of a simulated host runs.

use std::{cell::RefCell, path::Path, sync::Arc};

use septa_core::Identity;

use crate::{runtime::Runtime, storage::Storage};

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn SimulatedHost>>> = const { RefCell::new(None) };
}

/// A host of the simulator that runs an ordinary program.
pub trait SimulatedHost {
    /// Returns the runtime of a node or an endpoint that the program creates.
    fn runtime_for_node(&self) -> Arc<dyn Runtime>;

    /// Returns the identity of a node that the program starts without choosing one.
    fn default_identity(&self) -> Identity;

    /// Returns the identity that the host keeps under this file name.
    fn stored_identity(&self, path: &Path) -> Identity;

    /// Returns the address book that the host keeps under this file name. `None` if it has one under another name.
    fn storage(&self, path: &Path) -> Option<Arc<dyn Storage>>;
}

/// Sets the host whose code runs on this thread, and returns the previous one.
pub fn replace_simulated_host(host: Option<Arc<dyn SimulatedHost>>) -> Option<Arc<dyn SimulatedHost>> {
    CURRENT.replace(host)
}

pub(crate) fn current() -> Option<Arc<dyn SimulatedHost>> {
    CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
}
