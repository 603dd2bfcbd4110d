//! Hashes pieces, and folds their hashes.

use alloc::{sync::Arc, vec::Vec};

use blake3::hazmat::{HasherExt, Mode, merge_subtrees_non_root, merge_subtrees_root};

use super::{
    id::{ContentId, Hash, Kind},
    layout::{Layout, PAGE_PIECES, PIECE_SIZE},
};

/// All hashes of one content: 128 KiB for each GiB. Clones share them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HashList {
    id: ContentId,
    layout: Layout,
    top: Arc<[Hash]>,
    pieces: Arc<[Hash]>,
}

impl HashList {
    /// Folds the results of [`hash_piece`] for all pieces. Returns `None` if their number is wrong.
    pub fn new(kind: Kind, layout: Layout, pieces: Vec<Hash>) -> Option<Self> {
        if pieces.len() != layout.pieces() as usize {
            return None;
        }
        if let [root] = pieces[..] {
            return Self::single(ContentId::from_root(kind, root), layout);
        }
        let pieces = Arc::<[Hash]>::from(pieces);
        let top = match layout.pages() {
            1 => pieces.clone(),
            _ => pieces.chunks(PAGE_PIECES as usize).map(fold).collect::<Option<_>>()?,
        };
        Some(Self { id: ContentId::from_root(kind, fold_root(&top)?), layout, top, pieces })
    }

    /// Returns the list of content that has one piece, and `None` if it has more.
    pub fn single(id: ContentId, layout: Layout) -> Option<Self> {
        let top = Arc::<[Hash]>::from([*id.as_bytes()]);
        (layout.pieces() == 1).then(|| Self { id, layout, pieces: top.clone(), top })
    }

    /// Hashes content in memory. Returns `None` if it is too large.
    pub fn of(kind: Kind, bytes: &[u8]) -> Option<Self> {
        let layout = Layout::new(bytes.len() as u64)?;
        let mut chunks = bytes.chunks(PIECE_SIZE);
        let pieces = (0..layout.pieces()).map(|piece| hash_piece(layout, piece, chunks.next().unwrap_or_default()));
        Self::new(kind, layout, pieces.collect::<Option<_>>()?)
    }

    /// The id that the hashes fold to.
    pub fn id(&self) -> ContentId {
        self.id
    }

    /// The size of the content.
    pub fn layout(&self) -> Layout {
        self.layout
    }

    /// The top list. Up to 1 GiB it equals page 0.
    pub fn top(&self) -> &[Hash] {
        &self.top
    }

    /// The hashes of all pieces, for [`verify_piece`].
    pub fn pieces(&self) -> &[Hash] {
        &self.pieces
    }

    /// The hashes of the pieces of one page; none for a page past the end.
    pub fn page(&self, page: u32) -> &[Hash] {
        let range = self.layout.page_pieces(page);
        self.pieces.get(range.start as usize..range.end as usize).unwrap_or_default()
    }
}

/// Hashes a piece for [`HashList::new`]. Returns `None` if the content has no such piece, or one of another length.
pub fn hash_piece(layout: Layout, piece: u32, bytes: &[u8]) -> Option<Hash> {
    // The hasher panics on a subtree that is empty or too long for its offset.
    if piece >= layout.pieces() || bytes.len() != layout.piece_len(piece) {
        return None;
    }
    Some(match layout.pieces() {
        1 => blake3::hash(bytes).into(),
        _ => blake3::Hasher::new().set_input_offset(layout.offset(piece)).update(bytes).finalize_non_root(),
    })
}

/// Checks the length and the bytes of a piece. For content of one piece, `expected` is the id.
pub fn verify_piece(layout: Layout, piece: u32, bytes: &[u8], expected: &Hash) -> bool {
    hash_piece(layout, piece, bytes).is_some_and(|hash| match layout.pieces() {
        1 => ContentId::from_bytes(*expected).kind_of_root(hash).is_some(),
        _ => hash == *expected,
    })
}

/// Checks that a top list has the length that `layout` demands and folds to `id`.
pub fn verify_top(id: &ContentId, layout: Layout, top: &[Hash]) -> bool {
    top.len() == layout.top_len() && (top == [*id.as_bytes()] || kind_of_top(id, top).is_some())
}

/// Returns the kind of content whose top list folds to `id`. Content of one piece needs [`ContentId::verify`].
pub fn kind_of_top(id: &ContentId, top: &[Hash]) -> Option<Kind> {
    id.kind_of_root(fold_root(top)?)
}

/// Checks the hashes of a page against a top list that has passed [`verify_top`].
pub fn verify_page(layout: Layout, top: &[Hash], page: u32, hashes: &[Hash]) -> bool {
    hashes.len() == layout.page_pieces(page).len()
        && match layout.pages() {
            1 => hashes == top,
            _ => fold(hashes).is_some_and(|hash| top.get(page as usize) == Some(&hash)),
        }
}

fn fold_root(hashes: &[Hash]) -> Option<Hash> {
    children(hashes).map(|(left, right)| merge_subtrees_root(&left, &right, Mode::Hash).into())
}

fn fold(hashes: &[Hash]) -> Option<Hash> {
    match hashes {
        [hash] => Some(*hash),
        _ => children(hashes).map(|(left, right)| merge_subtrees_non_root(&left, &right, Mode::Hash)),
    }
}

/// The left subtree takes the largest power of two that leaves something for the right one (BLAKE3, section 2.1).
fn children(hashes: &[Hash]) -> Option<(Hash, Hash)> {
    let height = hashes.len().checked_sub(1)?.checked_ilog2()?;
    let (left, right) = hashes.split_at_checked(1usize.checked_shl(height)?)?;
    Some((fold(left)?, fold(right)?))
}
