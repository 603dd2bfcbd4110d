//! The ways to read the text of one `--exclude`.

use std::fmt::Display;

use super::Rule;
use crate::{
    failure::Failure,
    git_pattern::{Malformed, Pattern},
};

/// Maximum number of patterns that the braces of one stand for. Each further list multiplies them.
const MAX_ALTERNATIVES: usize = 1024;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Spelling {
    Git,
    /// `*.{jpg,png}`, as a shell expands it.
    Braces,
    /// A name such as `photo [1].jpg` or `#notes#`, which also matches itself.
    Plain,
}

pub(super) fn of(typed: &str) -> Result<Rule, Failure> {
    // A script that reads patterns from a file of Windows leaves the CR.
    let line = typed.strip_suffix('\r').unwrap_or(typed);
    let (sign, line) = line.strip_prefix('!').map_or(("", line), |rest| ("!", rest));
    let line = line.strip_prefix("./").map_or_else(|| line.to_owned(), |rest| format!("/{rest}"));

    let mut lines = vec![(Spelling::Git, line.clone())];
    let expanded = expand(&line).ok_or_else(|| {
        refusal(typed, format_args!("stands for more than {MAX_ALTERNATIVES} patterns"))
            .with_hint("use * in place of a list")
    })?;
    lines.extend(expanded.into_iter().map(|line| (Spelling::Braces, line)));
    if sign.is_empty() {
        let escape = |it: char| if "\\[*?# ".contains(it) { format!("\\{it}") } else { it.into() };
        lines.push((Spelling::Plain, line.chars().map(escape).collect()));
    }

    let mut spellings = Vec::new();
    let mut flaw = single_brace(&line).map(str::to_owned);
    for (spelling, line) in lines {
        match Pattern::parse(&format!("{sign}{line}")) {
            Ok(Some(pattern)) if spellings.iter().all(|(_, known)| *known != pattern) => {
                spellings.push((spelling, pattern));
            }
            Ok(_) => {}
            // A plain name can have a single bracket.
            Err(why @ Malformed::OpenBracket) if !typed.contains(['*', '?']) => flaw = Some(why.to_string()),
            Err(why) => return Err(refusal(typed, why)),
        }
    }
    Ok(Rule { typed: typed.to_owned(), spellings, flaw })
}

pub(super) fn refusal(typed: &str, why: impl Display) -> Failure {
    Failure::usage(format_args!("--exclude {typed:?} {why}"))
        .with_hint(r"correct the pattern, or put a \ before a bracket, brace or backslash that is part of a name")
}

/// Describes a brace that has no partner, and is neither escaped nor in a set.
fn single_brace(line: &str) -> Option<&'static str> {
    let mut depth = 0_usize;
    let mut rest = line.chars();
    while let Some(character) = rest.next() {
        match character {
            '\\' => _ = rest.next(),
            '[' if rest.as_str().contains(']') => _ = rest.find(|it| *it == ']'),
            '{' => depth += 1,
            '}' if depth == 0 => return Some("has a } without a {"),
            '}' => depth -= 1,
            _ => {}
        }
    }
    (depth > 0).then_some("has a { without a }")
}

/// Returns the lines that the lists in braces stand for, or `None` if there are too many.
fn expand(line: &str) -> Option<Vec<String>> {
    let mut pending = vec![line.to_owned()];
    let mut done = Vec::new();
    while let Some(line) = pending.pop() {
        match innermost_list(&line) {
            Some((open, close)) => {
                let items = line[open + 1..close].split(',');
                pending.extend(items.map(|item| [&line[..open], item, &line[close + 1..]].concat()));
            }
            None => done.push(line),
        }
        if pending.len() + done.len() > MAX_ALTERNATIVES {
            return None;
        }
    }
    Some(done)
}

/// Returns the places of the first braces that have a comma and no other brace between them.
fn innermost_list(line: &str) -> Option<(usize, usize)> {
    let mut open = None;
    let mut bytes = line.bytes().enumerate();
    while let Some((place, byte)) = bytes.next() {
        match (byte, open) {
            (b'\\', _) => _ = bytes.next(),
            (b'{', _) => open = Some(place),
            (b'}', Some(open)) if line[open..place].contains(',') => return Some((open, place)),
            (b'}', _) => open = None,
            _ => {}
        }
    }
    None
}
