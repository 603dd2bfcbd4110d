//! Files and folders by their hash (feature `content`).
//!
//! Start with `Content::open`. The feature `packages` adds a `Registry`, which gives content names and versions.

#[cfg(feature = "async")]
pub use septa_driver::content::{Content, ContentBuilder};
#[cfg(all(feature = "async", feature = "discovery"))]
#[doc(inline)]
pub use septa_driver::offer;
#[cfg(all(feature = "async", feature = "packages"))]
pub use septa_driver::registry::{Package, Registry};
pub use septa_mesh::hash::ContentId;

/// The state machine of transfers, for a `Host`. Your loop keeps the files.
pub mod host {
    pub use septa_mesh::{
        content::{Action, Event, FetchError, Job, JobId, Outcome, Piece, Progress, Record, Request, Transfers},
        hash::{Hash, HashList, Layout},
    };
}

/// Further types that the methods of this module take or return.
pub mod types {
    #[cfg(feature = "async")]
    pub use septa_driver::content::{Add, ContentError, Fetch, Info, Progress};
    #[cfg(all(feature = "async", feature = "packages"))]
    pub use septa_driver::registry::{Notice, RegistryBuilder, RegistryError, Subscription};
    #[cfg(feature = "packages")]
    pub use septa_mesh::registry::{
        Access, Catalogue, Config as RegistryConfig, Conflict, Filter, FullName, Label, Major, Name, Need,
        PublishError, Record, Release, ResolveError, Spec,
    };
    pub use septa_mesh::{content::Config, hash::Kind};
}
