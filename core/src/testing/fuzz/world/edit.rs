//! Changes to a message that are worked out only when it is sent, because they depend on the responses so far.

use alloc::{
    string::{String, ToString},
    vec::Vec,
};
use core::ops::Range;

use crate::testing::fuzz::input::Input;

#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Edit {
    pub(crate) kind: EditKind,
    pub(crate) choices: [u8; 16],
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum EditKind {
    /// Replaces a typed request with one that was learned from its type.
    Template,
    /// Changes one part of a typed request.
    Vary,
    /// Inserts a part of an earlier response.
    Quote,
    /// Sets one number or length of a typed request to a limit that people write, or next to it.
    Limit,
    /// Appends a counter to one text of the message, so that each repetition has a new key.
    Count,
}

impl Edit {
    /// `place` selects the text.
    pub(crate) fn count(place: usize, counter: usize) -> Self {
        let mut choices = [0; 16];
        choices[..8].copy_from_slice(&(place as u64).to_le_bytes());
        choices[8..].copy_from_slice(&(counter as u64).to_le_bytes());
        Self { kind: EditKind::Count, choices }
    }
}

/// Returns the place and the digits of an edit that [counts](EditKind::Count).
pub(crate) fn read_count(input: &mut Input<'_>) -> (usize, String) {
    let [place, counter] = [(); 2].map(|()| u64::from_le_bytes(input.array()));
    (place as usize, counter.to_string())
}

/// Appends digits to the next word or number of a text.
pub(super) fn count(message: &mut Vec<u8>, input: &mut Input<'_>) {
    let (place, digits) = read_count(input);
    let ends_word = |at: &usize| {
        message[*at].is_ascii_alphanumeric() && !message.get(at + 1).is_some_and(u8::is_ascii_alphanumeric)
    };
    let end = (place..message.len()).find(ends_word).map_or(message.len(), |at| at + 1);
    message.splice(end..end, digits.into_bytes());
}

/// Copies a word or a field from any place in `response` to any place in `message`.
pub(super) fn quote(response: &[u8], message: &mut Vec<u8>, input: &mut Input<'_>) {
    let from = usize::from(input.u16()) % response.len().max(1);
    let to = usize::from(input.u16()) % message.len().max(1);
    let (source, target) = if str::from_utf8(response).is_ok() && input.below(4) != 3 {
        let punctuation: &[u8] = if input.bool() { b"-_.+/=" } else { b"-_" };
        (word_at(response, from, punctuation), word_at(message, to, punctuation))
    } else {
        let len = [4, 8, 8, 16, 32, 2][input.below(6)].min(response.len()).min(message.len());
        let from = from % (response.len() - len + 1);
        let to = to % (message.len() - len + 1);
        (from..from + len, to..to + len)
    };
    message.splice(target, response[source].iter().copied());
}

/// Returns the letters, digits and `punctuation` around a position.
pub(super) fn word_at(text: &[u8], at: usize, punctuation: &[u8]) -> Range<usize> {
    let is_border = |byte: &u8| !byte.is_ascii_alphanumeric() && !punctuation.contains(byte);
    let start = text[..at].iter().rposition(is_border).map_or(0, |border| border + 1);
    let end = text[at..].iter().position(is_border).map_or(text.len(), |border| at + border);
    start..end
}
