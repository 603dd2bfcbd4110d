//! One line of a `.gitignore`, with the meaning that gitignore(5) gives it.
//!
//! The libraries for globs differ from git in braces, character classes and escapes, and so miss files that git ignores.

#[cfg(all(test, unix))]
pub(crate) mod generated;

use std::{
    fmt,
    ops::RangeInclusive,
    path::{Component, Path},
};

#[allow(clippy::single_range_in_vec_init, reason = "a class is a list of ranges")]
const CLASSES: [(&str, &[RangeInclusive<u8>]); 12] = [
    ("alnum", &[b'0'..=b'9', b'A'..=b'Z', b'a'..=b'z']),
    ("alpha", &[b'A'..=b'Z', b'a'..=b'z']),
    ("blank", &[b' '..=b' ', b'\t'..=b'\t']),
    ("cntrl", &[0..=0x1f, 0x7f..=0x7f]),
    ("digit", &[b'0'..=b'9']),
    ("graph", &[b'!'..=b'~']),
    ("lower", &[b'a'..=b'z']),
    ("print", &[b' '..=b'~']),
    ("punct", &[b'!'..=b'/', b':'..=b'@', b'['..=b'`', b'{'..=b'~']),
    ("space", &[b' '..=b' ', b'\t'..=b'\n', b'\r'..=b'\r']),
    ("upper", &[b'A'..=b'Z']),
    ("xdigit", &[b'0'..=b'9', b'A'..=b'F', b'a'..=b'f']),
];

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Pattern {
    /// Whether it begins with `!`, and so brings back what it matches.
    pub(crate) is_negated: bool,
    /// Git's `core.ignoreCase`, which covers only ASCII.
    pub(crate) ignores_case: bool,
    is_for_folders: bool,
    /// The last is always a name.
    segments: Vec<Segment>,
}

#[derive(Clone, PartialEq, Debug)]
enum Segment {
    /// Zero or more folders.
    AnyFolders,
    Name(Vec<Token>),
}

#[derive(Clone, PartialEq, Debug)]
enum Token {
    Star,
    Byte(u8),
    Set { ranges: Vec<RangeInclusive<u8>>, is_negated: bool },
}

/// A line with which git silently matches nothing.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Malformed {
    LastBackslash,
    OpenBracket,
    UnknownClass,
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LastBackslash => "ends with a backslash",
            Self::OpenBracket => "has a [ without a ]",
            Self::UnknownClass => "has an unknown [:class:]",
        })
    }
}

/// Splits a path into the names that [`Pattern::matches`] takes.
pub(crate) fn names(path: &Path) -> Vec<&[u8]> {
    let parts = path.components().filter(|part| matches!(part, Component::Normal(_) | Component::ParentDir));
    parts.map(|part| part.as_os_str().as_encoded_bytes()).collect()
}

impl Pattern {
    /// Returns `None` for a blank line or a comment.
    pub(crate) fn parse(line: &str) -> Result<Option<Self>, Malformed> {
        let line = without_trailing_spaces(line);
        if line.is_empty() || line.starts_with('#') {
            return Ok(None);
        }
        let (is_negated, line) = line.strip_prefix('!').map_or((false, line), |rest| (true, rest));
        let (is_for_folders, line) = line.strip_suffix('/').map_or((false, line), |rest| (true, rest));

        let mut segments = Vec::new();
        if !line.contains('/') {
            segments.push(Segment::AnyFolders);
        }
        for name in tokens(line.strip_prefix('/').unwrap_or(line).as_bytes())?.split(|it| *it == Token::Byte(b'/')) {
            let is_double_star = name.len() > 1 && name.iter().all(|token| *token == Token::Star);
            segments.push(if is_double_star { Segment::AnyFolders } else { Segment::Name(name.to_vec()) });
        }
        // `a/**` matches what is inside `a`, and not `a` itself.
        if segments.last() == Some(&Segment::AnyFolders) {
            segments.push(Segment::Name(vec![Token::Star]));
        }
        Ok(Some(Self { is_negated, ignores_case: false, is_for_folders, segments }))
    }

    /// Whether it matches an entry, given the names from the pattern's folder down to it.
    pub(crate) fn matches(&self, path: &[&[u8]], is_dir: bool) -> bool {
        let fits = |segment: &Segment, name: &&[u8]| self.fits(segment, name);
        // The last name alone rules out most entries.
        (is_dir || !self.is_for_folders)
            && self.segments.last().zip(path.last()).is_some_and(|(segment, name)| fits(segment, name))
            && wildcard_match(&self.segments, path, &Segment::AnyFolders, fits)
    }

    /// The names before the first one that has a wildcard.
    pub(crate) fn leading_names(&self) -> Vec<Vec<u8>> {
        let byte = |token: &Token| if let Token::Byte(byte) = token { Some(*byte) } else { None };
        let plain = |segment: &Segment| match segment {
            Segment::Name(tokens) => tokens.iter().map(byte).collect(),
            Segment::AnyFolders => None,
        };
        self.segments.iter().map_while(plain).collect()
    }

    /// The number of names in a path that matches. `None` if it can have any.
    pub(crate) fn depth(&self) -> Option<usize> {
        (!self.segments.contains(&Segment::AnyFolders)).then_some(self.segments.len())
    }

    /// Whether it begins at any depth, as `a` and `**/a/b` do.
    pub(crate) fn floats(&self) -> bool {
        self.segments.first() == Some(&Segment::AnyFolders)
    }

    /// Whether it matches the entries of a folder whatever their names, as `*`, `dist/*` and `dist/**` do.
    pub(crate) fn covers(&self, folder: &[&[u8]]) -> bool {
        // `dist/*/` picks the folders among the entries, whereas `*/` ignores `dist` itself.
        let is_dir = self.matches(folder, true);
        self.segments.last() == Some(&Segment::Name(vec![Token::Star]))
            && self.matches(&[folder, &[b"x"]].concat(), is_dir)
    }

    /// Whether it could match a folder or anything below it.
    pub(crate) fn reaches(&self, folder: &[&[u8]]) -> bool {
        for (segment, name) in self.segments.iter().zip(folder) {
            if *segment == Segment::AnyFolders {
                return true;
            } else if !self.fits(segment, name) {
                return false;
            }
        }
        self.segments.len() >= folder.len()
    }

    fn fits(&self, segment: &Segment, name: &[u8]) -> bool {
        match segment {
            Segment::AnyFolders => true,
            Segment::Name(tokens) => {
                wildcard_match(tokens, name, &Token::Star, |token, byte| token.matches(*byte, self.ignores_case))
            }
        }
    }
}

impl Token {
    fn matches(&self, byte: u8, ignores_case: bool) -> bool {
        let forms = if ignores_case { [byte.to_ascii_lowercase(), byte.to_ascii_uppercase()] } else { [byte; 2] };
        match self {
            Self::Star => true,
            Self::Byte(own) => forms.contains(own),
            Self::Set { ranges, is_negated } => {
                ranges.iter().any(|range| forms.iter().any(|form| range.contains(form))) != *is_negated
            }
        }
    }
}

/// Matches a sequence in which `star` stands for any number of items. Only the last star is retried, so the time is at
/// most the product of the lengths.
fn wildcard_match<P: PartialEq, T>(pattern: &[P], items: &[T], star: &P, fits: impl Fn(&P, &T) -> bool) -> bool {
    let mut in_pattern = 0;
    let mut in_items = 0;
    let mut retry = None;
    while let Some(item) = items.get(in_items) {
        match (pattern.get(in_pattern), retry) {
            (Some(part), _) if part == star => {
                in_pattern += 1;
                retry = Some((in_pattern, in_items + 1));
            }
            (Some(part), _) if fits(part, item) => {
                in_pattern += 1;
                in_items += 1;
            }
            (_, Some((after_star, next))) => {
                in_pattern = after_star;
                in_items = next;
                retry = Some((after_star, next + 1));
            }
            (_, None) => return false,
        }
    }
    pattern[in_pattern..].iter().all(|part| part == star)
}

fn without_trailing_spaces(line: &str) -> &str {
    let trimmed = line.trim_end_matches(' ');
    let is_escaped = trimmed.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
    line.get(..trimmed.len() + usize::from(is_escaped)).unwrap_or(line)
}

fn tokens(mut text: &[u8]) -> Result<Vec<Token>, Malformed> {
    let mut tokens = Vec::new();
    while let Some(byte) = text.split_off_first() {
        tokens.push(match byte {
            b'*' => Token::Star,
            b'?' => Token::Set { ranges: Vec::new(), is_negated: true },
            b'[' => set(&mut text)?,
            b'\\' => Token::Byte(*text.split_off_first().ok_or(Malformed::LastBackslash)?),
            _ => Token::Byte(*byte),
        });
    }
    Ok(tokens)
}

/// Reads a set, from after its `[`.
fn set(text: &mut &[u8]) -> Result<Token, Malformed> {
    let is_negated = matches!(text.first(), Some(b'!' | b'^'));
    *text = &text[usize::from(is_negated)..];

    let mut ranges = Vec::new();
    // The byte with which a range can begin.
    let mut previous = None;
    loop {
        match (*text, previous.take()) {
            // As the first member, `]` stands for itself.
            ([b']', rest @ ..], _) if !ranges.is_empty() => {
                *text = rest;
                return Ok(Token::Set { ranges, is_negated });
            }
            ([b'-', next, ..], Some(first)) if *next != b']' => {
                *text = &text[1..];
                ranges.push(first..=member(text)?);
            }
            _ => match class_name(text) {
                Some(name) => {
                    let class = CLASSES.iter().find(|(known, _)| known.as_bytes() == name);
                    ranges.extend_from_slice(class.ok_or(Malformed::UnknownClass)?.1);
                    *text = &text[name.len() + "[::]".len()..];
                }
                None => {
                    let byte = member(text)?;
                    ranges.push(byte..=byte);
                    previous = Some(byte);
                }
            },
        }
    }
}

fn member(text: &mut &[u8]) -> Result<u8, Malformed> {
    let byte = text.split_off_first();
    if byte == Some(&b'\\') { text.split_off_first() } else { byte }.copied().ok_or(Malformed::OpenBracket)
}

/// Returns `digit` if the text begins with `[:digit:]`.
fn class_name(text: &[u8]) -> Option<&[u8]> {
    text.strip_prefix(b"[:")?
        .split(|byte| *byte == b']')
        .next()?
        .strip_suffix(b":")
        .filter(|name| text.len() > name.len() + 3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_can_match_nothing_is_malformed() {
        for (line, why) in [
            ("bin\\", Malformed::LastBackslash),
            ("*.[oa", Malformed::OpenBracket),
            ("[]", Malformed::OpenBracket),
            ("[[:digit:", Malformed::OpenBracket),
            ("[[:digits:]]", Malformed::UnknownClass),
        ] {
            assert_eq!(Pattern::parse(line), Err(why), "{line}");
        }
    }

    #[test]
    fn many_stars_take_no_exponential_time() {
        let pattern = Pattern::parse(&format!("{}b/a*", "**/*a*a*a*/".repeat(20))).unwrap().unwrap();
        assert!(!pattern.matches(&[&[b'a'; 100][..]; 100], false));
    }
}
