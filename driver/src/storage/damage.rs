//! Reports about an address book that could not be read completely.

use std::path::PathBuf;

use septa_core::node::{Snapshot, book_file::UnreadLines};

use super::Loaded;

/// A file that could not be read completely.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Damage {
    /// Where the original file, or a copy of it, is kept.
    pub set_aside: PathBuf,
    /// What is wrong with the file.
    pub why: String,
    /// The lines that could not be read. Empty if none could be.
    pub unread: Vec<UnreadLines>,
}

/// The result of [`Storage::recover`](super::Storage::recover).
#[derive(Clone, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct Recovered {
    /// Everything that could be read; empty if nothing was ever stored.
    pub snapshot: Snapshot,
    /// Set if part of the data could not be read.
    pub damage: Option<Damage>,
}

impl From<Loaded> for Recovered {
    fn from(loaded: Loaded) -> Self {
        match loaded {
            Loaded::Nothing => Self::default(),
            Loaded::Snapshot(snapshot) => Self { snapshot: *snapshot, damage: None },
            Loaded::Corrupt { set_aside, why } => {
                Self { snapshot: Snapshot::default(), damage: Some(Damage { set_aside, why, unread: Vec::new() }) }
            }
        }
    }
}
