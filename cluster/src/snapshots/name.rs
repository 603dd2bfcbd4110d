//! The names of snapshots in a store.

use alloc::{format, string::String};

const ENDING: &str = ".snapshot";
const SINCE: &str = "-since-";

/// What the name of a snapshot says about it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Name {
    /// The whole state with this digest.
    Whole(u128),
    /// What the state with the digest `state` has beyond the whole snapshot `base`.
    ///
    /// Older versions take it for a [`Copy`](Self::Copy), so they merge it and never rely on it.
    Changes { state: u128, base: u128 },
    /// A person has named it. It is merged, but never deleted.
    Copy,
}

impl Name {
    /// Returns `None` for what is no snapshot.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let stem = name.strip_suffix(ENDING).filter(|_| !name.starts_with('.'))?.trim_end_matches('-');
        let own = match stem.split_once(SINCE) {
            Some((state, base)) => digest(state).zip(digest(base)).map(|(state, base)| Self::Changes { state, base }),
            None => digest(stem).map(Self::Whole),
        };
        Some(own.unwrap_or(Self::Copy))
    }

    /// Writes the name, with as many dashes as it needs to differ from the names that are taken.
    pub(super) fn spell(self, is_taken: impl Fn(&str) -> bool) -> String {
        let mut name = match self {
            Self::Whole(state) => format!("{state:032x}{ENDING}"),
            Self::Changes { state, base } => format!("{state:032x}{SINCE}{base:032x}{ENDING}"),
            Self::Copy => format!("copy{ENDING}"),
        };
        while is_taken(&name) {
            name.insert(name.len().saturating_sub(ENDING.len()), '-');
        }
        name
    }
}

fn digest(text: &str) -> Option<u128> {
    let is_ours = text.len() == 32 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    u128::from_str_radix(text, 16).ok().filter(|_| is_ours)
}
