//! Files and folders by their hash (feature `content`).
//!
//! Start with `Content::open`. The feature `packages` adds a `Registry`, which gives content names and versions.

#[cfg(feature = "async")]
pub use septa_driver::content::{Content, ContentBuilder};
#[cfg(all(feature = "async", feature = "packages"))]
pub use septa_driver::registry::{Package, Registry};
pub use septa_mesh::hash::ContentId;
