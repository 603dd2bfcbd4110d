//! Packages for a team, without a server.
//!
//! A [`Registry`] follows the key of its owner. Every follower has the whole catalogue, and gets the packages as
//! [`Content`](crate::content::Content). [`septa_mesh::registry`] has the rules; this module supplies tasks and files.
//!
//! A new registry is private. Its owner hands out the text of [`Registry::access`] as the read key.
//!
//! ```
//! # use septa_core::PeerId;
//! # use septa_driver::{Node, content::Content, registry::Registry};
//! # async fn team(node: Node, owner: PeerId, read_key: &str) -> Result<(), Box<dyn std::error::Error>> {
//! let files = Content::open(&node, "store").await?;
//! let team = Registry::builder(&node, &files, owner).access(read_key.parse()?).follow().await?;
//! team.synced().await?;
//! for hit in team.search("json") {
//!     println!("{}", hit.name)
//! }
//! for release in team.resolve(&["alice/tool@1".parse()?])? {
//!     team.fetch(&release).save(format!("packages/{release}")).await?;
//! }
//! while let Some(release) = team.next().await {
//!     println!("{release}")
//! }
//! # Ok(()) }
//! ```

mod builder;
mod error;
mod handle;
mod mirror;
mod notice;
mod publishing;
mod shared;
mod store;
mod tasks;

pub use builder::RegistryBuilder;
pub use error::{MAX_REGISTRIES, RegistryError};
pub use handle::{Registry, Subscription};
pub use notice::Notice;
pub use septa_mesh::registry::{
    Access, Catalogue, Config, Conflict, Filter, FullName, InvalidKey, Label, MAX_LABELS, Major, Name, Need, Package,
    ParseError, PublishError, Release, ResolveError, RestoreError, Spec, Version,
};
