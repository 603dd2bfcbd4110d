//! What a power loss of a chosen kind does to each unsynced change.

use serde::{Deserialize, Serialize};

use crate::plan::Keeps;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Kept,
    Lost,
    Head,
    Tail,
    LengthOnly,
}

/// Describes an unsynced change, so that a search can choose the states that differ.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Shape {
    pub(crate) inode: u64,
    /// The number of written bytes. It is 0 for a change of a length or a name.
    pub(crate) len: usize,
    pub(crate) is_of_name: bool,
    pub(crate) spans_sectors: bool,
    /// It writes beyond the synced end of its file.
    pub(crate) extends: bool,
}

impl Keeps {
    /// Returns the fate of the change at `index`, of `count`.
    pub(super) fn fate(self, index: usize, count: usize) -> Fate {
        let place = |number: u32| (number as usize - 1) % count;
        match self {
            Self::None => Fate::Lost,
            Self::First(number) if index > place(number) => Fate::Lost,
            Self::AllBut(number) if index == place(number) => Fate::Lost,
            Self::Only(number) if index != place(number) => Fate::Lost,
            Self::Head(number) if index == place(number) => Fate::Head,
            Self::Tail(number) if index == place(number) => Fate::Tail,
            Self::ZerosFrom(number) if index >= place(number) => Fate::LengthOnly,
            _ => Fate::Kept,
        }
    }
}
