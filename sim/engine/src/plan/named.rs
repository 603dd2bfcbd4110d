//! Reads the names in the text of a fault, such as `split a, b -> c`.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};

use crate::encoding::intern;

/// The separators of names, each with its form between numbers.
const SEPARATORS: [(&str, char); 5] = [("<->", '-'), ("->", '>'), (">", '>'), ("|", '|'), (",", ',')];

/// The text of a fault with names. Each distinct text is kept until the program ends, because a fault is `Copy`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct NamedText(pub(super) &'static str);

impl NamedText {
    pub(super) fn new(text: String) -> Self {
        Self(intern(text))
    }
}

impl<'de> Deserialize<'de> for NamedText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::new)
    }
}

impl fmt::Display for NamedText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// Returns a name as plans write it: in quotes if it could be taken for a number or for several words.
pub(super) fn written(name: &str) -> String {
    let is_plain = name.starts_with(char::is_alphabetic) && name.chars().all(is_in_plain_name);
    if is_plain { name.to_owned() } else { quoted(name) }
}

pub(super) fn quoted(name: &str) -> String {
    // A line is split into words, which would merge a run of spaces.
    format!("{name:?}").replace("  ", " \\u{20}")
}

fn is_in_plain_name(character: char) -> bool {
    character.is_alphanumeric() || "-_.:/".contains(character)
}

pub(super) fn has_names(fault: &str) -> bool {
    match fault.split_once(' ') {
        None | Some(("fail" | "uneven-links", _)) => false,
        Some((_, targets)) => targets.starts_with(|first: char| first.is_alphabetic() || first == '"'),
    }
}

/// Returns the text of a fault with numbers in place of its names. `number_of` receives each name [in quotes](quoted).
pub(super) fn with_numbers(
    fault: &str,
    mut number_of: impl FnMut(String) -> Result<usize, String>,
) -> Result<String, String> {
    let (verb, mut rest) = fault.split_once(' ').unwrap_or((fault, ""));
    let mut targets = String::new();
    loop {
        let (name, after) = read_name(rest.trim_start())?;
        targets += &number_of(name)?.to_string();

        let after = after.trim_start();
        let Some((separator, short)) = SEPARATORS.iter().find(|(separator, _)| after.starts_with(separator)) else {
            return Ok(format!("{verb} {targets} {after}"));
        };
        targets.push(*short);
        rest = &after[separator.len()..];
    }
}

/// Returns the first name, in quotes, and the text after it.
fn read_name(text: &str) -> Result<(String, &str), String> {
    if text.starts_with('"') {
        let len = quoted_len(text).ok_or_else(|| format!("'{text}' lacks the closing quote"))?;
        return Ok((text[..len].to_owned(), &text[len..]));
    }

    let is_end = |(at, character): &(usize, char)| !is_in_plain_name(*character) || text[*at..].starts_with("->");
    match text.char_indices().find(is_end).map_or(text.len(), |(at, _)| at) {
        0 => Err("the name of a host is missing".to_owned()),
        len => Ok((quoted(&text[..len]), &text[len..])),
    }
}

fn quoted_len(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    for (at, character) in text.char_indices().skip(1) {
        if character == '"' && !is_escaped {
            return Some(at + 1);
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    None
}
