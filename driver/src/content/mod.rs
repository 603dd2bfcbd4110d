//! Files and folders by their hash, fetched from every peer that has a piece.
//!
//! ```
//! # use septa_core::PeerId;
//! # use septa_driver::{Node, content::{Content, ContentError, ContentId}};
//! # async fn example(node: Node, peer: PeerId, wanted: ContentId) -> Result<(), ContentError> {
//! let files = Content::open(&node, "store").await?;
//! println!("{}", files.add("build.tar").await?);
//! files.fetch(wanted).from(peer).save("tools").await?;
//! # Ok(()) }
//! ```
//!
//! [`septa_mesh::content`] decides which peer is asked for which piece. This module hashes, reads and writes the pieces
//! on the runtime's blocking threads.

mod add;
mod builder;
mod catalog;
mod download;
mod error;
mod fetch;
pub(crate) mod files;
mod handle;
mod info;
mod shared;
mod table;
mod usage;
mod worker;

pub use add::Add;
pub use builder::ContentBuilder;
pub use error::ContentError;
pub use fetch::Fetch;
#[cfg(feature = "packages")]
pub(crate) use files::Files;
#[cfg(feature = "discovery")]
pub(crate) use files::{Restoring, Selection, native};
pub use handle::Content;
pub use info::{Info, Progress};
pub use septa_mesh::{
    content::{Config, FetchError},
    folder::{self, ListingError},
    hash::{ContentId, Kind, PIECE_SIZE, ParseIdError},
};
