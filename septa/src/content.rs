//! Files and folders by their hash (feature `content`).

#[cfg(feature = "async")]
pub use septa_driver::content::{Content, ContentId};
