//! Reports about a file that cannot be read completely.

use alloc::string::String;
use core::fmt;

/// A range of lines that could not be read.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct UnreadLines {
    /// The first line, counted from 1.
    pub first: usize,
    /// The last line, inclusive.
    pub last: usize,
    /// The reason.
    pub why: String,
}

impl fmt::Display for UnreadLines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            write!(f, "line {}: {}", self.first, self.why)
        } else {
            write!(f, "lines {} to {}: {}", self.first, self.last, self.why)
        }
    }
}

/// Why an address book was not read or written.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// It is damaged or has an unknown version, for this reason.
    #[error("the address book cannot be used: {0}")]
    Damaged(String),
    /// The allocator has too little memory for its entries.
    #[error("the entries of the address book exceed the memory limit of this process; {}", self.advice())]
    OutOfMemory,
    /// The file would exceed its maximum length.
    #[error("the address book is too long for a file; {}", self.advice())]
    TooLong,
}

crate::error_hints!(Error {
    Self::OutOfMemory => "raise that limit",
    Self::TooLong => "lower its limits",
});
