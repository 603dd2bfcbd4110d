//! Work on pieces, which the owner of the machine carries out.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::hash::{ContentId, Hash, Layout, verify_piece};

/// Identifies a [`Job`]. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct JobId(pub(super) u64);

/// Hashing and disk access for one piece. Jobs can run in any order, and each needs exactly one [`Outcome`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Job {
    /// Comes back with the outcome.
    pub id: JobId,
    /// The piece to work on.
    pub piece: Piece,
    /// The work.
    pub action: Action,
}

/// Names a piece, and holds everything that is needed to verify it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Piece {
    /// The content that the piece belongs to.
    pub content: ContentId,
    /// The size of the content. It is only a peer's claim until a piece has passed [`verify`](Self::verify).
    pub layout: Layout,
    /// The number of the piece, from 0.
    pub number: u32,
    /// The hash that the piece must have.
    pub hash: Hash,
    /// Whether the content is a folder of several pieces. For one piece, use [`ContentId::verify`]. False in reads.
    pub is_folder: bool,
}

impl Piece {
    /// Checks the length and the hash of `bytes`.
    pub fn verify(&self, bytes: &[u8]) -> bool {
        verify_piece(self.layout, self.number, bytes, &self.hash)
    }
}

/// The work of a [`Job`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Read the piece and verify it. The outcome is [`Outcome::Read`].
    Read {
        /// The start of the response. The piece is read into the same buffer after it, which saves a copy.
        header: Vec<u8>,
    },
    /// Verify these bytes from a peer, and write them if they are good.
    ///
    /// The first good write of a fetch is the last piece. For a folder, piece 0 follows alone.
    Write(Bytes),
    /// Verify the bytes that an earlier attempt has left. [`Outcome::Wrong`] if there are none.
    Check,
}

/// The result of a [`Job`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The header, followed by the verified piece.
    Read(Bytes),
    /// The piece is verified and can be read from now on.
    Good,
    /// Like `Good`, for piece 0 of a folder. No other piece is written or checked until the listing is complete.
    Listing {
        /// The number of pieces that the listing reaches into.
        pieces: u32,
    },
    /// The bytes do not fit the hash.
    Wrong,
    /// The disk has failed. A write or check ends its fetch with [`FetchError::Disk`](super::FetchError::Disk).
    Failed,
}
