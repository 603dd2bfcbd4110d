//! Content on the disk. Every call here can block.

mod access;
mod body;
mod long_path;
mod names;
mod record;
#[cfg_attr(not(feature = "discovery"), allow(dead_code, unreachable_pub, reason = "only offers have manifests"))]
mod restore;
mod scan;
mod staging;
mod stamp;
mod store;
mod system;
mod tree;
mod volume;

pub(crate) use access::Files;
pub(super) use body::{Body, Held};
#[cfg(feature = "discovery")]
pub(crate) use names::native;
pub(super) use record::Standing;
#[cfg(feature = "discovery")]
pub use restore::Difference;
pub(crate) use restore::Restoring;
pub(crate) use scan::{Scanned, Selection};
pub(super) use staging::Staging;
pub(super) use stamp::check_sizes;
pub(super) use store::{Found, Store};
pub(super) use system::is_shortage;
pub(super) use volume::Volume;
