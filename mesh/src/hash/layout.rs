//! How content divides into pieces and pages.

use core::ops::Range;

/// The bytes in each piece but the last: 256 KiB.
pub const PIECE_SIZE: usize = 256 * 1024;
/// The pieces in each page but the last. A full page covers 1 GiB.
pub const PAGE_PIECES: u32 = 4096;
/// The largest content: 4 TiB. Its top list is as long as a page.
pub const MAX_SIZE: u64 = PIECE_SIZE as u64 * PAGE_PIECES as u64 * PAGE_PIECES as u64;

/// The pieces and pages of content of a valid size. Empty content has one empty piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Layout {
    size: u64,
}

impl Layout {
    /// Returns `None` above [`MAX_SIZE`].
    pub fn new(size: u64) -> Option<Self> {
        (size <= MAX_SIZE).then_some(Self { size })
    }

    /// The size in bytes.
    pub fn size(self) -> u64 {
        self.size
    }

    /// The number of pieces, at least 1.
    pub fn pieces(self) -> u32 {
        u32::try_from(self.size.div_ceil(PIECE_SIZE as u64)).unwrap_or(u32::MAX).max(1)
    }

    /// The number of the last piece.
    pub fn last_piece(self) -> u32 {
        self.pieces().saturating_sub(1)
    }

    /// The number of pages, at least 1.
    pub fn pages(self) -> u32 {
        self.pieces().div_ceil(PAGE_PIECES)
    }

    /// The number of hashes in the top list.
    pub fn top_len(self) -> usize {
        (if self.pages() == 1 { self.pieces() } else { self.pages() }) as usize
    }

    /// The offset at which a piece begins; the size for a piece past the end.
    pub fn offset(self, piece: u32) -> u64 {
        u64::from(piece).saturating_mul(PIECE_SIZE as u64).min(self.size)
    }

    /// The bytes in a piece; 0 for a piece past the end.
    pub fn piece_len(self, piece: u32) -> usize {
        usize::try_from(self.size.saturating_sub(self.offset(piece))).map_or(PIECE_SIZE, |rest| rest.min(PIECE_SIZE))
    }

    /// The pieces of a page; none for a page past the end.
    pub fn page_pieces(self, page: u32) -> Range<u32> {
        let start = |page: u32| page.saturating_mul(PAGE_PIECES).min(self.pieces());
        start(page)..start(page.saturating_add(1))
    }
}
