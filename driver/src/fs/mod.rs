//! The blocking calls of [`std::fs`], for storage that also runs in the simulator.
//!
//! Import this module in place of `std::fs`. Outside the simulator, each call is the one of the standard library. In a
//! simulated host it uses that host's [disk](crate::Disk), where a crash can lose or tear every write that was not synced.
//!
//! ```
//! # mod septa { pub use septa_driver::fs; }
//! use std::io::Write;
//!
//! use septa::fs::File;
//!
//! fn append(entry: &[u8]) -> std::io::Result<()> {
//!     let mut log = File::options().append(true).create(true).open("log")?;
//!     log.write_all(entry)?;
//!     log.sync_data()
//! }
//! ```
//!
//! If a simulated host crashes within a call, that call and all later ones return an error. The host can pass it on or
//! panic, and the run does not fail.
//!
//! The simulated disk has no links, permissions or modification times. `Path::exists` and similar methods always look at
//! the real disk, so use [`exists`] and [`metadata`].

mod current;
mod file;
mod folder;
mod metadata;
mod paths;
mod simulated_file;

#[doc(hidden)]
pub use current::set_simulator;
pub use file::{File, OpenOptions};
pub use folder::{DirEntry, ReadDir, create_dir, create_dir_all, read_dir, remove_dir, remove_dir_all};
pub use metadata::{Metadata, exists, metadata};
pub use paths::{read, read_to_string, remove_file, rename, write};
