//! The format in which a node's address book and bans are stored. Async nodes use the same.
//!
//! A file holds one JSON object per line: a snapshot, followed by the changes since. Files of versions 1 and 2 are
//! read, and version 2 is written.
//!
//! ```
//! # use septa_core::{Host, Instant, PeerId, Seed, node::{Config, Node, Snapshot, WallTime}};
//! # fn restart(host: &Host, id: PeerId, now: Instant, wall: WallTime, seed: Seed) -> Result<(), Box<dyn std::error::Error>> {
//! let file = host.node().snapshot(now, wall).to_json()?;
//! let (node, _) = Node::restored(Config::default(), id, now, seed, Snapshot::from_json(&file)?, wall)?;
//! # Ok(()) }
//! ```

mod damage;
mod entry;
pub mod fuzz;
mod headroom;
mod reader;
mod recognition;
mod replay;
mod salvage;
#[cfg(test)]
mod tests;

use alloc::{string::ToString, vec::Vec};

pub use damage::{Error, UnreadLines};
pub use entry::{write_changes, write_snapshot};
pub use reader::{Contents, read};
pub use recognition::is_book;

use super::Snapshot;

/// Longest file that is read or written, in bytes. Stops a file that grew by mistake, or through another program, from
/// taking all memory of a starting node.
pub const MAX_FILE_LEN: u64 = 256 * 1024 * 1024;

impl Snapshot {
    /// Returns the content of a file. Write it under another name and rename it, so that a crash loses no bans.
    ///
    /// # Errors
    /// It would exceed [`MAX_FILE_LEN`].
    pub fn to_json(&self) -> Result<Vec<u8>, Error> {
        write_snapshot(self, MAX_FILE_LEN)
    }

    /// Reads the content of a file.
    ///
    /// # Errors
    /// Any part of it cannot be read. [`read`] returns the other parts.
    pub fn from_json(bytes: &[u8]) -> Result<Self, Error> {
        let Contents { snapshot, unread, .. } = read(bytes)?;
        unread.first().map_or(Ok(snapshot), |lines| Err(Error::Damaged(lines.to_string())))
    }
}
