//! Packages: the node's service, the calls that commands make to it, and their files.

mod call;
pub(crate) mod cargo_index;
mod crate_file;
mod differences;
#[cfg(test)]
pub(crate) mod fuzz;
mod home;
mod index_line;
mod lock_file;
mod manifest;
mod selection;
mod service;
mod state;
mod text;
mod toml_file;

pub(crate) use call::{Action, Call, Entry, Event, Events, Listed, Publication};
pub(crate) use crate_file::Crate;
pub(crate) use home::Home;
pub(crate) use lock_file::{Incomplete, LockFile};
pub(crate) use manifest::Manifest;
pub(crate) use selection::Selection;
pub(crate) use service::{Options, REPAIR_HINT, Service};
pub(crate) use text::Text;
