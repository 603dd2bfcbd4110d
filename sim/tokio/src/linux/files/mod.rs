//! The files of a `Test::process`, on the simulated disk of its host. Other members use real files.
//!
//! The engine has the content, the names and all faults. This module adds the state that Linux keeps for a process:
//! open files, locks and the umask.

mod baseline;
mod calls;
mod errors;
mod image;
mod listing;
mod locks;
mod mount;
mod nodes;
mod open_file;
mod real;
mod socket_file;
mod time_zone;

pub(super) use calls::{Files, prepare};
pub(super) use mount::note_disk_fault;
pub(crate) use mount::review_disks;
pub(super) use real::{allows_change, is_of_system};
pub(super) use socket_file::SocketFile;
pub(super) use time_zone::time_zone_file;
