//! Finds the disk of the running code.

use std::{io, sync::OnceLock};

use crate::runtime::FileSystem;

type Lookup = fn() -> io::Result<Option<Box<dyn FileSystem>>>;

static SIMULATOR: OnceLock<Lookup> = OnceLock::new();

/// Sets the function that returns the calling thread's simulated disk, if it has one. Only the first call counts.
pub fn set_simulator(lookup: Lookup) {
    SIMULATOR.get_or_init(|| lookup);
}

/// Returns `None` for the real disk.
pub(super) fn simulated() -> io::Result<Option<Box<dyn FileSystem>>> {
    SIMULATOR.get().map_or(Ok(None), |lookup| lookup())
}
