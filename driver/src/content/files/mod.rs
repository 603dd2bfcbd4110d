//! Content on the disk. Every call here can block.

mod access;
mod body;
mod record;
mod scan;
mod staging;
mod stamp;
mod store;
mod system;
mod tree;
mod volume;

pub(crate) use access::Files;
pub(super) use access::Stamp;
pub(super) use body::{Body, Held};
pub(super) use record::Standing;
pub(super) use scan::scan;
pub(super) use staging::Staging;
pub(super) use stamp::{check_sizes, stamps};
pub(super) use store::{Found, Store};
pub(super) use system::is_shortage;
pub(super) use volume::Volume;
