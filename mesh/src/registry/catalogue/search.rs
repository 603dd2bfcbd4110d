//! Finds packages by their words and the beginnings of their words.

use alloc::{collections::BTreeSet, sync::Arc, vec, vec::Vec};
use core::{cmp::Reverse, mem};

use super::Catalogue;
use crate::registry::Release;

/// Number of words that count in a package, and in a query. Stops a long text from filling the table of words.
pub const MAX_WORDS: usize = 64;

// The score of a word's beginning, by where the word stands. The whole word scores twice as much.
const IN_NAME: u8 = 9;
const IN_WORDS: u8 = 3;
const ELSEWHERE: u8 = 1;
/// The score of a package whose name is the query.
const EXACT: u16 = u16::MAX;

/// The first bytes of a word in lower case, padded with zeros. It is inline, so that a search follows no pointers.
type Word = [u8; 23];

/// The table of words.
#[derive(Default, Debug)]
pub(super) struct Words {
    /// Each word with the place of its package, and its score.
    postings: BTreeSet<(Word, usize, u8)>,
    /// The release that stands for each package.
    shown: Vec<Option<Arc<Release>>>,
}

/// How well a package matches the words of a query so far.
#[derive(Clone, Copy, Default)]
struct Tally {
    /// Number of leading words that have matched.
    matched: u8,
    /// The best score of the last of them.
    last: u8,
    sum: u16,
}

impl Words {
    pub(super) fn set(&mut self, place: usize, release: Option<Arc<Release>>) {
        self.shown.resize(self.shown.len().max(place.saturating_add(1)), None);
        let Some(shown) = self.shown.get_mut(place).filter(|shown| **shown != release) else { return };
        for (word, score) in mem::replace(shown, release).iter().flat_map(|old| scored_words(old)) {
            self.postings.remove(&(word, place, score));
        }
        self.postings.extend(shown.iter().flat_map(|new| scored_words(new)).map(|(word, score)| (word, place, score)));
    }

    fn tally(&self, query: &BTreeSet<Word>) -> Vec<Tally> {
        let mut tallies = vec![Tally::default(); self.shown.len()];
        for (count, start) in (1u8..).zip(query) {
            let end = start.map(|byte| if byte == 0 { u8::MAX } else { byte });
            for (word, place, score) in self.postings.range((*start, 0, 0)..=(end, usize::MAX, 0)) {
                let Some(tally) = tallies.get_mut(*place) else { continue };
                if tally.matched.saturating_add(1) == count {
                    (tally.matched, tally.last) = (count, 0);
                }
                let score = if word == start { score.saturating_mul(2) } else { *score };
                tally.sum = tally.sum.saturating_add(score.saturating_sub(tally.last).into());
                tally.last = tally.last.max(score);
            }
        }
        tallies
    }
}

impl Catalogue {
    /// Returns the newest release of each package in which every word of `query` begins a word, the best first.
    ///
    /// Case does not matter. The name counts most, then the words, then publisher and description. Ties go by the name
    /// of the package, then of the publisher. A query without words finds all packages.
    pub fn search(&self, query: &str) -> Vec<&Arc<Release>> {
        let words = BTreeSet::from_iter(words(query).take(MAX_WORDS));
        let mut tallies = self.words.tally(&words);
        for (_, place) in query.trim().parse().iter().flat_map(|name| self.named(name)) {
            tallies.get_mut(place).into_iter().for_each(|tally| tally.sum = EXACT);
        }
        let mut hits = Vec::from_iter(self.places.values().filter_map(|place| {
            let tally = tallies.get(*place).filter(|tally| usize::from(tally.matched) == words.len())?;
            Some((Reverse(tally.sum), self.words.shown.get(*place)?.as_ref()?))
        }));
        hits.sort_by_key(|(score, _)| *score);
        hits.into_iter().map(|(_, release)| release).collect()
    }
}

fn scored_words(release: &Release) -> impl Iterator<Item = (Word, u8)> {
    [(release.name.package.as_str(), IN_NAME), (release.name.publisher.as_str(), ELSEWHERE)]
        .into_iter()
        .chain(release.words.iter().map(|text| (text.as_str(), IN_WORDS)))
        .chain([(release.description.as_str(), ELSEWHERE)])
        .flat_map(|(text, score)| words(text).map(move |word| (word, score)))
        .take(MAX_WORDS)
}

fn words(text: &str) -> impl Iterator<Item = Word> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|text| !text.is_empty()).map(|text| {
        let mut word = Word::default();
        word.iter_mut().zip(text.to_lowercase().bytes()).for_each(|(slot, byte)| *slot = byte);
        word
    })
}
