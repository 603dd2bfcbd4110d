//! A folder as one content: its listing, then the bytes of its files.
//!
//! Small files share pieces, and no archive is written. A [`Listing`] only holds paths that stay inside the folder and
//! can be created on Linux, macOS and Windows alike. A [`Manifest`] describes any folder, for an [offer](crate::offer).
//!
//! ```
//! use septa_mesh::folder::{Entry, EntryKind, Listing};
//!
//! let file = |path: &str| Entry { path: path.into(), kind: EntryKind::File, size: 5 };
//! let listing = Listing::new(vec![file("src/main.rs"), file("README")]).unwrap();
//! assert_eq!(Listing::decode(&listing.encode()), Ok(listing));
//! assert!(Listing::new(vec![file("../.profile")]).is_err());
//! ```

mod listing;
mod manifest;
mod path;
#[cfg(test)]
mod tests;

pub use listing::{Entry, EntryKind, Listing, ListingError, MAX_FILES, MAX_FOLDERS, MAX_LISTING_SIZE, Span};
pub use manifest::{Item, ItemKind, Manifest};
pub use path::{MAX_NAME_LEN, MAX_PATH_LEN, PathError, check_name, check_path, portable_name};
