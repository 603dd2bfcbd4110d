//! A set of the pieces of one page.

use alloc::vec::Vec;

use crate::hash::PAGE_PIECES;

/// One bit for each piece of a page. Pieces are named by their number in the whole content.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Map {
    /// The last word is never 0.
    words: Vec<u64>,
}

/// The page that a piece belongs to.
pub(super) fn page_of(piece: u32) -> u32 {
    piece / PAGE_PIECES
}

fn locate(piece: u32) -> (usize, u64) {
    ((piece % PAGE_PIECES / 64) as usize, 1 << (piece % 64))
}

impl Map {
    /// Whether the map has no piece.
    pub fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    /// Whether the map has a piece.
    pub fn contains(&self, piece: u32) -> bool {
        let (index, bit) = locate(piece);
        self.words.get(index).is_some_and(|word| word & bit != 0)
    }

    /// Adds a piece.
    pub fn insert(&mut self, piece: u32) {
        let (index, bit) = locate(piece);
        self.words.resize(self.words.len().max(index.saturating_add(1)), 0);
        if let Some(word) = self.words.get_mut(index) {
            *word |= bit;
        }
    }

    pub(super) fn remove(&mut self, piece: u32) {
        let (index, bit) = locate(piece);
        if let Some(word) = self.words.get_mut(index) {
            *word &= !bit;
        }
        self.trim();
    }

    /// Chooses a piece of `page`, with equal chances. If there is a `filter`, the piece is in that, too.
    pub(super) fn choose(&self, page: u32, filter: Option<&Self>, random: u32) -> Option<u32> {
        let mask = |index| filter.map_or(u64::MAX, |filter| filter.words.get(index).copied().unwrap_or(0));
        let words = self.words.iter().enumerate().map(|(index, word)| word & mask(index));
        let mut skip = random.checked_rem(words.clone().map(u64::count_ones).sum())?;
        for (start, word) in (page.checked_mul(PAGE_PIECES)?..).step_by(64).zip(words) {
            let Some(rest) = skip.checked_sub(word.count_ones()) else {
                let word = (0..skip).fold(word, |word, _| word & word.wrapping_sub(1));
                return Some(start | word.trailing_zeros());
            };
            skip = rest;
        }
        None
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        self.words.iter().map(|word| word.to_le_bytes()).collect::<Vec<_>>().into_flattened()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (words, rest) = bytes.as_chunks();
        if !rest.is_empty() || bytes.len() > PAGE_PIECES as usize / 8 {
            return None;
        }
        let mut map = Self { words: words.iter().copied().map(u64::from_le_bytes).collect() };
        map.trim();
        Some(map)
    }

    fn trim(&mut self) {
        while self.words.pop_if(|word| *word == 0).is_some() {}
    }
}
