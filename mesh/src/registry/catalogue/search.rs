//! Finds packages by their words and the beginnings of their words.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    vec,
    vec::Vec,
};

use super::Catalogue;
use crate::registry::{Filter, Label, Release};

/// Number of words that count in a package, and in a query. Stops a long text from filling the table of words.
pub const MAX_WORDS: usize = 64;

// The score of a word's beginning, by where the word stands. The whole word scores twice as much.
const IN_NAME: u8 = 9;
const IN_WORDS: u8 = 3;
const ELSEWHERE: u8 = 1;
/// The score of a package whose name is the query. It is above every sum.
const EXACT: u16 = MAX_WORDS as u16 * 2 * IN_NAME as u16 + 1;

/// The first bytes of a word in lower case, padded with zeros.
type Word = [u8; 23];

/// The table of words.
#[derive(Default, Debug)]
pub(super) struct Words {
    /// Sorted lists, so that a common word is read from one stretch of memory.
    postings: BTreeMap<Word, Vec<Posting>>,
    /// The release that stands for each package.
    shown: Vec<Option<Arc<Release>>>,
}

/// An occurrence of a word in a package.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Posting {
    place: u32,
    score: u8,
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
        let postings = |release: &Option<Arc<Release>>| {
            let words = release.iter().flat_map(|release| scored_words(release));
            BTreeSet::from_iter(words.map(|(word, score)| (word, Posting { place: place as u32, score })))
        };
        let old = postings(shown);
        let new = postings(&release);
        *shown = release;

        for (word, posting) in old.symmetric_difference(&new) {
            let list = self.postings.entry(*word).or_default();
            match list.binary_search(posting) {
                Ok(found) => _ = list.remove(found),
                Err(gap) => list.insert(gap, *posting),
            }
            if list.is_empty() {
                self.postings.remove(word);
            }
        }
    }

    fn tally(&self, query: &BTreeSet<Word>) -> Vec<Tally> {
        let mut tallies = vec![Tally::default(); self.shown.len()];
        for (count, start) in (1u8..).zip(query) {
            let end = start.map(|byte| if byte == 0 { u8::MAX } else { byte });
            for (word, list) in self.postings.range(*start..=end) {
                let factor = if word == start { 2 } else { 1 };
                for Posting { place, score } in list {
                    if let Some(tally) = tallies.get_mut(*place as usize) {
                        *tally = tally.with(count, score.saturating_mul(factor));
                    }
                }
            }
        }
        tallies
    }
}

impl Tally {
    /// Adds a match of word number `count`. Once a word has had none, `matched` stays behind.
    fn with(self, count: u8, score: u8) -> Self {
        let is_first = self.matched.saturating_add(1) == count;
        let (matched, last) = if is_first { (count, 0) } else { (self.matched, self.last) };
        Self { matched, last: last.max(score), sum: self.sum.saturating_add(score.saturating_sub(last).into()) }
    }
}

impl Catalogue {
    /// Returns the newest release of each package in which every word of `query` begins a word, the best first.
    ///
    /// Case does not matter. The name counts most, then words and labels, then publisher and description. Ties go by
    /// the name of the package, then of the publisher. A query without words finds all packages.
    pub fn search(&self, query: &str) -> Vec<&Arc<Release>> {
        self.search_filtered(query, &Filter::default())
    }

    /// Works like [`search`](Self::search), for the packages whose newest release passes `filter`.
    pub fn search_filtered(&self, query: &str, filter: &Filter) -> Vec<&Arc<Release>> {
        let words = BTreeSet::from_iter(words(query).take(MAX_WORDS));
        let mut tallies = self.words.tally(&words);
        for (_, place) in query.trim().parse().iter().flat_map(|name| self.named(name)) {
            if let Some(tally) = tallies.get_mut(place) {
                tally.sum = EXACT;
            }
        }

        // The places are in the order of names, so one pass sorts the hits.
        let mut by_score = vec![Vec::new(); usize::from(EXACT).saturating_add(1)];
        for place in self.places.values() {
            if let Some(tally) = tallies.get(*place).filter(|tally| usize::from(tally.matched) == words.len())
                && let Some(Some(release)) = self.words.shown.get(*place)
                && filter.accepts(release)
                && let Some(hits) = by_score.get_mut(usize::from(tally.sum))
            {
                hits.push(release);
            }
        }

        by_score.reverse();
        by_score.concat()
    }
}

fn scored_words(release: &Release) -> impl Iterator<Item = (Word, u8)> {
    [(release.name.package.as_str(), IN_NAME), (release.name.publisher.as_str(), ELSEWHERE)]
        .into_iter()
        .chain(release.words.iter().filter(|word| !Label::is_in(word)).map(|text| (text.as_str(), IN_WORDS)))
        .chain([(release.description.as_str(), ELSEWHERE)])
        .chain(release.tags().chain(release.categories()).map(|label| (label, IN_WORDS)))
        .flat_map(|(text, score)| words(text).map(move |word| (word, score)))
        .take(MAX_WORDS)
}

fn words(text: &str) -> impl Iterator<Item = Word> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|text| !text.is_empty()).map(|text| {
        let mut word = Word::default();
        for (slot, byte) in word.iter_mut().zip(text.to_lowercase().bytes()) {
            *slot = byte;
        }
        word
    })
}
