//! Sets of `sometimes!` points or fail points, for the faults that refer to them.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::text::Words;
use crate::site::{Site, SiteKind};

/// One point of the application, or a share of all. Plans write it as `point="name"` or `point=0/4`.
///
/// A seed draws shares, so that its plan does not depend on which points exist. Shrinking replaces them with names.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Points(Selection);

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum Selection {
    Named { id: u64 },
    Share { index: u64, of: u64 },
}

impl Points {
    pub(crate) fn named(site: &Site) -> Self {
        Self(Selection::Named { id: site.id })
    }

    pub(crate) fn share(index: u64, of: u64) -> Self {
        Self(Selection::Share { index, of })
    }

    pub(crate) fn contains(&self, site: &Site) -> bool {
        match self.0 {
            Selection::Named { id } => site.id == id,
            Selection::Share { index, of } => site.id.checked_rem(of) == Some(index),
        }
    }

    /// Parses the rest of a line.
    pub(super) fn read(words: &mut Words<'_>, kind: SiteKind) -> Result<Self, String> {
        let first = words.named("point")?;
        if !first.starts_with('"') {
            return read_share(first)
                .ok_or_else(|| format!("'{first}' is no name in quotes, and no share such as 0/4"));
        }

        let mut quoted = vec![first];
        quoted.extend(words.remaining());
        for site in kind.sites() {
            if format!("{:?}", site.name).split_whitespace().eq(quoted.iter().copied()) {
                return Ok(Self::named(site));
            }
        }
        Err(format!("this program has no {kind} named {}", quoted.join(" ")))
    }
}

fn read_share(word: &str) -> Option<Points> {
    let (index, of) = word.split_once('/')?;
    let index = index.parse().ok()?;
    let of = of.parse().ok()?;
    (index < of).then_some(Points::share(index, of))
}

impl fmt::Display for Points {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Selection::Named { id } => write!(f, "point={:?}", Site::find(id).map_or("", |site| site.name)),
            Selection::Share { index, of } => write!(f, "point={index}/{of}"),
        }
    }
}
