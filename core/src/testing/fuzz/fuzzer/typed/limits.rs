//! Puts numbers and lengths at the limits that people write, where off-by-one errors are.

use alloc::{string::ToString, vec, vec::Vec};
use core::iter;

use super::{choices::Choices, tree::Tree};

/// Limits that are not round: those of clocks, calendars, angles, short texts and packets, and megabytes.
const CUSTOMARY: [u64; 16] =
    [24, 31, 140, 160, 180, 280, 360, 365, 1440, 3600, 86_400, 604_800, 10 << 10, 100 << 10, 5 << 20, 10 << 20];

/// The longest text or byte string. Even in JSON, a request with it is within the default limit of 1 MiB.
const MAX_BYTES: usize = 200_001;
/// The most nodes in a list or map. Stops large items from multiplying.
const MAX_NODES: usize = 50_000;
/// Beyond these lengths, a length becomes rarer as it grows, so that all take the same share of a check's time.
const CHEAP_BYTES: usize = 32_768;
const CHEAP_ITEMS: usize = 1024;

/// A number at or next to a limit, and the choices of how a request gets it.
pub(super) struct Limit {
    pub(super) number: u64,
    /// Decides on a costly length: the higher it is, the shorter the lengths that are left out.
    thrift: u16,
    /// One of 8 forms. The last two are the unusual ones.
    form: usize,
}

impl Limit {
    pub(super) fn choose(choices: &mut Choices<'_>) -> Self {
        let round = match choices.input.below(16) {
            0..=3 => choices.one_of(&[1, 2, 5]) * choices.one_of(&[10, 100, 1000, 10_000]),
            4..=6 => 16 << choices.input.below(13),
            7..=9 => choices.one_of(&[3, 4, 6, 7, 8, 9, 12, 15, 25, 75]) * choices.one_of(&[1, 10, 100, 1000]),
            10 => choices.one_of(&[1, 2, 5]) * 10_u64.pow(5 + choices.input.below(5) as u32),
            11 if choices.input.bool() => 3 << (4 + choices.input.below(10)),
            11 => 1 << (17 + choices.input.below(16)),
            12 => choices.one_of(&CUSTOMARY),
            _ => (10 + choices.input.below(90) as u64) * choices.one_of(&[1, 10, 10, 100]),
        };
        let number = choices.one_of(&[round, round, round + 1, round - 1]);
        Self { number, thrift: choices.input.u16(), form: choices.input.below(8) }
    }

    /// Whether a node has a number or a length that can be set.
    pub(super) fn fits(node: &Tree) -> bool {
        match node {
            Tree::Unsigned(_) | Tree::Negative(_) | Tree::Float(_) | Tree::Text(_) | Tree::Bytes(_) => true,
            Tree::List(items) => !items.is_empty(),
            // Names are the keys of structs and variants.
            Tree::Map(children) => children.first().is_some_and(|key| !matches!(key, Tree::Name(_))),
            _ => false,
        }
    }

    /// Returns values that can replace a node, the preferred one first. There are none if they would cost too much.
    pub(super) fn values(&self, node: &Tree) -> Vec<Tree> {
        let number = self.number;
        let is_negative = self.form >= 6;
        match node {
            Tree::Unsigned(_) | Tree::Negative(_) => {
                let negative = is_negative.then(|| Tree::integer(-i128::from(number)));
                negative.into_iter().chain([Tree::Unsigned(number.into())]).collect()
            }
            Tree::Float(_) => vec![Tree::Float((number as f64).copysign(if is_negative { -1.0 } else { 1.0 }))],
            Tree::Text(_) => Vec::from_iter(self.length(CHEAP_BYTES, MAX_BYTES).map(|len| self.text(len))),
            Tree::Bytes(_) => Vec::from_iter(self.length(CHEAP_BYTES, MAX_BYTES).map(|len| Tree::Bytes(vec![0; len]))),
            Tree::List(items) => self.collections(&items[..1], Tree::List),
            Tree::Map(children) => self.collections(&children[..2], Tree::Map),
            _ => Vec::new(),
        }
    }

    fn length(&self, cheap: usize, max: usize) -> Option<usize> {
        let is_affordable = self.number * u64::from(self.thrift) <= cheap as u64 * u64::from(u16::MAX);
        usize::try_from(self.number).ok().filter(|len| is_affordable && *len <= max)
    }

    /// Returns a text of `len` characters. In one form the last has two bytes, so a cut after `len` bytes splits it.
    fn text(&self, len: usize) -> Tree {
        let last = if self.form == 7 { "\u{e9}" } else { "a" };
        Tree::Text("a".repeat(len - 1) + last)
    }

    /// Repeats an item or an entry. A set or a map needs distinct keys, whereas a type can refuse those.
    fn collections(&self, entry: &[Tree], collect: fn(Vec<Tree>) -> Tree) -> Vec<Tree> {
        let nodes: usize = entry.iter().map(size).sum();
        let Some(len) = self.length(CHEAP_ITEMS, MAX_NODES / nodes) else { return Vec::new() };

        let numbered = |index| iter::once(distinct(&entry[0], index)).chain(entry[1..].iter().cloned());
        let equal = entry.iter().cycle().take(len * entry.len()).cloned();
        vec![collect((0..len).flat_map(numbered).collect()), collect(equal.collect())]
    }
}

/// Returns a key that differs for each index, if it is a number or text.
fn distinct(key: &Tree, index: usize) -> Tree {
    match key {
        Tree::Unsigned(_) | Tree::Negative(_) => Tree::Unsigned(index as u128),
        Tree::Text(_) => Tree::Text(index.to_string()),
        _ => key.clone(),
    }
}

/// Counts the nodes of a tree. A long text counts as several.
fn size(node: &Tree) -> usize {
    const BYTES_PER_NODE: usize = 16;
    match node {
        Tree::Text(text) => 1 + text.len() / BYTES_PER_NODE,
        Tree::Bytes(bytes) => 1 + bytes.len() / BYTES_PER_NODE,
        _ => 1 + node.children().iter().map(size).sum::<usize>(),
    }
}
